//! Converts objects between the versions of a kind, with a conversion webhook or with the kind's Rust types.
//!
//! Without either, objects are the same in all versions, and this module does nothing.

use crate::handlers::Call;
use crate::outbound::WebhookClient;
use crate::protocol::media::Form;
use crate::protocol::request::Selection;
use crate::protocol::response::Failure;
use crate::served::Served;
use quorate_resources::{KindInfo, Object};
use quorate_types::ContextError;
use serde_json::{Value, json};
use std::time::Duration;

/// How long a conversion may take, as in Kubernetes.
const LIMIT: Duration = Duration::from_secs(30);

fn webhook(info: &KindInfo) -> Option<&Value> {
    info.custom.as_ref()?.conversion.as_ref()
}

/// Whether the client uses a version that is another Rust type.
pub(crate) fn is_typed(call: &Call, info: &KindInfo) -> bool {
    call.served_version.as_ref().is_some_and(|served| info.converts(&served.api_version()))
}

/// Converts objects to the version that the client uses, unless it wants tables or metadata only.
pub(crate) async fn shown(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    objects: Vec<Object>,
) -> Result<Vec<Object>, Failure> {
    if is_typed(call, info) && call.accepted.form == Form::Object {
        // An object that does not fit its type is shown as it is, so that it can be corrected or deleted.
        let version = call.api_version(info);
        let shown = |object: Object| info.to_version(&object, &version).unwrap_or(object);
        return Ok(objects.into_iter().map(shown).collect());
    }
    match webhook(info).filter(|_| call.accepted.form == Form::Object) {
        Some(webhook) => convert(api, call, webhook, &call.api_version(info), objects).await,
        None => Ok(objects),
    }
}

/// Those of the stored objects whose fields match in the version that the client uses, if only a webhook can tell.
pub(crate) async fn selected(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    selection: &Selection,
    objects: Vec<Object>,
) -> Result<Vec<Object>, Failure> {
    let Some(webhook) = webhook(info).filter(|_| selection.needs_conversion()) else {
        return Ok(objects);
    };
    let version = call.api_version(info);
    let converted = Box::pin(convert(api, call, webhook, &version, objects.clone())).await?;
    let pairs = objects.into_iter().zip(converted);
    Ok(pairs.filter(|(_, it)| selection.matches_converted(it)).map(|(stored, _)| stored).collect())
}

/// A stored object in the version in which its kind is stored now; `None` if it is in that already. Others stay in an
/// older version until they are written again.
pub(crate) async fn upgraded(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    live: &Object,
) -> Result<Option<Object>, Failure> {
    let version = info.api_version();
    match webhook(info).filter(|_| live.api_version != version) {
        Some(webhook) => Ok(convert(api, call, webhook, &version, vec![live.clone()]).await?.pop()),
        None => Ok(None),
    }
}

/// An object as the client sees it, as the base of a patch; `None` if it sees the stored form.
pub(crate) async fn edited(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    live: &Object,
) -> Result<Option<Value>, Failure> {
    if is_typed(call, info) {
        let converted = info.to_version(live, &call.api_version(info));
        return Ok(Some(call.shown(json!(converted.as_ref().unwrap_or(live)))));
    }
    let Some(webhook) = webhook(info) else {
        return Ok(call.served_version.as_ref().map(|_| call.shown(json!(live))));
    };
    let objects = vec![live.clone()];
    let objects = convert(api, call, webhook, &call.api_version(info), objects).await?;
    Ok(objects.first().map(|object| json!(object)))
}

/// Converts a whole object from a client to the stored version. The webhook sees it with the defaults of the client's
/// version.
pub(crate) async fn received(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    mut value: Value,
    live: Option<&Object>,
) -> Result<Value, Failure> {
    let custom = info.custom.as_ref().filter(|custom| custom.conversion.is_some());
    if let (Some(custom), Some(served_version)) = (custom, &call.served_version) {
        let own = custom.versions.iter().find(|version| version.name == served_version.version);
        if let Some(version) = own {
            version.fill(&mut value);
        }
    }
    stored(api, call, info, value, live).await
}

/// Converts an object from a client to the stored version, without defaults. What a version that is a Rust type
/// cannot express is taken from `live`.
pub(crate) async fn stored(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    mut value: Value,
    live: Option<&Object>,
) -> Result<Value, Failure> {
    let is_converted = webhook(info).is_some() || is_typed(call, info);
    let Some(served_version) = call.served_version.as_ref().filter(|_| is_converted) else {
        return Ok(value);
    };
    let own = served_version.api_version();
    let given = value["apiVersion"].as_str().unwrap_or_default();
    if !value.is_object() || !(given.is_empty() || given == own) {
        return Ok(value);
    }
    value["apiVersion"] = json!(own);
    if value["kind"].is_null() {
        value["kind"] = json!(info.kind);
    }
    let object = Object::from_value(value).map_err(|fault| Failure::bad(fault.to_string()))?;
    let Some(webhook) = webhook(info) else { return Ok(json!(info.to_own_version(object, live)?)) };
    let objects = convert(api, call, webhook, &info.api_version(), vec![object]).await?;
    Ok(objects.first().map_or(Value::Null, |object| json!(object)))
}

/// Sends objects of other versions to the webhook.
async fn convert(
    api: &Served,
    call: &Call,
    webhook: &Value,
    version: &str,
    mut objects: Vec<Object>,
) -> Result<Vec<Object>, Failure> {
    let Some(first) = objects.iter().find(|object| object.api_version != version) else {
        return Ok(objects);
    };
    let kind = first.group_kind();
    let others = objects.iter_mut().filter(|object| object.api_version != version);
    let others: Vec<&mut Object> = others.collect();
    let failed = |reason: String| {
        Failure::Internal(format!("conversion webhook for {kind} failed: {reason}"))
    };
    let sent: Vec<Value> = others.iter().map(|object| json!(object)).collect();
    let converted =
        ask(api, call, webhook, version, &sent).await.map_err(|it| failed(it.to_string()))?;
    for (object, converted) in others.into_iter().zip(converted) {
        let mut converted = Object::from_value(converted).map_err(|it| failed(it.to_string()))?;
        if converted.api_version != version {
            let got = &converted.api_version;
            return Err(failed(format!("expected objects of {version}, got {got}")));
        }
        // The webhook may change only these parts of the metadata.
        let (labels, annotations) = (converted.metadata.labels, converted.metadata.annotations);
        converted.metadata = object.metadata.clone();
        (converted.metadata.labels, converted.metadata.annotations) = (labels, annotations);
        *object = converted;
    }
    Ok(objects)
}

async fn ask(
    api: &Served,
    call: &Call,
    webhook: &Value,
    version: &str,
    objects: &[Value],
) -> Result<Vec<Value>, ContextError> {
    let client = WebhookClient::of(&webhook["clientConfig"])?;
    let own = api.objects(false);
    let uid = format!("{:032x}", own.seams().random.next_u128());
    let known = webhook["conversionReviewVersions"].as_array().into_iter().flatten();
    let mut known = known.filter_map(Value::as_str);
    let review = known.find(|version| matches!(*version, "v1" | "v1beta1")).unwrap_or("v1");
    let question = json!({
        "kind": "ConversionReview", "apiVersion": format!("apiextensions.k8s.io/{review}"),
        "request": { "uid": uid, "desiredAPIVersion": version, "objects": objects },
    });
    // Boxed: every request goes through here, but hardly any kind has a webhook.
    let answer = Box::pin(client.ask(own, &call.reach, &question, LIMIT)).await?;
    let response = &answer["response"];
    if response["result"]["status"] != "Success" {
        let message = response["result"]["message"].as_str();
        return Err(message.unwrap_or("response.result.status is not Success").into());
    }
    let converted = response["convertedObjects"].as_array().cloned().unwrap_or_default();
    if response["uid"] != uid {
        return Err(format!("expected response.uid={uid:?}, got {}", response["uid"]).into());
    }
    if converted.len() != objects.len() {
        return Err(format!("expected {} objects, got {}", objects.len(), converted.len()).into());
    }
    Ok(converted)
}
