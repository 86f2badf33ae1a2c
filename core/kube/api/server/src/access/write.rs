//! Checks a write once its object is known. Whether the user may write objects of the kind at all was decided before.

use super::{Action, Caller, node, parameters, pod_security, rbac};
use crate::protocol::response::Failure;
use quorate_resources::{KindInfo, Object};

/// The annotations of the namespace `default` that declare the address ranges of the cluster.
const RANGES: [&str; 4] = [
    "quorate.dev/cluster-cidr",
    "quorate.dev/further-service-cidrs",
    "quorate.dev/node-cidr-mask-size",
    "quorate.dev/service-cidr",
];

/// Rejects an object that the caller may not write, and collects warnings about it. `old` is the object before the
/// change.
pub(crate) async fn may_write(
    caller: &Caller,
    info: &KindInfo,
    new: &Object,
    old: Option<&Object>,
) -> Result<(), Failure> {
    rbac::may_write(caller, info, new, old).await?;
    node::may_write(caller, new, old).await?;
    parameters::may_write(caller, info, new, old).await?;
    if changes_ranges(info, new, old) {
        // Every node admits these ranges through its firewall, so the right to change one namespace is not enough.
        caller.may(&Action::resource("create", "networking.k8s.io", "servicecidrs")).await?;
    }
    pod_security::review(caller, new, old).await
}

/// A namespace without an annotation keeps the one that it had. With an owner, it could be deleted with all of them.
fn changes_ranges(info: &KindInfo, new: &Object, old: Option<&Object>) -> bool {
    if !info.group.is_empty() || info.kind != "Namespace" || new.metadata.name != "default" {
        return false;
    }
    let (new, old) = (&new.metadata, old.map(|old| &old.metadata));
    let is_changed = |name: &str| {
        let former = old.and_then(|old| old.annotations.get(name));
        new.annotations.get(name).is_some_and(|value| Some(value) != former)
    };
    let is_new = |owner| old.is_none_or(|old| !old.owner_references.contains(owner));
    RANGES.into_iter().any(is_changed) || new.owner_references.iter().any(is_new)
}
