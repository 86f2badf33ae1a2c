//! `events.k8s.io/v1` has the same events as the core group, with other field names.

use serde_json::{Value, json};

/// The field names in the core group and in `events.k8s.io`.
const NAMES: &[(&str, &str)] = &[
    ("involvedObject", "regarding"),
    ("message", "note"),
    ("reportingComponent", "reportingController"),
    ("source", "deprecatedSource"),
    ("firstTimestamp", "deprecatedFirstTimestamp"),
    ("lastTimestamp", "deprecatedLastTimestamp"),
    ("count", "deprecatedCount"),
];

fn rename(event: &mut Value, names: impl Iterator<Item = (&'static str, &'static str)>) {
    let Some(fields) = event.as_object_mut() else { return };
    for (from, to) in names {
        if let Some(value) = fields.remove(from) {
            fields.insert(to.to_owned(), value);
        }
    }
}

pub(super) fn to_stored(event: &mut Value) {
    rename(event, NAMES.iter().map(|(core, other)| (*other, *core)));
    // The core group requires this object, even if it is empty.
    if event.get("involvedObject").is_none() {
        event["involvedObject"] = json!({});
    }
}

/// Converts the path of a field in a selector.
pub(super) fn to_stored_path(path: &mut String) {
    let first = path.split('.').next().unwrap_or_default();
    if let Some((core, other)) = NAMES.iter().find(|(_, other)| *other == first) {
        path.replace_range(..other.len(), core);
    }
}

pub(super) fn to_served(event: &mut Value) {
    rename(event, NAMES.iter().copied());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_change_and_change_back() {
        let core = json!({ "involvedObject": { "kind": "Pod" }, "message": "up", "count": 2 });
        let mut event = core.clone();
        to_served(&mut event);
        assert_eq!(event["regarding"]["kind"], "Pod");
        assert_eq!((&event["note"], &event["deprecatedCount"]), (&json!("up"), &json!(2)));
        to_stored(&mut event);
        assert_eq!(event, core);
    }
}
