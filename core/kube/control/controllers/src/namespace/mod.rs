//! The namespace controller: deletes the contents of a terminating namespace, then the namespace.
//!
//! Guarantees: all objects in the namespace are deleted. Pods go first, gracefully, so that none outlives
//! the NetworkPolicies that protect it. Otherwise an object that cannot be
//! deleted does not block the others. The namespace itself is deleted when the store, not just the
//! cache, has no more objects in it. Until then its conditions say what it waits for. Nothing can
//! be created in a terminating namespace, so the deletion always finishes.

mod conditions;
mod plan;

use crate::objects::{edit, namespaces};
use conditions::Remaining;
use quorate_keyvalue::Buckets;
use quorate_kinds::Pod;
use quorate_macros::async_impl;
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Kind, Object, timestamp};
use quorate_store::RangeRequest;
use quorate_types::{GroupKind, ObjectKey};
use std::sync::Arc;
use std::time::Duration;

/// How often the conditions of a waiting namespace are updated.
const STATUS_INTERVAL: Duration = Duration::from_secs(10);
/// The number of objects that are deleted at a time.
const DELETE_BATCH_SIZE: usize = 4096;

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct Namespaces;

#[async_impl]
impl Reconciler for Namespaces {
    fn name(&self) -> &'static str {
        "namespace"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![
            Watch::own(namespaces::kind()),
            Watch::any(waiting).only_if(|snapshot, change| terminating(snapshot, change).is_some()),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let namespace = cx.snapshot().object(&namespaces::kind(), key);
        let Some(namespace) = namespace.filter(|it| plan::is_waiting(it)) else {
            return Ok(Next::Done);
        };
        if let Some((remaining, refused)) = delete_all(cx, &key.name).await? {
            update_conditions(cx, &namespace, &remaining).await?;
            return refused.map_or(Ok(Next::After(STATUS_INTERVAL)), Err);
        }
        if let Some(prefix) = occupied(cx, &key.name).await? {
            let reason = format!(
                "cannot delete namespace {key}: objects under {prefix} in the store cannot be read"
            );
            let error = Error::failed(reason);
            update_conditions(cx, &namespace, &Remaining::refused(&error)).await?;
            return Err(error);
        }
        if let Some(uid) = &namespace.metadata.uid {
            let store = cx.objects().store().clone();
            Buckets::of_namespace(store, uid, &namespace.metadata.labels).clear().await?;
        }
        cx.commit(vec![plan::remove_finalizer(&namespace)]).await?;
        Ok(Next::Done)
    }
}

fn terminating<'c>(snapshot: &Snapshot, change: &'c CacheChange) -> Option<&'c str> {
    change.key.namespace.as_deref().filter(|name| namespaces::is_terminating(snapshot, name))
}

/// The namespace of a change, if it is terminating and there is something to do: an object in it
/// has to be deleted, or the last one or the last pod is gone. So deleting many objects does not evaluate all
/// others each time.
fn waiting(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let Some(namespace) = terminating(snapshot, change) else { return Vec::new() };
    let to_delete = change.new.as_ref().is_some_and(|object| !object.metadata.is_deleting());
    let mut kinds = std::iter::once(&change.kind).chain(snapshot.kinds());
    let are_gone = |kind: &GroupKind| snapshot.keys_in(kind, namespace).next().is_none();
    let was_last_pod = change.kind == Pod::group_kind() && are_gone(&change.kind);
    if to_delete || was_last_pod || kinds.all(are_gone) {
        return vec![ObjectKey::cluster(namespace)];
    }
    Vec::new()
}

/// Deletes the pods of a namespace, or if there are none every object, unless they are being deleted; in portions, because there
/// may be very many. Returns what is left, and why a deletion was rejected; `None` if there was
/// nothing.
async fn delete_all(
    cx: &Context,
    namespace: &str,
) -> Result<Option<(Remaining, Option<Error>)>, Error> {
    let kinds: Vec<GroupKind> = match cx.snapshot().keys_in(&Pod::group_kind(), namespace).next() {
        Some(_) => vec![Pod::group_kind()],
        None => cx.snapshot().kinds().cloned().collect(),
    };
    let (mut remaining, mut refused, mut any) = (Remaining::default(), None, false);
    for kind in &kinds {
        let keys: Vec<ObjectKey> = cx.snapshot().keys_in(kind, namespace).cloned().collect();
        any |= !keys.is_empty();
        for portion in keys.chunks(DELETE_BATCH_SIZE) {
            let objects = portion.iter().filter_map(|key| cx.snapshot().object(kind, key));
            let (left, error) = delete_batch(cx, objects.collect()).await?;
            remaining.add(cx.snapshot().registry(), &left);
            refused = refused.or(error);
        }
    }
    remaining.refused = refused.as_ref().map(Error::to_string);
    Ok(any.then_some((remaining, refused)))
}

/// The same for one portion.
async fn delete_batch(
    cx: &Context,
    objects: Vec<Arc<Object>>,
) -> Result<(Vec<Arc<Object>>, Option<Error>), Error> {
    let (mut left, mut rest): (Vec<_>, Vec<_>) =
        objects.into_iter().partition(|object| object.metadata.is_deleting());
    let mut refused = None;
    // Objects that have changed since they were read are deleted too.
    for how in [edit::deletion, edit::deletion_of_any_version] {
        if rest.is_empty() {
            break;
        }
        let results = cx.commit_each(rest.iter().map(|object| vec![how(object)]).collect()).await?;
        for (object, result) in std::mem::take(&mut rest).into_iter().zip(results) {
            match result {
                Ok(mut committed) => left.extend(committed.objects.pop().flatten().map(Arc::new)),
                Err(error) if error.is_stale() => rest.push(object),
                Err(error) => {
                    refused.get_or_insert(error);
                    left.push(object);
                }
            }
        }
    }
    Ok((left, refused))
}

/// Writes the conditions that say what the namespace waits for.
async fn update_conditions(
    cx: &Context,
    namespace: &Arc<Object>,
    remaining: &Remaining,
) -> Result<(), Error> {
    if *remaining == Remaining::default() {
        return Ok(());
    }
    let status = remaining.status(namespace, &timestamp::format(cx.now()));
    cx.commit(edit::status(namespace, status).into_iter().collect()).await.map(drop)
}

/// The storage prefix of the first kind of which the namespace still holds objects.
async fn occupied(cx: &Context, namespace: &str) -> Result<Option<String>, Error> {
    for kind in cx.objects().registry().kinds().filter(|kind| kind.namespaced) {
        let prefix = format!("{}{namespace}/", kind.storage_prefix());
        let request = RangeRequest { count_only: true, ..RangeRequest::prefix(prefix.clone()) };
        if cx.objects().store().range(request).await?.count > 0 {
            return Ok(Some(prefix));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests;
