//! Defaults of role bindings and service accounts.

use crate::json::{child_or_new, fill_empty, items_mut};
use quorate_resources::Object;

/// The group of roles, users and groups.
const GROUP: &str = "rbac.authorization.k8s.io";

/// Users and groups belong to the group of roles, service accounts to the core group.
pub(crate) fn binding(object: &mut Object) {
    if let Some(role) = child_or_new(&mut object.body, "roleRef") {
        fill_empty(role, "apiGroup", GROUP);
    }
    for subject in items_mut(&mut object.body, "subjects") {
        if matches!(subject.get("kind").and_then(|kind| kind.as_str()), Some("User" | "Group")) {
            fill_empty(subject, "apiGroup", GROUP);
        }
    }
}

/// Of a reference to a secret, only the name is kept.
pub(crate) fn service_account(object: &mut Object) {
    items_mut(&mut object.body, "secrets").for_each(|secret| secret.retain(|key, _| key == "name"));
}
