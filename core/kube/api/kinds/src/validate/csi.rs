//! Validates the kinds of storage drivers (CSI).

use super::common::{LABEL_SELECTOR, QUALIFIED, SUBDOMAIN, size};
use super::persistent_volume::INLINE_SPEC;
use super::resource_list::NOT_NEGATIVE;
use super::table::Rule::{As, AtLeast, AtMost, Between, OneOf, Required, Text, Unique, With};
use super::table::{self, Rule, Table};
use super::{Faults, formats, immutable, same_spec};
use crate::json::{At, same};
use quorate_resources::Object;

const DRIVER: Table = &[
    ("spec.fsGroupPolicy?", &[OneOf(&["File", "None", "ReadWriteOnceWithFSType"])]),
    ("spec.nodeAllocatableUpdatePeriodSeconds?", &[AtLeast(10)]),
    ("spec.tokenRequests", &[Unique("audience")]),
    ("spec.tokenRequests[].expirationSeconds?", &[Between(600, 1 << 32)]),
    (
        "spec.volumeLifecycleModes[]",
        &[As("spec.volumeLifecycleModes"), OneOf(&["Persistent", "Ephemeral"])],
    ),
];

pub(crate) fn csi_driver(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, DRIVER);
    let in_secrets = table::at(object, "spec.serviceAccountTokenInSecrets");
    if in_secrets.is_set() && table::at(object, "spec.tokenRequests").is_empty() {
        let rule = "serviceAccountTokenInSecrets is set but no tokenRequests are specified";
        faults.push(in_secrets.invalid(rule));
    }
    table::unchanged(object, old, &["spec.volumeLifecycleModes"], &mut faults);
    if let Some(old) = old {
        let path = "spec.attachRequired";
        let attach = table::renamed(&table::at(object, path), "spec.attachedRequired");
        immutable(&attach, &table::at(old, path), &mut faults);
    }
    faults
}

const NODE: Table = &[
    ("spec.drivers", &[Unique("name"), With(topology_keys)]),
    ("spec.drivers[].name", &[Required, Text(formats::driver)]),
    ("spec.drivers[].nodeID", &[Required, AtMost(256)]),
    ("spec.drivers[].allocatable.count", &[AtLeast(0)]),
];

pub(crate) fn csi_node(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, NODE);
    let drivers = table::at(object, "spec.drivers");
    let by_name = |driver: At<'_>| (driver.field("name").text().to_owned(), driver.value.clone());
    let before: std::collections::BTreeMap<_, _> =
        old.iter().flat_map(|old| table::at(old, "spec.drivers").items()).map(by_name).collect();
    for (name, driver) in drivers.items().map(by_name) {
        let differs =
            |field: &&str| before.get(&name).is_some_and(|it| !same(&it[*field], &driver[*field]));
        if ["nodeID", "topologyKeys"].iter().any(differs) {
            faults.push(drivers.invalid(format!("{name}: field is immutable")));
        }
    }
    faults
}

/// Errors in the keys are reported for their driver.
fn topology_keys(drivers: &At<'_>, faults: &mut Faults) {
    for driver in drivers.items() {
        let keys =
            || driver.field("topologyKeys").items().map(|key| table::renamed(&key, &driver.path));
        keys().for_each(|key| table::value(&key, &[QUALIFIED], faults));
        table::no_repeats(keys().map(|key| (key.value.to_string(), key)), faults);
    }
}

const CAPACITY: Table = &[
    ("nodeTopology", &[LABEL_SELECTOR]),
    ("storageClassName", &[SUBDOMAIN]),
    ("capacity", &[NOT_NEGATIVE]),
];

pub(crate) fn storage_capacity(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, CAPACITY);
    table::unchanged(object, old, &["storageClassName"], &mut faults);
    let topology = At::top(object, "nodeTopology");
    if old.is_some_and(|old| At::top(old, "nodeTopology").value != topology.value) {
        faults.push(super::fixed(&topology));
    }
    faults
}

const ERROR_MESSAGE: &[Rule] = &[AtMost(1024)];

const ATTACHMENT: Table = &[
    ("spec.attacher", &[Required, Text(formats::driver)]),
    ("spec.nodeName", &[SUBDOMAIN]),
    ("spec.source", &[With(one_source)]),
    ("spec.source.persistentVolumeName?", &[Required, SUBDOMAIN]),
    ("spec.source.inlineVolumeSpec?", &[INLINE_SPEC]),
    ("status.attachmentMetadata", &[With(attachment_metadata)]),
    ("status.attachError.message", ERROR_MESSAGE),
    ("status.detachError.message", ERROR_MESSAGE),
];

pub(crate) fn volume_attachment(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, ATTACHMENT);
    same_spec(object, old, &mut faults);
    faults
}

fn one_source(at: &At<'_>, faults: &mut Faults) {
    if at.field("persistentVolumeName").is_set() == at.field("inlineVolumeSpec").is_set() {
        let message = "must specify exactly one of inlineVolumeSpec and persistentVolumeName";
        faults.push(at.required(message));
    }
}

fn attachment_metadata(map: &At<'_>, faults: &mut Faults) {
    let bytes = table::entries(map).map(|(key, at)| key.len() + at.text().len()).sum();
    size(map, bytes, 256 * 1024, faults);
}
