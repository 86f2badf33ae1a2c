//! What the tests of several parts share.

use serde_json::{Value, json};

/// The object `shop/web` of a built-in kind.
pub(crate) fn manifest(kind: &str, spec: Value) -> Value {
    let version = crate::registry().kinds().find(|info| info.kind == kind).unwrap().api_version();
    let metadata = json!({ "name": "web", "namespace": "shop" });
    json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec })
}
