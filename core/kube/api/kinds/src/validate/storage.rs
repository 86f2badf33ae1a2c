//! Validates claims and the classes of volumes.

use super::common::{LABEL_SELECTOR, QUALIFIED, SUBDOMAIN, size};
use super::resource_list::{self, NOT_NEGATIVE, POSITIVE, quantity};
use super::table::Rule::{
    As, AtMost, Distinct, Fields, OneOf, Optional, Required, Text, Unique, With,
};
use super::table::{self, Rule, Table};
use super::{Faults, formats, immutable};
use crate::json::{At, same};
use quorate_resources::{FieldError, FieldReason, Object, field};

pub(super) const ACCESS_MODES: Rule = With(access_modes);
pub(super) const VOLUME_MODE: Rule = OneOf(&["Block", "Filesystem"]);

/// The annotation that was replaced by `spec.storageClassName`.
const CLASS: &str = "volume.beta.kubernetes.io/storage-class";
/// Why a claim may not change, in the words that tools look for before they replace one.
const CLAIM_UPDATES: &str = "spec is immutable after creation except resources.requests and \
    volumeAttributesClassName for bound claims";

const CLAIM_SPEC: Table = &[
    ("accessModes", &[Required, ACCESS_MODES]),
    ("selector", &[LABEL_SELECTOR]),
    ("resources.requests.storage", &[As("resources[storage]"), Required, POSITIVE]),
    ("storageClassName", &[Optional, SUBDOMAIN]),
    ("volumeMode?", &[VOLUME_MODE]),
    ("dataSource?", &[With(data_source)]),
    ("dataSourceRef?", &[With(data_source)]),
    ("volumeAttributesClassName", &[Optional, SUBDOMAIN]),
];

const RESIZE_STATES: &[&str] = &[
    "ControllerResizeInProgress",
    "ControllerResizeInfeasible",
    "NodeResizeInProgress",
    "NodeResizeInfeasible",
    "NodeResizePending",
];

const CLAIM_STATUS: Table = &[
    ("status.capacity{}", &[NOT_NEGATIVE]),
    ("status.allocatedResources", &[With(allocated)]),
    (
        "status.allocatedResourceStatuses{}",
        &[As("status.allocatedResourceStatuses"), OneOf(RESIZE_STATES)],
    ),
];

pub(crate) fn claim(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Faults::default();
    claim_spec(&At::top(object, "spec"), &mut faults);
    if let Some(old) = old {
        // A data source is immutable, and Kubernetes does not check its group again.
        let sources = ["spec.dataSource.apiGroup", "spec.dataSourceRef.apiGroup"];
        if sources.iter().any(|path| table::at(old, path).is_set()) {
            faults.retain(|fault| !sources.contains(&fault.path.as_str()));
        }
        claim_update(object, old, &mut faults);
    }
    faults.extend(table::check(object, CLAIM_STATUS));
    faults
}

/// Validates the spec of a claim.
pub(super) fn claim_spec(spec: &At<'_>, faults: &mut Faults) {
    table::fields(spec, CLAIM_SPEC, faults);
    let (source, reference) = (spec.field("dataSource"), spec.field("dataSourceRef"));
    if source.is_set() && reference.is_set() && !same(source.value, reference.value) {
        faults.push(spec.invalid("dataSource must match dataSourceRef"));
    }
}

fn access_modes(modes: &At<'_>, faults: &mut Faults) {
    let known = &["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"];
    for mode in modes.items() {
        table::value(&table::renamed(&mode, &modes.path), &[OneOf(known)], faults);
    }
    let given = table::texts(modes);
    if given.contains(&"ReadWriteOncePod") && given.iter().any(|mode| known[..3].contains(mode)) {
        faults.push(modes.forbidden("may not use ReadWriteOncePod with other access modes"));
    }
}

fn data_source(at: &At<'_>, faults: &mut Faults) {
    let rules: Table =
        &[("name", &[Required]), ("kind", &[Required]), ("apiGroup", &[Optional, SUBDOMAIN])];
    table::fields(at, rules, faults);
    if at.field("apiGroup").is_empty() && at.field("kind").text() != "PersistentVolumeClaim" {
        faults.push(
            at.invalid("must be 'PersistentVolumeClaim' when referencing the default apiGroup"),
        );
    }
}

fn allocated(list: &At<'_>, faults: &mut Faults) {
    for (name, at) in table::entries(list) {
        if name != "storage" && resource_list::is_native(name) {
            faults.push(list.invalid(format!("{name:?} must be storage, or have a domain")));
        }
        table::value(&at, &[NOT_NEGATIVE], faults);
    }
}

/// A claim can be given a volume and a class that it lacks. A bound one can also be given another
/// size and other attributes.
fn claim_update(object: &Object, old: &Object, faults: &mut Faults) {
    let (spec, before) = (At::top(object, "spec"), At::top(old, "spec"));
    let is_bound = table::at(old, "status.phase").text() == "Bound";
    let mut changes = Faults::default();
    let mut names = vec!["accessModes", "selector", "volumeMode", "dataSource", "dataSourceRef"];
    names.extend((!before.field("volumeName").is_empty()).then_some("volumeName"));
    names.extend((!is_bound).then_some("volumeAttributesClassName"));
    let (annotated, class) = (old.metadata.annotations.get(CLASS), spec.field("storageClassName"));
    let adopts = !before.field("storageClassName").is_set()
        && annotated.is_none_or(|name| name == class.text());
    names.extend((!adopts).then_some("storageClassName"));
    names.iter().for_each(|name| immutable(&spec.field(name), &before.field(name), &mut changes));
    let mut paths: Vec<String> = changes.into_iter().map(|change| change.path).collect();
    let amounts = |spec: &At<'_>, list: &str| -> Vec<_> {
        let entries = table::entries(&spec.field("resources").field(list));
        let kept =
            entries.filter(|(name, _)| !(is_bound && list == "requests" && *name == "storage"));
        kept.map(|(name, at)| (name.to_owned(), quantity(&at))).collect()
    };
    let lists = ["limits", "requests"].into_iter();
    let resized = lists.filter(|list| amounts(&spec, list) != amounts(&before, list));
    paths.extend(resized.map(|list| format!("spec.resources.{list}")));
    if !paths.is_empty() {
        faults.push(spec.forbidden(format!("{CLAIM_UPDATES}: {} differs", paths.join(", "))));
    }
    let size = table::at(object, "spec.resources.requests.storage");
    let former = |path: &str| quantity(&table::at(old, path));
    if quantity(&size) < former(&size.path) && quantity(&size) <= former("status.capacity.storage")
    {
        faults.push(size.forbidden("field can not be less than status.capacity"));
    }
    immutable(
        &table::renamed(&spec.field("volumeMode"), "volumeMode"),
        &before.field("volumeMode"),
        faults,
    );
    let now = object.metadata.annotations.get(CLASS);
    if now != annotated && !(adopts && class.is_set() && now.is_none()) {
        let path = field::child("metadata.annotations", CLASS);
        faults.push(FieldError::new(path, FieldReason::Immutable, "field is immutable"));
    }
}

const TOPOLOGY: Table = &[
    ("matchLabelExpressions", &[Required, Unique("key")]),
    ("matchLabelExpressions[].key", &[QUALIFIED]),
    ("matchLabelExpressions[].values", &[Required, Distinct(&[])]),
];

const STORAGE_CLASS: Table = &[
    ("provisioner", &[Required, Text(formats::qualified_any_case)]),
    ("parameters", &[AtMost(512), With(parameters)]),
    ("reclaimPolicy", &[Optional, OneOf(&["Delete", "Retain"])]),
    ("volumeBindingMode", &[OneOf(&["Immediate", "WaitForFirstConsumer"])]),
    ("allowedTopologies[]", &[Fields(TOPOLOGY)]),
    ("allowedTopologies", &[With(distinct_topologies)]),
];

pub(crate) fn storage_class(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, STORAGE_CLASS);
    let fixed = ["provisioner", "parameters", "reclaimPolicy", "volumeBindingMode"];
    table::unchanged(object, old, &fixed, &mut faults);
    faults
}

fn parameters(map: &At<'_>, faults: &mut Faults) {
    if map.value.get("").is_some() {
        faults.push(map.invalid("a key must not be empty"));
    }
    let bytes = table::entries(map).map(|(key, at)| key.len() + at.text().len()).sum();
    size(map, bytes, 256 * 1024, faults);
}

fn distinct_topologies(terms: &At<'_>, faults: &mut Faults) {
    let lists = terms.items().map(|term| term.field("matchLabelExpressions"));
    table::no_repeats(lists.map(|list| (list.value.to_string(), list)), faults);
}

const ATTRIBUTES_CLASS: Table = &[
    ("driverName", &[Required, Text(formats::qualified_any_case)]),
    ("parameters", &[Required, AtMost(512), With(parameters)]),
];

pub(crate) fn attributes_class(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, ATTRIBUTES_CLASS);
    table::unchanged(object, old, &["driverName", "parameters"], &mut faults);
    faults
}
