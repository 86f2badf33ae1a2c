//! The first writes of a restored cluster.

use super::hold;
use crate::node::{LEASES, OUT_OF_SERVICE};
use crate::objects::{edit, nodes};
use quorate_kinds::restore::UNCONFIRMED;
use quorate_kinds::{Lease, Pod};
use quorate_resources::{Error, Kind, Object, Objects};
use quorate_store::{RangeRequest, Txn};
use quorate_types::{GroupKind, Revision, Selector};
use serde_json::Value;
use std::sync::Arc;

/// Its value is the latest incarnation whose objects were marked.
const MARKED_KEY: &str = "/quorate/restored";
/// The label of nodes without an agent.
const SIMULATED: &str = "quorate.dev/simulated";

/// Marks the nodes and pods of the incarnation that began at this revision, unless that was done. Call it before
/// controllers run and before the API serves, with objects that have no admission plugins.
///
/// # Errors
/// The store does not answer. The next call does the rest.
pub async fn mark_restored(objects: &Objects, incarnation: Revision) -> Result<(), Error> {
    let name = incarnation.0.to_string();
    let marked = objects.store().range(RangeRequest::key(MARKED_KEY)).await?;
    if marked.kvs.first().is_some_and(|kv| kv.value == name) {
        return Ok(());
    }
    let mut changes = Vec::new();
    for node in list(objects, &nodes::kind(), None).await? {
        if !node.metadata.labels.contains_key(SIMULATED) {
            changes.extend(edit::update_with(&node, |node| unconfirm(node, &name)));
        }
    }
    for pod in list(objects, &Pod::group_kind(), None).await? {
        if pod.metadata.controller().is_some_and(|owner| owner.kind == "StatefulSet") {
            changes.extend(edit::update_with(&pod, hold));
        }
    }
    // A new lease tells an agent that its renewals no longer keep the former servers from failing its pods over.
    let leases = list(objects, &Lease::group_kind(), Some(LEASES)).await?;
    changes.extend(leases.iter().map(edit::deletion));
    let groups = changes.into_iter().map(|change| vec![change]).collect();
    for error in objects.commit_each(groups).await?.into_iter().filter_map(Result::err) {
        // One object must not keep the whole cluster from coming back.
        tracing::warn!(%error, "cannot mark a restored object: a pod of a StatefulSet may run twice");
    }
    objects.store().txn(Txn::put(MARKED_KEY, name)).await?;
    Ok(())
}

async fn list(
    objects: &Objects,
    kind: &GroupKind,
    namespace: Option<&str>,
) -> Result<Vec<Arc<Object>>, Error> {
    let list = objects.list(kind, namespace, &Selector::everything()).await?;
    Ok(list.items.into_iter().map(Arc::new).collect())
}

fn unconfirm(node: &mut Object, incarnation: &str) {
    node.metadata.annotations.insert(UNCONFIRMED.to_owned(), incarnation.to_owned());
    // A machine that was off at the time of the backup may run again.
    let taints = node.body.get_mut("spec").and_then(|spec| spec.get_mut("taints"));
    if let Some(Value::Array(taints)) = taints {
        taints.retain(|taint| taint["key"] != OUT_OF_SERVICE);
    }
}
