//! Deleting objects.

use super::{list, namespace, render};
use crate::request::{Call, Selection, Target, body};
use crate::response::{Failure, Reply, reply};
use crate::served::{Served, conversion};
use quorate_resources::custom::{definition_kind, served_kind};
use quorate_resources::{
    DeleteOptions, Deleted, Error, GroupKind, KindInfo, Object, ObjectKey, Objects, PageRequest,
    Propagation, Revision, Uid,
};
use quorate_seams::timeout;
use quorate_store::RangeRequest;
use serde_json::{Value, json};
use std::time::Duration;

/// How long the deletion of a CustomResourceDefinition waits until controllers have removed the finalizers of its
/// objects.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);
/// How often it checks whether there are objects left.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn delete(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
    key: &ObjectKey,
) -> Result<Reply, Failure> {
    namespace::may_go(target.info, key)?;
    let options = options(call)?;
    let kind = target.info.group_kind();
    let dry_run = is_dry(call)?;
    match remove(api, call, &kind, key, options, dry_run).await? {
        Deleted::Removed(object) => {
            Ok(reply::value(200, &success(target.info, &object), call.accepted.encoding))
        }
        Deleted::Terminating(object) => render::answer(api, call, target.info, object, 200).await,
    }
}

/// Deletes an object. If it is a CustomResourceDefinition, the objects of its kind go first.
async fn remove(
    api: &Served,
    call: &Call,
    kind: &GroupKind,
    key: &ObjectKey,
    options: DeleteOptions,
    dry_run: bool,
) -> Result<Deleted, Failure> {
    if *kind == definition_kind() && !dry_run {
        // If the definition may not be deleted, its objects must not be lost either.
        call.writing(api, "", true).delete(kind, key, options.clone()).await?;
        empty(api, call, key).await?;
    }
    Ok(call.writing(api, "", dry_run).delete(kind, key, options).await?)
}

/// Deletes all objects of the kind that a CustomResourceDefinition defines, and waits until they are gone. Without the
/// definition they would no longer be accessible, so nobody could remove their finalizers.
async fn empty(api: &Served, call: &Call, definition: &ObjectKey) -> Result<(), Failure> {
    let objects = api.objects(false);
    let object = objects.get(&definition_kind(), definition).await?;
    let Some(info) = served_kind(api.registry(), &object) else { return Ok(()) };
    let kind = info.group_kind();
    let found = objects.page(PageRequest::new(kind.clone(), None)).await?;
    for object in &found.items {
        match objects.delete(&kind, &object.key(), DeleteOptions::default()).await {
            Ok(_) | Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    // Other requests can be handled meanwhile, among them those that remove the finalizers.
    call.flow.release();
    match timeout(&*objects.seams().clock, CLEANUP_TIMEOUT, none_left(objects, &info)).await {
        Some(ended) => Ok(ended?),
        None => Err(unfinished(&kind, definition)),
    }
}

/// Waits until there are no objects of a kind.
async fn none_left(objects: &Objects, info: &KindInfo) -> Result<(), Error> {
    let all = RangeRequest::prefix(info.storage_prefix()).count_only();
    while objects.store().range(all.clone()).await?.count > 0 {
        objects.seams().clock.sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// The error for a definition whose objects still exist.
fn unfinished(kind: &GroupKind, definition: &ObjectKey) -> Failure {
    let message = format!(
        "customresourcedefinitions {:?} is not deleted yet, because objects of {kind} still have finalizers: delete \
         it again once these are removed",
        definition.name
    );
    let (kind, key) = (definition_kind(), definition.clone());
    Failure::Objects(Error::Rejected { kind, key, code: 409, message })
}

/// Deletes all selected objects; returns their last state.
pub(super) async fn collection(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
) -> Result<Reply, Failure> {
    let options = options(call)?;
    let selection = Selection::of(&call.query, target)?;
    let kind = target.info.group_kind();
    let dry_run = is_dry(call)?;
    let (revision, found) = list::all(api, target, &selection).await?;
    let found = conversion::selected(api, call, target.info, &selection, found).await?;
    for object in &found {
        match remove(api, call, &kind, &object.key(), options.clone(), dry_run).await {
            Ok(_) | Err(Failure::Objects(Error::NotFound { .. })) => {}
            Err(failure) => return Err(failure),
        }
    }
    let metadata = json!({ "resourceVersion": revision.to_string() });
    render::list(api, call, target.info, &found, &metadata)
}

fn success(info: &KindInfo, object: &Object) -> Value {
    let mut details = json!({
        "name": object.metadata.name, "kind": info.plural, "uid": object.metadata.uid,
    });
    if !info.group.is_empty() {
        details["group"] = json!(info.group);
    }
    json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success",
        "details": details,
    })
}

/// The options in the body, if there is one.
fn sent(call: &Call) -> Result<Value, Failure> {
    if call.body.is_empty() {
        return Ok(Value::Null);
    }
    let value = body::object(&call.media_type, &call.body)?;
    match value.get("kind").and_then(Value::as_str) {
        None | Some("" | "DeleteOptions") => Ok(value),
        Some(other) => Err(Failure::bad(format!("expected DeleteOptions, got kind {other:?}"))),
    }
}

fn is_dry(call: &Call) -> Result<bool, Failure> {
    let in_body =
        sent(call)?.get("dryRun").and_then(Value::as_array).is_some_and(|it| !it.is_empty());
    Ok(in_body || call.dry_run()?)
}

/// The deletion options from the body and the parameters.
pub(super) fn options(call: &Call) -> Result<DeleteOptions, Failure> {
    from_value(&sent(call)?, call)
}

/// The deletion options from a value and the parameters.
pub(super) fn from_value(value: &Value, call: &Call) -> Result<DeleteOptions, Failure> {
    let integer = |name: &str| value.get(name).and_then(Value::as_i64);
    let grace = match integer("gracePeriodSeconds") {
        Some(seconds) => Some(seconds),
        None => call.query.number("gracePeriodSeconds")?,
    };
    let orphan = match value.get("orphanDependents").and_then(Value::as_bool) {
        Some(orphan) => orphan,
        None => call.query.flag("orphanDependents")?,
    };
    let policy = value.get("propagationPolicy").and_then(Value::as_str);
    let propagation = match policy.or_else(|| call.query.text("propagationPolicy")) {
        None if orphan => Propagation::Orphan,
        None | Some("Background") => Propagation::Background,
        Some("Foreground") => Propagation::Foreground,
        Some("Orphan") => Propagation::Orphan,
        Some(text) => {
            let supported = ["Foreground", "Background", "Orphan"];
            return Err(call.unsupported("propagationPolicy", text, &supported));
        }
    };
    let condition =
        |name: &str| value.pointer(&format!("/preconditions/{name}")).and_then(Value::as_str);
    let version = match condition("resourceVersion") {
        None => None,
        Some(text) => Some(text.parse().map(Revision).map_err(|_| {
            Failure::parameter("preconditions.resourceVersion", text, "must be a number")
        })?),
    };
    Ok(DeleteOptions {
        grace_seconds: grace,
        propagation,
        uid: condition("uid").map(Uid::from_stored),
        resource_version: version,
    })
}
