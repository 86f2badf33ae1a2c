//! Defaults of webhooks and admission policies.

use crate::json::{Fields, child_mut, child_or_new, fill, items_mut};
use quorate_resources::Object;
use serde_json::{Value, json};

/// The default port of webhooks that are reached through a Service.
const PORT: i64 = 443;
/// The default timeout of a webhook, in seconds.
const SECONDS: i64 = 10;

pub(crate) fn validating_webhooks(object: &mut Object) {
    items_mut(&mut object.body, "webhooks").for_each(webhook);
}

pub(crate) fn mutating_webhooks(object: &mut Object) {
    for hook in items_mut(&mut object.body, "webhooks") {
        webhook(hook);
        fill(hook, "reinvocationPolicy", "Never");
    }
}

fn webhook(hook: &mut Fields) {
    fill(hook, "failurePolicy", "Fail");
    fill(hook, "timeoutSeconds", SECONDS);
    selection(hook);
    items_mut(hook, "rules").for_each(|rule| fill(rule, "scope", "*"));
    let service = child_mut(hook, "clientConfig").and_then(|config| child_mut(config, "service"));
    if let Some(service) = service {
        fill(service, "port", PORT);
    }
}

fn selection(fields: &mut Fields) {
    fill(fields, "matchPolicy", "Equivalent");
    fill(fields, "namespaceSelector", json!({}));
    fill(fields, "objectSelector", json!({}));
}

pub(crate) fn admission_policy(object: &mut Object) {
    super::unreported(object);
    mutating_policy(object);
}

/// A validating policy has the same defaults, and a status.
pub(crate) fn mutating_policy(object: &mut Object) {
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    fill(spec, "failurePolicy", "Fail");
    if let Some(constraints) = child_mut(spec, "matchConstraints") {
        resources(constraints);
    }
}

pub(crate) fn admission_policy_binding(object: &mut Object) {
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    if let Some(matched) = child_mut(spec, "matchResources") {
        resources(matched);
    }
}

fn resources(fields: &mut Fields) {
    selection(fields);
    for list in ["resourceRules", "excludeResourceRules"] {
        items_mut(fields, list).for_each(|rule| fill(rule, "scope", "*"));
    }
}

/// Marks a local API as available. The aggregator reports on those with a Service.
pub(crate) fn api_service(object: &mut Object) {
    let is_local = !object.pointer("/spec/service").is_some_and(Value::is_object);
    if let Some(service) =
        child_mut(&mut object.body, "spec").and_then(|it| child_mut(it, "service"))
    {
        fill(service, "port", PORT);
    }
    let since = object.metadata.creation_timestamp.clone();
    let condition = json!({ "type": "Available", "status": "True", "reason": "Local",
        "message": "Local APIServices are always available", "lastTransitionTime": since });
    if let Some(status) = child_or_new(&mut object.body, "status").filter(|_| is_local) {
        fill(status, "conditions", json!([condition]));
    }
}
