//! Which taints of a node a pod tolerates.

use crate::{Taint, Toleration};

/// Whether a toleration covers a taint. As in Kubernetes, an empty effect matches all effects, and an empty key with
/// `Exists` matches all taints.
#[must_use]
pub fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    fn given(text: &Option<String>) -> &str {
        text.as_deref().unwrap_or_default()
    }
    let (effect, key) = (given(&toleration.effect), given(&toleration.key));
    if (!effect.is_empty() && effect != taint.effect) || (!key.is_empty() && key != taint.key) {
        return false;
    }
    match given(&toleration.operator) {
        "Exists" => true,
        "" | "Equal" => !key.is_empty() && given(&toleration.value) == given(&taint.value),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn tolerations_match_taints_exactly_or_by_wildcard() {
        let taint = json!({ "key": "gpu", "value": "yes", "effect": "NoSchedule" });
        let taint = serde_json::from_value(taint).unwrap();
        for (toleration, covers) in [
            (json!({ "key": "gpu", "value": "yes" }), true),
            (json!({ "key": "gpu", "operator": "Equal", "value": "no" }), false),
            (json!({ "key": "gpu", "operator": "Exists", "effect": "NoSchedule" }), true),
            (json!({ "key": "gpu", "operator": "Exists", "effect": "NoExecute" }), false),
            (json!({ "key": "fpga", "operator": "Exists" }), false),
            (json!({ "operator": "Exists" }), true),
            (json!({ "value": "yes" }), false),
            (json!({ "key": "gpu", "operator": "Near", "value": "yes" }), false),
        ] {
            let found = serde_json::from_value(toleration.clone()).unwrap();
            assert_eq!(tolerates(&found, &taint), covers, "{toleration}");
        }
    }
}
