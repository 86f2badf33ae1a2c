//! Whether two pod specs or templates mean the same, as Kubernetes' semantic equality has it.
//!
//! Invariant: neither the spelling of a value nor a default that a later version has added is a
//! difference. Pods are replaced when their template differs, and an upgrade must not replace them.

use crate::amounts::{containers, quantity};
use crate::default::pod_spec;
use crate::json::{child_or_new, is_empty};
use quorate_resources::Object;
use quorate_types::Quantity;
use serde_json::Value;

/// Flags and numbers for which `false` and `0` mean that they are not set. For all others, such as
/// `runAsUser`, they are values.
const ZERO_IS_UNSET: &[&str] = &[
    "chapAuthDiscovery",
    "chapAuthSession",
    "hostIPC",
    "hostNetwork",
    "hostPID",
    "hostPort",
    "initialDelaySeconds",
    "lun",
    "partition",
    "readOnly",
    "seconds",
    "sslEnabled",
    "stdin",
    "stdinOnce",
    "tty",
];
/// Maps with keys chosen by users, whose values are texts.
const TEXTS: &[&str] =
    &["annotations", "labels", "matchLabels", "nodeSelector", "options", "volumeAttributes"];
/// Maps whose values are quantities.
const AMOUNTS: &[&str] = &["limits", "overhead", "requests"];
/// Structures that always exist. Others mean something even if they are empty: `labelSelector: {}`.
const ALWAYS_PRESENT: &[&str] = &["metadata", "preference", "resources", "spec", "status"];

/// Whether two pod templates describe the same pods. Defaults that only one of them has, empty
/// fields and the spelling of quantities make no difference.
///
/// ```
/// use serde_json::json;
/// let template = |cpu| json!({ "spec": { "containers": [{ "resources": { "limits": { "cpu": cpu } } }] } });
/// assert!(quorate_kinds::same_template(&template("0.5"), &template("500m")));
/// assert!(!quorate_kinds::same_template(&template("0.5"), &template("5")));
/// ```
#[must_use]
pub fn same_template(one: &Value, other: &Value) -> bool {
    let completed = |template: &Value| {
        let mut template = template.clone();
        if let Some(spec) = template.as_object_mut().and_then(|it| child_or_new(it, "spec")) {
            pod_spec(spec);
        }
        template
    };
    one == other || equivalent(&completed(one), &completed(other))
}

/// Whether the containers that two versions of a pod share have the same resources and resize
/// policies. The first one need not have its defaults.
#[must_use]
pub fn same_resources(pod: &Object, present: &Object) -> bool {
    let agree = |pod: &Object| {
        let specs = [pod, present].map(|pod| pod.body.get("spec").and_then(Value::as_object));
        let [Some(new), Some(old)] = specs else { return true };
        containers(new).zip(containers(old)).all(|((_, new), (_, old))| {
            ["resources", "resizePolicy"].iter().all(|name| fields(name, &new[name], &old[name]))
        })
    };
    agree(pod) || {
        let mut pod = pod.clone();
        crate::default::pod(&mut pod);
        agree(&pod)
    }
}

/// Whether two versions of a pod have the same `spec.resources`. The first one need not have its defaults.
#[must_use]
pub fn same_pod_level_resources(pod: &Object, present: &Object) -> bool {
    let agree = |pod: &Object| {
        let specs = [pod, present].map(|pod| pod.body.get("spec"));
        let [Some(new), Some(old)] = specs else { return true };
        fields("resources", &new["resources"], &old["resources"])
    };
    agree(pod) || {
        let mut pod = pod.clone();
        crate::default::pod(&mut pod);
        agree(&pod)
    }
}

/// Whether two values mean the same. Both have their defaults.
pub(crate) fn equivalent(one: &Value, other: &Value) -> bool {
    fields("", one, other)
}

/// The same for two values of the field with this name.
pub(crate) fn fields(name: &str, one: &Value, other: &Value) -> bool {
    let for_all = |agree: &dyn Fn(&str, &Value, &Value) -> bool| {
        let keys = one.as_object().into_iter().flatten().map(|(key, _)| key);
        let more = other.as_object().into_iter().flatten().map(|(key, _)| key);
        let mut keys = keys.chain(more.filter(|key| one.get(key).is_none()));
        keys.all(|key| agree(key, &one[key], &other[key]))
    };
    match (one, other) {
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(a, b)| equivalent(a, b))
        }
        (Value::Object(_), Value::Object(_) | Value::Null) | (Value::Null, Value::Object(_)) => {
            if TEXTS.contains(&name) {
                for_all(&|_, one, other| one == other)
            } else if AMOUNTS.contains(&name) {
                for_all(&|_, one, other| one == other || quantity(one) == quantity(other))
            } else {
                (one.is_object() == other.is_object() || ALWAYS_PRESENT.contains(&name))
                    && for_all(&fields)
            }
        }
        _ if one == other => true,
        _ if matches!(name, "divisor" | "sizeLimit") => {
            let [one, other] = [one, other].map(|it| quantity(it).unwrap_or(Quantity::ZERO));
            one == other
        }
        (Value::Null, given) | (given, Value::Null) => match given {
            Value::Bool(_) | Value::Number(_) => is_empty(given) && ZERO_IS_UNSET.contains(&name),
            // An empty name asks for no class, a missing one for the default.
            _ => is_empty(given) && name != "storageClassName",
        },
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn templates_differ_in_meaning_not_in_spelling() {
        let container = |fields: Value| json!({ "containers": [fields] });
        let divisor =
            |it: Value| container(json!({ "env": [{ "valueFrom": { "resourceFieldRef": it } }] }));
        let cpu = |it: Value| container(json!({ "resources": { "limits": { "cpu": it } } }));
        let spread = |it: Value| json!({ "topologySpreadConstraints": [it] });
        for (one, other, same) in [
            (json!({ "serviceAccountName": "a" }), json!({ "serviceAccount": "a" }), true),
            (json!({ "hostNetwork": false, "hostname": "", "volumes": [] }), json!({}), true),
            (json!({ "nodeSelector": {}, "dnsPolicy": "ClusterFirst" }), json!({}), true),
            (cpu(json!(0.5)), cpu(json!("500m")), true),
            (divisor(json!({ "divisor": "0" })), divisor(json!({})), true),
            (container(json!({ "resources": { "limits": {} } })), container(json!({})), true),
            (cpu(json!("0")), container(json!({})), false),
            (json!({ "automountServiceAccountToken": false }), json!({}), false),
            (json!({ "securityContext": { "runAsUser": 0 } }), json!({}), false),
            (json!({ "nodeSelector": { "a": "" } }), json!({}), false),
            (spread(json!({ "labelSelector": {} })), spread(json!({})), false),
            (container(json!({ "args": [""] })), container(json!({})), false),
        ] {
            let (one, other) = (json!({ "spec": one }), json!({ "metadata": {}, "spec": other }));
            assert_eq!(same_template(&one, &other), same, "{one} {other}");
            assert_eq!(same_template(&other, &one), same, "{other} {one}");
        }
    }
}
