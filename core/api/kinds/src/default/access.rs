//! Defaults of role bindings: API groups.

use crate::json::{child_mut, fill_empty, items_mut};
use quorate_resources::Object;

/// The group of roles, users and groups.
const GROUP: &str = "rbac.authorization.k8s.io";

/// Users and groups belong to the group of roles, service accounts to the core group.
pub(crate) fn binding(object: &mut Object) {
    if let Some(role) = child_mut(&mut object.body, "roleRef") {
        fill_empty(role, "apiGroup", GROUP);
    }
    for subject in items_mut(&mut object.body, "subjects") {
        if matches!(subject.get("kind").and_then(|kind| kind.as_str()), Some("User" | "Group")) {
            fill_empty(subject, "apiGroup", GROUP);
        }
    }
}
