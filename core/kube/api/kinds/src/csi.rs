//! What the attach/detach controller and the nodes agree on about the volumes of CSI drivers.

use quorate_resources::{Object, ObjectKey};
use quorate_types::fnv;
use serde_json::Value;

/// The name of a volume in `status.volumesInUse` of nodes.
#[must_use]
pub fn unique_name(driver: &str, handle: &str) -> String {
    format!("kubernetes.io/csi/{driver}^{handle}")
}

/// The volumes that a node may have mounted.
pub fn volumes_in_use(node: &Object) -> impl Iterator<Item = &str> {
    let all = node.pointer("/status/volumesInUse").and_then(Value::as_array);
    all.into_iter().flatten().filter_map(Value::as_str)
}

/// The keys that the VolumeAttachment of a volume to a node has: if no other node may have the volume, and if others may.
/// The first is the same for all nodes, so that the store cannot hold two.
#[must_use]
pub fn attachments(volume: &str, node: &str) -> [ObjectKey; 2] {
    // FNV suffices: only administrators and drivers choose what goes in.
    let hash = |text: &str| fnv::hash128(text.bytes());
    let exclusive = format!("csi-{:032x}", hash(volume));
    [exclusive.clone(), format!("{exclusive}{:032x}", hash(node))].map(ObjectKey::cluster)
}

/// Whether the volumes of a CSIDriver are attached before they are mounted.
#[must_use]
pub fn requires_attachment(driver: &Object) -> bool {
    driver.pointer("/spec/attachRequired") != Some(&Value::Bool(false))
}

/// The condition of a claim whose volume has grown, and has yet to be expanded by a node.
pub const RESIZE_PENDING: &str = "FileSystemResizePending";

/// Whether an object, such as a claim, has a condition that is true.
#[must_use]
pub fn has_condition(object: &Object, name: &str) -> bool {
    let all = object.pointer("/status/conditions").and_then(Value::as_array);
    all.into_iter().flatten().any(|it| it["type"] == name && it["status"] == "True")
}
