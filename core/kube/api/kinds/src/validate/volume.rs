//! Validates the volumes of pods, and the sources that consist of files.

use super::rule::Check::{Any, Between, Each, Fields, Text, With};
use super::rule::{Check, DNS_LABEL, Rules, duplicate, follow, if_set, optional, required};
use super::{Faults, annotations, environment, pod, storage, volume_source};
use crate::json::At;
use quorate_types::name;
use std::collections::{BTreeMap, BTreeSet};

/// The valid volumes of a pod by name, and whether each is a claim.
pub(super) type Volumes<'v> = BTreeMap<&'v str, bool>;

pub(super) const NO_WAY_BACK: Check = Text(|path| !goes_back(path), "must not contain '..'");
pub(super) const RELATIVE: Check =
    Text(is_relative, "must be a relative path and not contain '..'");
/// Names that start with two dots are reserved for the atomic replacement of files.
const FILE: Check = Text(
    |path| is_relative(path) && !path.starts_with(".."),
    "must be a relative path, and must not contain or start with '..'",
);
const MODE: Check = Between(0, 0o777);
const KEYS: Check = Each(&[required("key", Any), required("path", FILE), if_set("mode", MODE)]);

pub(super) const SECRET: Rules =
    &[required("secretName", Any), if_set("defaultMode", MODE), optional("items", KEYS)];
pub(super) const CONFIG_MAP: Rules =
    &[required("name", Any), if_set("defaultMode", MODE), optional("items", KEYS)];
/// The kinds of sources in a projected volume.
const PROJECTIONS: Rules = &[
    if_set("secret", Fields(CONFIG_MAP)),
    if_set("configMap", Fields(CONFIG_MAP)),
    if_set("downwardAPI", With(downward_api)),
    if_set("serviceAccountToken", Fields(&[if_set("expirationSeconds", Between(600, 1 << 32))])),
];
const DEFAULT_MODE: Rules = &[if_set("defaultMode", MODE)];
const DOWNWARD_FILE: Rules = &[required("path", FILE), if_set("mode", MODE)];
/// Fields of a pod that files can refer to, besides single labels and annotations.
const FIELDS: &[&str] = &[
    "metadata.annotations",
    "metadata.labels",
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
];

/// Checks the volumes of the pod with this name, or of a template.
pub(super) fn volumes<'v>(list: &At<'v>, pod: Option<&str>, faults: &mut Faults) -> Volumes<'v> {
    let is_pod = pod.is_some();
    let pod = pod.unwrap_or_default();
    let is_ephemeral = |volume: &At<'_>| !pod.is_empty() && volume.field("ephemeral").is_set();
    let claim_of = |volume: &At<'_>| format!("{pod}-{}", volume.field("name").text());
    let created: BTreeSet<_> = list.items().filter(is_ephemeral).map(|it| claim_of(&it)).collect();
    let mut valid = Volumes::new();
    for volume in list.items() {
        let (before, name) = (faults.len(), volume.field("name"));
        volume_source::check(&volume, faults);
        follow(&volume, const { &[required("name", DNS_LABEL)] }, faults);
        // Some tools fill in the images of a template later.
        if is_pod && !volume.value["image"].is_null() {
            follow(&volume.field("image"), const { &[required("reference", Any)] }, faults);
        }
        if is_ephemeral(&volume)
            && let Err(error) = name::check_dns_subdomain(&claim_of(&volume))
        {
            faults.push(name.invalid(format!("the name of its claim {error}")));
        }
        let claim = volume.field("persistentVolumeClaim");
        if valid.contains_key(name.text()) {
            faults.push(duplicate(&name, name.text()));
        } else if faults.len() == before {
            valid.insert(name.text(), claim.is_set() || volume.field("ephemeral").is_set());
        }
        if created.contains(claim.field("claimName").text()) {
            let rule = "must not reference a PVC that gets created for an ephemeral volume";
            faults.push(claim.field("claimName").invalid(rule));
        }
    }
    valid
}

pub(super) fn downward_api(source: &At<'_>, faults: &mut Faults) {
    follow(source, DEFAULT_MODE, faults);
    // Kubernetes reports the errors of the files under the source itself.
    for file in source.field("items").items().map(|file| source.holding(file.value)) {
        follow(&file, DOWNWARD_FILE, faults);
        let (field, resource) = (file.field("fieldRef"), file.field("resourceFieldRef"));
        if field.is_set() == resource.is_set() {
            faults.push(file.invalid("each item must have one of fieldRef and resourceFieldRef"));
        }
        let container = resource.field("containerName");
        if field.is_set() {
            environment::field_reference(&field, FIELDS, faults);
        } else if resource.is_set() && container.is_empty() {
            faults.push(container.required("must be set"));
        } else if resource.is_set() {
            environment::resource_reference(&resource, faults);
        }
    }
}

pub(super) fn projected(volume: &At<'_>, faults: &mut Faults) {
    follow(volume, DEFAULT_MODE, faults);
    let mut paths = BTreeSet::new();
    for source in volume.field("sources").items() {
        follow(&source, PROJECTIONS, faults);
        if source.entries().filter(|(_, kind)| kind.is_set()).count() > 1 {
            faults.push(source.forbidden("may not specify more than 1 volume type per source"));
        }
        let token = source.field("serviceAccountToken");
        if token.is_set() {
            follow(&volume.holding(token.value), const { &[required("path", FILE)] }, faults);
        }
        let files = source.entries().flat_map(|(_, kind)| kind.field("items").items());
        for path in files.map(|file| file.field("path").text()) {
            if !path.is_empty() && !paths.insert(path) {
                faults.push(volume.invalid(format!("{path:?}: conflicting duplicate paths")));
            }
        }
    }
}

/// Validates the template of an ephemeral volume's claim.
pub(super) fn claim_template(template: &At<'_>, faults: &mut Faults) {
    for (name, field) in template.field("metadata").entries() {
        match name {
            "labels" => pod::labels(&field, faults),
            "annotations" => annotations::keys_and_size(&field, faults),
            _ if !field.is_empty() => faults.push(field.forbidden("cannot be set")),
            _ => {}
        }
    }
    storage::claim_spec(&template.field("spec"), faults);
}

pub(super) fn is_relative(path: &str) -> bool {
    !path.starts_with('/') && !goes_back(path)
}

fn goes_back(path: &str) -> bool {
    path.split('/').any(|part| part == "..")
}
