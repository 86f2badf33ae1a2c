//! Keeps the pods of StatefulSets from running twice after a restore: see [`quorate_kinds::restore`].
//!
//! Guarantees: before a restored cluster serves, all its nodes are unconfirmed and all such pods are held, as are those
//! that are created later; pods are released once every node has confirmed, was deleted, or was declared out of service
//! after the restore. Time alone releases nothing.

mod mark;

pub use mark::mark_restored;

use crate::node::is_out_of_service;
use crate::objects::separate_commits::commit_separately;
use crate::objects::{edit, nodes};
use quorate_kinds::Pod;
use quorate_kinds::restore::{HELD, UNCONFIRMED};
use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Change, Kind, Object};
use quorate_seams::bug;
use quorate_types::{GroupKind, ObjectKey};
use std::sync::Arc;

/// The controller. It has a single key.
#[derive(Debug)]
pub(crate) struct HeldPods;

#[async_impl]
impl Reconciler for HeldPods {
    fn name(&self) -> &'static str {
        "restore"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![watch(nodes::kind(), UNCONFIRMED), watch(Pod::group_kind(), HELD)]
    }

    async fn reconcile(&self, cx: &Context, _: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        let changes = if awaits_nodes(snapshot) {
            let off = unconfirmed(snapshot).filter(|node| is_out_of_service(node));
            off.filter_map(|node| without(&node, UNCONFIRMED)).collect()
        } else {
            let held = snapshot.objects(&Pod::group_kind()).filter(|pod| has(pod, HELD));
            held.filter_map(|pod| without(&pod, HELD)).collect()
        };
        commit_separately(cx, changes).await?;
        Ok(Next::Done)
    }
}

/// Whether any node may still run pods that the cluster does not know.
pub(crate) fn awaits_nodes(snapshot: &Snapshot) -> bool {
    unconfirmed(snapshot).next().is_some()
}

/// Keeps the containers of a pod from starting.
pub(crate) fn hold(pod: &mut Object) {
    if !bug("restored-pods-start-at-once") {
        pod.metadata.annotations.insert(HELD.to_owned(), "true".to_owned());
    }
}

fn unconfirmed(snapshot: &Snapshot) -> impl Iterator<Item = Arc<Object>> {
    snapshot.objects(&nodes::kind()).filter(|node| has(node, UNCONFIRMED))
}

fn watch(kind: GroupKind, annotation: &'static str) -> Watch {
    Watch::map(kind, move |_, change| {
        let concerns = change.versions().any(|it| has(it, annotation));
        concerns.then(|| ObjectKey::cluster("restore")).into_iter().collect()
    })
}

fn has(object: &Object, annotation: &str) -> bool {
    object.metadata.annotations.contains_key(annotation)
}

fn without(old: &Arc<Object>, annotation: &str) -> Option<Change> {
    edit::update_with(old, |it| drop(it.metadata.annotations.remove(annotation)))
}
