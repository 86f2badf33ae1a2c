//! Calls the conversion webhook of a kind.
//!
//! Invariant: however many objects there are, a review has a bounded size, or a single object.

use super::webhook;
use crate::outbound::{PodReach, WebhookClient};
use crate::protocol::response::Failure;
use quorate_resources::{KindInfo, Object, Objects, Uid};
use quorate_types::name::{check_label_key, check_label_value};
use quorate_types::{ContextError, ErrorContext};
use serde_json::{Value, json};
use std::time::Duration;

/// How long a review may take, as in Kubernetes.
const LIMIT: Duration = Duration::from_secs(30);
/// The most bytes of the objects in one review.
const BATCH_BYTES: usize = 1 << 20;

/// Converts the objects of other versions to this one. Without a webhook, they stay as they are.
pub(crate) async fn convert(
    objects: &Objects,
    reach: &PodReach,
    info: &KindInfo,
    api_version: &str,
    mut all: Vec<Object>,
) -> Result<Vec<Object>, Failure> {
    let Some(webhook) = webhook(info) else { return Ok(all) };
    let failed = |reason: ContextError| {
        Failure::Internal(format!("conversion webhook for {} failed: {reason}", info.group_kind()))
    };
    let mut others: Vec<&mut Object> =
        all.iter_mut().filter(|it| it.api_version != api_version).collect();
    let mut done = 0;
    while done < others.len() {
        let sent = batch(&others[done..]);
        // Boxed: every request goes through here, but hardly any kind has a webhook.
        let received = Box::pin(ask(objects, reach, webhook, api_version, sent)).await;
        for converted in received.map_err(failed)? {
            let mut converted = accept(others[done], converted, api_version).map_err(failed)?;
            info.in_version(api_version).coerce(&mut converted);
            *others[done] = converted;
            done += 1;
        }
    }
    Ok(all)
}

/// The first objects, as many as fit into a review.
fn batch(objects: &[&mut Object]) -> Vec<Value> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    for object in objects {
        bytes += serde_json::to_vec(object).map_or(0, |json| json.len());
        if bytes > BATCH_BYTES && !batch.is_empty() {
            break;
        }
        batch.push(json!(object));
    }
    batch
}

/// Checks what the webhook has made of an object. Of the metadata, it may change only labels and annotations.
fn accept(sent: &Object, received: Value, version: &str) -> Result<Object, ContextError> {
    let mut converted = Object::from_value(received).map_err(ContextError::wrap)?;
    if converted.api_version != version {
        return Err(format!("expected objects of {version}, got {}", converted.api_version).into());
    }
    for ((what, before), (_, after)) in identity(sent).into_iter().zip(identity(&converted)) {
        if before != after {
            return Err(format!("must have the same {what}: {before} != {after}").into());
        }
    }
    let changed = std::mem::replace(&mut converted.metadata, sent.metadata.clone());
    if changed.labels != sent.metadata.labels {
        for (key, value) in &changed.labels {
            check_label_key(key)
                .and_then(|()| check_label_value(value))
                .context("metadata.labels: Invalid value")?;
        }
    }
    for key in
        changed.annotations.keys().filter(|key| !sent.metadata.annotations.contains_key(*key))
    {
        check_label_key(&key.to_lowercase()).context("metadata.annotation: Invalid value")?;
    }
    converted.metadata.labels = changed.labels;
    converted.metadata.annotations = changed.annotations;
    Ok(converted)
}

fn identity(object: &Object) -> [(&'static str, &str); 4] {
    let metadata = &object.metadata;
    [
        ("kind", object.kind.as_str()),
        ("name", metadata.name.as_str()),
        ("namespace", metadata.namespace.as_deref().unwrap_or_default()),
        ("UID", metadata.uid.as_ref().map_or("", Uid::as_str)),
    ]
}

async fn ask(
    objects: &Objects,
    reach: &PodReach,
    webhook: &Value,
    version: &str,
    sent: Vec<Value>,
) -> Result<Vec<Value>, ContextError> {
    let client = WebhookClient::of(&webhook["clientConfig"])?;
    let count = sent.len();
    let uid = format!("{:032x}", objects.seams().random.next_u128());
    let known = webhook["conversionReviewVersions"].as_array().into_iter().flatten();
    let mut known = known.filter_map(Value::as_str);
    let review = known.find(|version| matches!(*version, "v1" | "v1beta1")).unwrap_or("v1");
    let mut question = json!({
        "kind": "ConversionReview", "apiVersion": format!("apiextensions.k8s.io/{review}"),
        "request": { "uid": uid, "desiredAPIVersion": version },
    });
    question["request"]["objects"] = Value::Array(sent);
    let mut answer = client.ask(objects, reach, &question, LIMIT).await?;
    let converted = answer.pointer_mut("/response/convertedObjects").and_then(Value::as_array_mut);
    let converted = converted.map(std::mem::take).unwrap_or_default();
    let response = &answer["response"];
    if response["result"]["status"] != "Success" {
        let message = response["result"]["message"].as_str();
        return Err(message.unwrap_or("response.result.status is not Success").into());
    }
    if response["uid"] != uid {
        return Err(format!("expected response.uid={uid:?}, got {}", response["uid"]).into());
    }
    if converted.len() != count {
        return Err(format!("returned {} objects, expected {count}", converted.len()).into());
    }
    Ok(converted)
}
