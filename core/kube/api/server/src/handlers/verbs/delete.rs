//! Deleting objects.

use super::{Context, list, namespace, render};
use crate::handlers::{Call, conversion};
use crate::protocol::request::{Selection, body};
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use quorate_resources::custom::{definition_kind, served_kind};
use quorate_resources::{
    DeleteOptions, Deleted, Error, GroupKind, KindInfo, Object, ObjectKey, Objects, PageRequest,
    Propagation, Revision, Uid,
};
use serde_json::{Value, json};

/// Whether the deletion of an object of this kind answers with the object instead of a `Status`. Generated clients
/// decode only what Kubernetes sends.
fn returns_object(info: &KindInfo) -> bool {
    match info.group.as_str() {
        "" => matches!(
            info.kind.as_str(),
            "Namespace"
                | "PersistentVolume"
                | "PersistentVolumeClaim"
                | "Pod"
                | "PodTemplate"
                | "ResourceQuota"
                | "Service"
                | "ServiceAccount"
        ),
        "storage.k8s.io" => info.kind != "CSIStorageCapacity",
        group => matches!(group, "apiextensions.k8s.io" | "resource.k8s.io"),
    }
}

pub(super) async fn delete(cx: &Context<'_>, key: &ObjectKey) -> Result<Reply, Failure> {
    let Context { api, call, target } = *cx;
    namespace::may_go(target.info, key)?;
    let options = options(call)?;
    let kind = target.info.group_kind();
    // A client must not learn of a failed conversion when the object is gone already. A damaged one needs none.
    if conversion::is_shown_converted(call, target.info)
        && let Ok(live) = api.objects(false).get(&kind, key).await
    {
        conversion::shown(api, call, target.info, vec![live]).await?;
    }
    let (object, code) =
        match remove(api, &call.writing(api, "", is_dry(call)?), &kind, key, options).await? {
            Deleted::Removed(object) if !returns_object(target.info) => {
                return Ok(reply::value(
                    200,
                    &success(call, target.info, &object),
                    call.accepted.encoding,
                ));
            }
            Deleted::Terminating(object) if orphans(&sent(call)?, call)? == Some(false) => {
                (object, 202)
            }
            Deleted::Removed(object) | Deleted::Terminating(object) => (object, 200),
        };
    render::answer(cx, object, code).await
}

/// As in Kubernetes, events have no dependents, whatever a deletion says.
fn is_event(kind: &GroupKind) -> bool {
    kind.group.is_empty() && kind.kind == "Event"
}

/// Deletes an object. A CustomResourceDefinition is marked, and the objects of its kind are deleted. If their
/// finalizers keep some, the controller of definitions does the rest.
async fn remove(
    api: &Served,
    objects: &Objects,
    kind: &GroupKind,
    key: &ObjectKey,
    mut options: DeleteOptions,
) -> Result<Deleted, Failure> {
    if is_event(kind) {
        (options.propagation, options.names_propagation) = (Propagation::Background, true);
    }
    let deleted = objects.delete(kind, key, options).await?;
    if let Deleted::Terminating(definition) = &deleted
        && *kind == definition_kind()
        && objects.request().is_some_and(|request| !request.dry_run)
    {
        empty(api, definition).await?;
    }
    Ok(deleted)
}

/// Deletes all objects of the kind that a marked CustomResourceDefinition defines, and the definition if none is left.
async fn empty(api: &Served, definition: &Object) -> Result<(), Error> {
    let Some(info) = served_kind(api.registry(), definition) else { return Ok(()) };
    let objects = api.objects(false);
    let found = objects.page(PageRequest::new(info.group_kind(), None)).await?;
    for object in found.items.iter().chain([definition]) {
        let options =
            DeleteOptions { uid: object.metadata.uid.clone(), ..DeleteOptions::default() };
        match objects.delete(&object.group_kind(), &object.key(), options).await {
            // The controller may have been first.
            Err(error) if !error.is_not_found() && !error.is_conflict() => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// Removes the marked definition of a kind if its last object is gone, so that this needs no controller.
pub(super) async fn finish_definition(api: &Served, info: &KindInfo) {
    let objects = api.objects(false);
    let kind = definition_kind();
    let key = ObjectKey::cluster(info.qualified_plural());
    if let Ok(definition) = objects.get(&kind, &key).await
        && definition.metadata.is_deleting()
    {
        let options = DeleteOptions { uid: definition.metadata.uid, ..DeleteOptions::default() };
        if let Err(error) = objects.delete(&kind, &key, options).await {
            tracing::debug!(%error, "leaving a deleted definition to its controller");
        }
    }
}

/// Deletes all selected objects; returns their last state.
pub(super) async fn collection(cx: &Context<'_>) -> Result<Reply, Failure> {
    let Context { api, call, target } = *cx;
    let options = options(call)?;
    let selection = Selection::of(&call.query, target)?;
    let kind = target.info.group_kind();
    let objects = call.writing(api, "", is_dry(call)?);
    let (revision, found) = list::all(cx, &selection).await?;
    let found = conversion::selected(api, call, target.info, &selection, found).await?;
    let found = conversion::shown(api, call, target.info, found).await?;
    for object in &found {
        match remove(api, &objects, &kind, &object.key(), options.clone()).await {
            Ok(_) | Err(Failure::Objects(Error::NotFound { .. })) => {}
            Err(failure) => return Err(failure),
        }
    }
    let metadata = json!({ "resourceVersion": revision.to_string() });
    render::list(api, call, target.info, &found, &metadata)
}

fn success(call: &Call, info: &KindInfo, object: &Object) -> Value {
    let mut details = json!({
        "name": object.metadata.name, "kind": info.plural, "uid": object.metadata.uid,
    });
    if let Some((group, _)) = call.api_version(info).split_once('/') {
        details["group"] = json!(group);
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

/// The older form of the propagation policy, if it is given.
fn orphans(value: &Value, call: &Call) -> Result<Option<bool>, Failure> {
    const NAME: &str = "orphanDependents";
    match value.get(NAME).and_then(Value::as_bool) {
        None => call.query.text(NAME).map(|_| call.query.flag(NAME)).transpose(),
        given => Ok(given),
    }
}

fn propagation(value: &Value, call: &Call) -> Result<Option<Propagation>, Failure> {
    let policy = value.get("propagationPolicy").and_then(Value::as_str);
    Ok(Some(
        match (policy.or_else(|| call.query.text("propagationPolicy")), orphans(value, call)?) {
            (None, None) => return Ok(None),
            (Some("Background"), _) | (None, Some(false)) => Propagation::Background,
            (Some("Orphan"), _) | (None, Some(true)) => Propagation::Orphan,
            (Some("Foreground"), _) => Propagation::Foreground,
            (Some(text), _) => {
                let supported = ["Foreground", "Background", "Orphan"];
                return Err(call.unsupported("propagationPolicy", text, &supported));
            }
        },
    ))
}

/// The deletion options from a value and the parameters.
pub(super) fn from_value(value: &Value, call: &Call) -> Result<DeleteOptions, Failure> {
    let integer = |name: &str| value.get(name).and_then(Value::as_i64);
    let grace = match integer("gracePeriodSeconds") {
        Some(seconds) => Some(seconds),
        None => call.query.number("gracePeriodSeconds")?,
    };
    let propagation = propagation(value, call)?;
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
        propagation: propagation.unwrap_or_default(),
        names_propagation: propagation.is_some(),
        uid: condition("uid").map(Uid::from_stored),
        resource_version: version,
    })
}
