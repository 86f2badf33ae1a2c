//! Defaults of CustomResourceDefinitions: names and status.

use crate::json::{child_or_new, fill, fill_empty};
use quorate_resources::Object;
use serde_json::{Value, json};

/// Definitions are accepted as soon as they are stored, unless admission finds a conflict of names.
pub(crate) fn definition(object: &mut Object) {
    let stored = object.pointer("/spec/versions").and_then(Value::as_array);
    let stored: Vec<Value> = stored
        .into_iter()
        .flatten()
        .filter(|version| version.get("storage") == Some(&Value::Bool(true)))
        .map(|version| version.get("name").cloned().unwrap_or_else(|| json!("")))
        .take(1)
        .collect();
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    if let Some(names) = child_or_new(spec, "names") {
        let kind = names.get("kind").and_then(Value::as_str).unwrap_or_default().to_owned();
        fill_empty(names, "singular", kind.to_lowercase());
        if !kind.is_empty() {
            fill_empty(names, "listKind", format!("{kind}List"));
        }
    }
    let names = spec.get("names").cloned().unwrap_or(Value::Null);
    fill(spec, "conversion", json!({ "strategy": "None" }));
    let conversion = spec.get_mut("conversion");
    let service = conversion.and_then(|it| it.pointer_mut("/webhook/clientConfig/service"));
    if let Some(service) = service.and_then(Value::as_object_mut) {
        fill(service, "port", 443);
    }
    let since = object.metadata.creation_timestamp.clone();
    let condition = |kind: &str, reason: &str, message: &str| {
        json!({
            "type": kind, "status": "True", "reason": reason, "message": message,
            "lastTransitionTime": since,
        })
    };
    let conditions = [
        condition("NamesAccepted", "NoConflicts", "no conflicts found"),
        condition("Established", "InitialNamesAccepted", "the initial names have been accepted"),
    ];
    if let Some(status) = child_or_new(&mut object.body, "status") {
        fill(status, "conditions", json!(conditions));
        let mut has_conflict = false;
        if let Some(Value::Array(conditions)) = status.get_mut("conditions") {
            has_conflict = conditions
                .iter()
                .any(|it| it["type"] == "NamesAccepted" && it["status"] == "False");
            if conditions.iter().all(|it| it["type"] != "Terminating") {
                conditions.extend(object.metadata.deletion_timestamp.as_deref().map(terminating));
            }
        }
        if !has_conflict {
            status.insert("acceptedNames".to_owned(), names);
        }
        let versions = status.entry("storedVersions").or_insert_with(|| json!([]));
        if let Some(versions) = versions.as_array_mut() {
            // Versions that were stored before may still have objects.
            versions.extend(
                stored.into_iter().filter(|one| !versions.contains(one)).collect::<Vec<_>>(),
            );
        }
    }
}

fn terminating(since: &str) -> Value {
    json!({
        "type": "Terminating", "status": "True", "reason": "InstanceDeletionInProgress",
        "message": "CustomResource deletion is in progress", "lastTransitionTime": since,
    })
}
