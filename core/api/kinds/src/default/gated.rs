//! Fields whose feature gate is off in Kubernetes 1.34, which drops them before it validates.
//!
//! Those that have an effect here are dropped only if they are invalid. So the same objects are
//! accepted as in Kubernetes, and these features can be used.

use super::pod::CONTAINERS;
use crate::json::{Fields, child_mut, items_mut};
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) fn drop_from_pod(spec: &mut Fields) {
    spec.remove("hostnameOverride");
    let images = drop_image_volumes(spec);
    for projected in items_mut(spec, "volumes").filter_map(|it| child_mut(it, "projected")) {
        for source in items_mut(projected, "sources") {
            source.remove("clusterTrustBundle");
            source.remove("podCertificate");
        }
    }
    for list in CONTAINERS {
        for container in items_mut(spec, list) {
            if let Some(Value::Array(mounts)) = container.get_mut("volumeMounts") {
                mounts.retain(|it| it["name"].as_str().is_none_or(|name| !images.contains(name)));
            }
            for from in items_mut(container, "env").filter_map(|it| child_mut(it, "valueFrom")) {
                from.remove("fileKeyRef");
            }
            restart_rules(container, *list != "ephemeralContainers");
            stop_signal(container);
        }
    }
}

/// Removes the volumes that are images, and returns their names.
fn drop_image_volumes(spec: &mut Fields) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    if let Some(Value::Array(volumes)) = spec.get_mut("volumes") {
        let images = volumes.extract_if(.., |volume| !volume["image"].is_null());
        names.extend(images.map(|volume| volume["name"].as_str().unwrap_or_default().to_owned()));
    }
    names
}

fn restart_rules(container: &mut Fields, may_restart: bool) {
    let policy = container.get("restartPolicy").and_then(Value::as_str);
    let has_policy = may_restart && matches!(policy, Some("Always" | "OnFailure" | "Never"));
    let is_rule = |rule: &Value| {
        rule["action"] == "Restart"
            && matches!(rule["exitCodes"]["operator"].as_str(), Some("In" | "NotIn"))
    };
    let rules = container.get("restartPolicyRules").and_then(Value::as_array);
    if !has_policy || rules.is_some_and(|rules| !rules.iter().all(is_rule)) {
        container.remove("restartPolicyRules");
    }
    if !has_policy {
        container.remove("restartPolicy");
    }
}

fn stop_signal(container: &mut Fields) {
    let Some(lifecycle) = child_mut(container, "lifecycle") else { return };
    let signal = lifecycle.get("stopSignal").and_then(Value::as_str);
    if signal.is_some_and(|signal| !signal.starts_with("SIG")) {
        lifecycle.remove("stopSignal");
        if lifecycle.is_empty() {
            container.remove("lifecycle");
        }
    }
}

/// For the rolling update of a stateful set.
pub(super) fn drop_from_rolling_update(rolling: &mut Fields) {
    let Some(most) = rolling.get("maxUnavailable") else { return };
    let percent = most.as_str().and_then(|text| text.strip_suffix('%')?.parse::<u8>().ok());
    if most.as_i64() < Some(1) && !matches!(percent, Some(1..=100)) {
        rolling.remove("maxUnavailable");
    }
}
