//! The most frequent updates of a pod: of its metadata, and its binding. No default of an existing pod depends on either,
//! so the rest, which was checked when it was stored, needs no second look.

use crate::{KindInfo, Object};
use serde_json::Value;

/// Whether this is such an update, and well-formed.
pub(super) fn is_complete(info: &KindInfo, object: &mut Object, old: &Object) -> bool {
    if info.kind != "Pod" || info.message(object).is_none() || !keeps_body(object, old) {
        return false;
    }
    let body = std::mem::take(&mut object.body);
    let is_fine = (info.check)(object).is_ok();
    object.body = body;
    is_fine
}

/// Whether the body of a pod is the same, except that it may have got a node.
pub(super) fn keeps_body(new: &Object, old: &Object) -> bool {
    new.body.len() == old.body.len()
        && new.body.iter().all(|(name, new)| {
            old.body
                .get(name)
                .is_some_and(|old| new == old || name == "spec" && adds_node(new, old))
        })
}

fn adds_node(new: &Value, old: &Value) -> bool {
    let (Value::Object(new), Value::Object(old)) = (new, old) else { return false };
    new.len() == old.len() + 1
        && new.get("nodeName").and_then(Value::as_str).is_some_and(|name| !name.is_empty())
        && old.iter().all(|(name, value)| name != "nodeName" && new.get(name) == Some(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::object;
    use serde_json::json;

    #[test]
    fn only_the_name_of_a_node_may_be_added() {
        let pod = |spec: &Value| object("v1", "Pod", json!({ "spec": spec }));
        for (old, new, is_kept) in [
            (json!({ "a": 1 }), json!({ "a": 1 }), true),
            (json!({ "a": 1 }), json!({ "a": 1, "nodeName": "n" }), true),
            (json!({ "a": 1 }), json!({ "a": 2, "nodeName": "n" }), false),
            (json!({ "a": 1 }), json!({ "nodeName": "n" }), false),
            (json!({}), json!({ "nodeName": "" }), false),
            (json!({}), json!({ "nodeName": 1 }), false),
            (json!({ "nodeName": "n" }), json!({ "nodeName": "m" }), false),
            (json!({ "nodeName": "n" }), json!({ "a": 1, "nodeName": "n" }), false),
        ] {
            assert_eq!(keeps_body(&pod(&new), &pod(&old)), is_kept, "{old} to {new}");
        }
    }
}
