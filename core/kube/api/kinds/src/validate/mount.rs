//! Validates where containers mount volumes, and which they use as block devices.

use super::Faults;
use super::rule::Check::{Any, OneOf};
use super::rule::{Rules, follow, if_set, not_found, optional, required, texts};
use super::volume::{NO_WAY_BACK, RELATIVE, Volumes};
use crate::json::At;
use std::collections::BTreeSet;

/// Kubernetes reports these fields under the list of mounts, without an index.
const OPTIONS: Rules = &[
    optional("subPath", RELATIVE),
    optional("subPathExpr", RELATIVE),
    if_set("mountPropagation", OneOf(&["Bidirectional", "HostToContainer", "None"])),
    if_set("recursiveReadOnly", OneOf(&["Disabled", "Enabled", "IfPossible"])),
];

pub(super) fn mounts_and_devices(container: &At<'_>, volumes: &Volumes<'_>, faults: &mut Faults) {
    let (mounts, devices) = (container.field("volumeMounts"), container.field("volumeDevices"));
    places(&mounts, "mountPath", volumes, faults);
    let is_privileged = container.value["securityContext"]["privileged"] == true;
    for mount in mounts.items() {
        options(&mounts.holding(mount.value), is_privileged, faults);
        let expression = mount.field("subPathExpr");
        if !expression.is_empty() && !mount.field("subPath").is_empty() {
            faults.push(expression.invalid("subPathExpr and subPath are mutually exclusive"));
        }
    }
    if devices.is_empty() {
        return;
    }
    places(&devices, "devicePath", volumes, faults);
    let mut seen = BTreeSet::new();
    for device in devices.items() {
        NO_WAY_BACK.apply(&device.field("devicePath"), faults);
        let name = device.field("name");
        if !seen.insert(name.text()) {
            faults.push(name.invalid(format!("{:?}: must be unique", name.text())));
        }
        if volumes.get(name.text()) == Some(&false) {
            let rule = "can only use a persistentVolumeClaim or ephemeral volume for block mode";
            faults.push(name.invalid(rule));
        }
    }
    for (own, other) in [("name", "name"), ("mountPath", "devicePath")] {
        apart((&mounts, own), &texts(&devices, other), "volumeDevices", faults);
        apart((&devices, other), &texts(&mounts, own), "volumeMounts", faults);
    }
}

/// Checks that each item names a volume, and has a path of its own in the field `place`.
fn places(list: &At<'_>, place: &str, volumes: &Volumes<'_>, faults: &mut Faults) {
    let mut seen = BTreeSet::new();
    for item in list.items() {
        follow(&item, const { &[required("name", Any)] }, faults);
        let (name, path) = (item.field("name"), item.field(place));
        if !name.is_empty() && !volumes.contains_key(name.text()) {
            faults.push(not_found(&name, name.text(), "the pod has no valid volume of this name"));
        }
        if path.is_empty() {
            faults.push(path.required("must be set"));
        } else if !seen.insert(path.text()) {
            faults.push(path.invalid(format!("{:?}: must be unique", path.text())));
        }
    }
}

fn apart(list: (&At<'_>, &str), taken: &BTreeSet<&str>, other: &str, faults: &mut Faults) {
    for at in list.0.items().map(|it| it.field(list.1)).filter(|at| taken.contains(at.text())) {
        faults.push(at.invalid(format!("{:?}: must not already exist in {other}", at.text())));
    }
}

fn options(mount: &At<'_>, is_privileged: bool, faults: &mut Faults) {
    follow(mount, OPTIONS, faults);
    let (propagation, recursive) =
        (mount.field("mountPropagation"), mount.field("recursiveReadOnly"));
    if propagation.text() == "Bidirectional" && !is_privileged {
        let rule = "Bidirectional mount propagation is available only to privileged containers";
        faults.push(propagation.forbidden(rule));
    }
    let propagates = propagation.is_set() && propagation.text() != "None";
    if matches!(recursive.text(), "Enabled" | "IfPossible")
        && (propagates || !mount.field("readOnly").is_true())
    {
        let rule = "may only be specified when readOnly is true and mountPropagation is None";
        faults.push(recursive.forbidden(rule));
    }
}
