//! JSON merge patch, RFC 7396.

use serde_json::Value;

/// Sets what the patch sets and removes what it sets to null; lists are replaced.
pub fn merge_patch(document: &mut Value, patch: &Value) {
    json_patch::merge(document, patch);
}
