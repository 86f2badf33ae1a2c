//! Checks a write once its object is known. Whether the user may write objects of the kind at all was decided before.

use super::{Action, Caller, node, pod_security, rbac};
use crate::response::Failure;
use quorate_resources::{KindInfo, Object};

/// The annotation of the namespace `default` that lists the address ranges of pods.
const CLUSTER_CIDR: &str = "quorate.dev/cluster-cidr";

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
    if changes_cluster_cidr(info, new, old) {
        // Every node admits these ranges through its firewall, so the right to change one namespace is not enough.
        caller.may(&Action::resource("create", "networking.k8s.io", "servicecidrs")).await?;
    }
    pod_security::review(caller, new, old).await
}

/// A namespace without the annotation keeps the ranges that it had.
fn changes_cluster_cidr(info: &KindInfo, new: &Object, old: Option<&Object>) -> bool {
    let is_default =
        info.group.is_empty() && info.kind == "Namespace" && new.metadata.name == "default";
    let former = old.and_then(|old| old.metadata.annotations.get(CLUSTER_CIDR));
    is_default && new.metadata.annotations.get(CLUSTER_CIDR).is_some_and(|it| Some(it) != former)
}
