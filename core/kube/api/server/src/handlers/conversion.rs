//! Converts objects between the versions of a kind, with a conversion webhook or with the kind's Rust types.
//!
//! Without either, objects are the same in all versions, and this module does nothing.

mod webhook;

pub(crate) use webhook::convert;

use crate::handlers::Call;
use crate::protocol::media::Form;
use crate::protocol::request::Selection;
use crate::protocol::response::Failure;
use crate::served::Served;
use quorate_resources::{KindInfo, Object};
use serde_json::{Value, json};

fn webhook(info: &KindInfo) -> Option<&Value> {
    info.custom.as_ref()?.conversion.as_ref()
}

/// Whether the client uses a version that is another Rust type.
pub(crate) fn is_typed(call: &Call, info: &KindInfo) -> bool {
    call.served_version.as_ref().is_some_and(|served| info.converts(&served.api_version()))
}

/// Whether a webhook converts objects for the client. It does not if only metadata is wanted.
pub(crate) fn is_shown_converted(call: &Call, info: &KindInfo) -> bool {
    webhook(info).is_some() && !matches!(call.accepted.form, Form::Partial(_))
}

/// Has a webhook convert objects to the version that the client uses.
pub(crate) async fn shown(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    objects: Vec<Object>,
) -> Result<Vec<Object>, Failure> {
    if !is_shown_converted(call, info) {
        return Ok(objects);
    }
    convert(api.objects(false), &call.reach, info, &call.api_version(info), objects).await
}

/// Those of the stored objects whose fields match in the version that the client uses, if only a webhook can tell.
pub(crate) async fn selected(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    selection: &Selection,
    objects: Vec<Object>,
) -> Result<Vec<Object>, Failure> {
    if !selection.needs_conversion() {
        return Ok(objects);
    }
    let version = call.api_version(info);
    let converted =
        Box::pin(convert(api.objects(false), &call.reach, info, &version, objects.clone())).await?;
    let pairs = objects.into_iter().zip(converted);
    Ok(pairs.filter(|(_, it)| selection.matches_converted(it)).map(|(stored, _)| stored).collect())
}

/// An object as the client sees it, as the base of a patch; `None` if it is in the client's version already.
pub(crate) fn edited(call: &Call, info: &KindInfo, live: &Object) -> Option<Value> {
    if call.served_version.is_none() || info.is_defined() {
        return None;
    }
    let converted = info.to_version(live, &call.api_version(info));
    Some(call.shown(json!(converted.as_ref().unwrap_or(live))))
}

/// Converts an object from a client whose version is another Rust type. What that cannot express is taken from `live`.
pub(crate) fn received(
    call: &Call,
    info: &KindInfo,
    mut value: Value,
    live: Option<&Object>,
) -> Result<Value, Failure> {
    if !is_typed(call, info) {
        return Ok(value);
    }
    let own = call.api_version(info);
    let given = value["apiVersion"].as_str().unwrap_or_default();
    if !value.is_object() || !(given.is_empty() || given == own) {
        return Ok(value);
    }
    value["apiVersion"] = json!(own);
    if value["kind"].is_null() {
        value["kind"] = json!(info.kind);
    }
    let object = Object::from_value(value).map_err(|fault| Failure::bad(fault.to_string()))?;
    Ok(json!(info.to_own_version(object, live)?))
}
