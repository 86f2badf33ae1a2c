//! The data source of a PersistentVolumeClaim in an update.

use quorate_resources::Object;
use serde_json::Value;

/// Restores `dataSourceRef` from `dataSource` for clients that know only the latter. The defaults would otherwise
/// drop a source that is neither a claim nor a snapshot, as they do for a claim that has none yet.
pub(super) fn keep_source(object: &mut Object, live: &Object) {
    let is_claim = live.api_version == "v1" && live.kind == "PersistentVolumeClaim";
    if is_claim
        && live.pointer("/spec/dataSource").is_some()
        && let Some(spec) = object.body.get_mut("spec").and_then(Value::as_object_mut)
        && let Some(source) = spec.get("dataSource").cloned()
    {
        spec.entry("dataSourceRef").or_insert(source);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_claim_that_has_a_source_gets_its_reference_back() {
        let claim = |spec: Value| {
            let claim = json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "metadata": { "name": "a" }, "spec": spec });
            Object::from_value(claim).unwrap()
        };
        let source = json!({ "apiGroup": "example.com", "kind": "Backup", "name": "b" });
        let sent = claim(json!({ "dataSource": source }));
        let whole = claim(json!({ "dataSource": source, "dataSourceRef": source }));
        for (live, expected) in [(&whole, &whole), (&claim(json!({})), &sent)] {
            let mut object = sent.clone();
            keep_source(&mut object, live);
            assert_eq!(&object, expected);
        }
    }
}
