//! The outline of an object: what the selectors and the columns of its kind read. For a release of Helm, that is a few
//! hundred bytes of a megabyte.

use super::column_paths;
use crate::protocol::json_cursor::Cursor;
use quorate_resources::Excerpt::{self, Fields, Nothing, Whole};
use quorate_resources::{Error, KindInfo, Metadata, Object, decode_unmanaged};
use quorate_store::KeyValue;
use serde::de::DeserializeSeed;
use serde_json::{Map, Value};

/// Pods are more numerous than all other objects, so a table of them should not read each whole.
const POD: Excerpt = {
    const CONTAINER: Excerpt = Fields(&[("name", Whole), ("restartPolicy", Whole)]);
    const SPEC: Excerpt = Fields(&[
        ("containers", CONTAINER),
        ("hostNetwork", Whole),
        ("initContainers", CONTAINER),
        ("nodeName", Whole),
        ("readinessGates", Whole),
        ("restartPolicy", Whole),
        ("schedulerName", Whole),
        ("serviceAccountName", Whole),
    ]);
    const ENDED: Excerpt =
        Fields(&[("exitCode", Whole), ("finishedAt", Whole), ("reason", Whole), ("signal", Whole)]);
    const STATE: Excerpt = Fields(&[
        ("running", Fields(&[])),
        ("terminated", ENDED),
        ("waiting", Fields(&[("reason", Whole)])),
    ]);
    const CONTAINER_STATUS: Excerpt = Fields(&[
        ("lastState", STATE),
        ("name", Whole),
        ("ready", Whole),
        ("restartCount", Whole),
        ("started", Whole),
        ("state", STATE),
    ]);
    const STATUS: Excerpt = Fields(&[
        ("conditions", Fields(&[("reason", Whole), ("status", Whole), ("type", Whole)])),
        ("containerStatuses", CONTAINER_STATUS),
        ("initContainerStatuses", CONTAINER_STATUS),
        ("nominatedNodeName", Whole),
        ("phase", Whole),
        ("podIP", Whole),
        ("reason", Whole),
    ]);
    Fields(&[("spec", SPEC), ("status", STATUS)])
};

/// Whether reading an object of the kind never changes it.
pub(super) fn is_fixed(info: &KindInfo) -> bool {
    info.is_built_in() && info.custom.is_none()
}

/// Decodes at least the outline of an object.
pub(super) fn decode(info: &KindInfo, kv: &KeyValue) -> Result<Object, Error> {
    match info.kind.as_str() {
        _ if !is_fixed(info) => info.decode_stored(kv),
        "Pod" => decode_unmanaged(kv, POD),
        "CustomResourceDefinition" => decode_unmanaged(kv, Nothing),
        _ => decode_unmanaged(kv, Whole),
    }
}

/// Like [`decode`], for bytes that have been decoded before. The values in a Secret or `ConfigMap`, and the fields
/// of a custom object that no column reads, are then passed over without a check.
pub(super) fn decode_valid(info: &KindInfo, kv: &KeyValue) -> Result<Object, Error> {
    let is_text = is_fixed(info) && matches!(info.kind.as_str(), "ConfigMap" | "Secret");
    if is_text && let Some(object) = without_values(&kv.value) {
        return Ok(object);
    }
    decode(info, column_paths::trimmed(info, kv).as_ref().unwrap_or(kv))
}

fn without_values(json: &[u8]) -> Option<Object> {
    let mut fields = Map::new();
    Cursor(json).members(|name, json| {
        let value = if matches!(name, b"data" | b"binaryData") && json.peek()? == b'{' {
            let mut keys = Map::new();
            json.members(|key, json| {
                keys.insert(str::from_utf8(key).ok()?.to_owned(), Value::Null);
                json.raw().map(drop)
            })?;
            Value::Object(keys)
        } else {
            serde_json::from_slice(json.raw()?).ok()?
        };
        fields.insert(str::from_utf8(name).ok()?.to_owned(), value);
        Some(())
    })?;
    Object::from_value(Value::Object(fields)).ok()
}

/// The outline of an object, for the kinds of which it is known and may be much smaller.
pub(super) fn of(info: &KindInfo, object: &Object) -> Option<Object> {
    let body = match info.kind.as_str() {
        _ if !is_fixed(info) => defined(info, object)?,
        "ConfigMap" | "Secret" => {
            object.body.iter().map(|(name, value)| (name.clone(), keys_of(value))).collect()
        }
        "CustomResourceDefinition" => Map::new(),
        "Pod" => match POD.deserialize(&object.body).ok()? {
            Value::Object(body) => body,
            _ => return None,
        },
        _ => return None,
    };
    let metadata = Metadata {
        name: object.metadata.name.clone(),
        namespace: object.metadata.namespace.clone(),
        creation_timestamp: object.metadata.creation_timestamp.clone(),
        deletion_timestamp: object.metadata.deletion_timestamp.clone(),
        labels: object.metadata.labels.clone(),
        ..Metadata::default()
    };
    Some(Object {
        api_version: object.api_version.clone(),
        kind: object.kind.clone(),
        metadata,
        body,
    })
}

/// A map without its values. Anything else stays as it is.
fn keys_of(value: &Value) -> Value {
    match value {
        Value::Object(entries) => entries.keys().map(|key| (key.clone(), Value::Null)).collect(),
        other => other.clone(),
    }
}

/// The fields to which the paths in a CustomResourceDefinition lead.
fn defined(info: &KindInfo, object: &Object) -> Option<Map<String, Value>> {
    let mut body = Map::new();
    for names in column_paths::paths(info)? {
        match names[..] {
            ["metadata", "name" | "namespace" | "creationTimestamp" | "labels", ..] => {}
            ["metadata", ..] => return None,
            _ => copy(&names, &object.body, &mut body),
        }
    }
    Some(body)
}

/// Copies the value at a path, or the first value on it that is no object.
fn copy(path: &[&str], from: &Map<String, Value>, to: &mut Map<String, Value>) {
    let Some((name, rest)) = path.split_first() else { return };
    match from.get(*name) {
        Some(Value::Object(from)) if !rest.is_empty() => {
            if let Value::Object(to) = to.entry(*name).or_insert_with(|| Map::new().into()) {
                copy(rest, from, to);
            }
        }
        Some(value) => _ = to.insert((*name).to_owned(), value.clone()),
        None => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handlers::verbs::table::cells;
    use crate::protocol::request::Attributes;
    use quorate_resources::custom::define;
    use serde_json::json;

    /// Checks that cells and attributes are those of the whole object, and that the text `bulk` is left out.
    fn check(info: &KindInfo, mut object: Value) {
        object["apiVersion"] = json!(info.api_version());
        object["kind"] = json!(info.kind);
        let metadata = &mut object["metadata"];
        metadata["name"] = json!("a");
        metadata["namespace"] = json!("b");
        metadata["labels"] = json!({ "c": "d" });
        metadata["creationTimestamp"] = json!("1970-01-01T00:00:00Z");
        let kv = KeyValue { value: object.to_string().into(), ..KeyValue::default() };
        let whole = info.decode_stored(&kv).unwrap();
        for decoded in [decode(info, &kv).unwrap(), decode_valid(info, &kv).unwrap()] {
            let outline = of(info, &decoded).unwrap_or(decoded);
            assert_eq!(cells(info, &outline, 9), cells(info, &whole, 9));
            assert_eq!(Attributes::of(info, &outline), Attributes::of(info, &whole));
            assert!(!json!(outline).to_string().contains("bulk"), "{outline:?}");
        }
    }

    #[test]
    fn outlines_of_built_in_kinds_have_what_columns_and_selectors_read() {
        let registry = quorate_kinds::registry();
        let info = |name| registry.by_name(name).unwrap();
        check(info("secrets"), json!({ "type": "x", "data": { "a": "bulk", "b": "" } }));
        check(info("configmaps"), json!({ "data": { "a": "bulk" }, "binaryData": { "b": "" } }));
        check(info("customresourcedefinitions"), json!({ "spec": { "group": "bulk" } }));
        let mut pod = json!({
            "spec": { "containers": [{ "name": "a", "image": "bulk" }],
                "initContainers": [{ "name": "b", "restartPolicy": "Always" }],
                "readinessGates": [{ "conditionType": "c" }] },
            "status": { "initContainerStatuses": [{ "name": "b", "ready": true, "started": true }] },
        });
        for path in info("pods").selectable {
            let (part, name) = path.split_once('.').unwrap();
            pod[part][name] = json!("x");
        }
        check(info("pods"), pod);
    }

    #[test]
    fn the_outline_of_a_pod_has_what_its_columns_read_in_any_state() {
        let registry = quorate_kinds::registry();
        let info = registry.by_name("pods").unwrap();
        let states = [
            json!({ "running": { "startedAt": "bulk" } }),
            json!({ "waiting": { "reason": "CrashLoopBackOff", "message": "bulk" } }),
            json!({ "terminated": { "exitCode": 0, "reason": "Completed", "message": "bulk" } }),
            json!({ "terminated": { "exitCode": 3 } }),
            json!({ "terminated": { "exitCode": 137, "signal": 9 } }),
        ];
        let status = |name: &str, state: &Value| {
            json!({ "name": name, "image": "bulk", "ready": true, "started": true,
                "restartCount": 2, "state": state,
                "lastState": { "terminated": { "finishedAt": "1970-01-01T00:00:05Z" } } })
        };
        let mut statuses = vec![
            json!({ "phase": "Failed", "reason": "NodeLost", "message": "bulk" }),
            json!({ "conditions": [{ "type": "PodScheduled", "reason": "SchedulingGated" }] }),
        ];
        for first in &states {
            for second in &states {
                let both = [status("a", first), status("b", second)];
                let ready = json!({ "type": "Ready", "status": "True", "message": "bulk" });
                statuses.push(json!({ "containerStatuses": both, "conditions": [ready] }));
                statuses.push(json!({ "initContainerStatuses": both }));
            }
        }
        let containers = json!([{ "name": "a", "restartPolicy": "Always" }, { "name": "b" }]);
        let spec = json!({ "containers": containers, "initContainers": containers,
            "readinessGates": [{ "conditionType": "Ready" }] });
        for status in statuses {
            for metadata in [json!({}), json!({ "deletionTimestamp": "1970-01-01T00:00:07Z" })] {
                check(info, json!({ "metadata": metadata, "spec": spec, "status": status }));
            }
        }
    }

    #[test]
    fn the_outline_of_a_custom_object_follows_the_paths_of_its_definition() {
        let paths =
            [".spec.size", r#".status.conditions[?(@.type=="Ready")].status"#, r".spec.tags.a\.b"];
        let columns = paths.map(|path| json!({ "name": path, "type": "string", "jsonPath": path }));
        let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
        let definition = json!({ "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition", "metadata": { "name": "sites.example.com" },
            "spec": { "group": "example.com", "scope": "Namespaced",
                "names": { "plural": "sites", "kind": "Site" },
                "versions": [{ "name": "v1", "served": true, "storage": true,
                    "schema": { "openAPIV3Schema": schema }, "additionalPrinterColumns": columns,
                    "selectableFields": [{ "jsonPath": ".spec.zone" }] }] } });
        let info = define(&Object::from_value(definition).unwrap()).unwrap();
        let spec = json!({ "size": "3", "zone": "z", "tags": { "a.b": "c" }, "page": "bulk" });
        let status =
            json!({ "conditions": [{ "type": "Ready", "status": "True" }], "log": "bulk" });
        check(&info, json!({ "spec": spec, "status": status }));
    }
}
