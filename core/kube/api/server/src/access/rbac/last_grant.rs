//! The role that has allowed a user's latest request. It usually allows the next one too, and no binding is searched.
//!
//! Invariant: it counts only for the same namespace and the very same [`Policy`], which any change of a role or binding
//! replaces.

use super::policy::{Policy, namespace_of};
use crate::access::rule_index::RuleIndex;
use crate::access::{Action, User};
use quorate_seams::sync::Mutex;
use std::sync::{Arc, Weak};

#[derive(Debug, Default)]
pub(crate) struct LastGrant(Mutex<Grant>);

/// Weak, so that an idle connection keeps no former policy.
#[derive(Debug, Default)]
struct Grant {
    policy: Weak<Policy>,
    namespace: String,
    rules: Weak<RuleIndex>,
}

impl LastGrant {
    /// Like [`Policy::allows`]. The user must be the same in each call.
    pub(super) fn allows(&self, policy: &Arc<Policy>, user: &User, action: &Action) -> bool {
        let (mut last, namespace) = (self.0.lock(), namespace_of(action));
        if last.policy.as_ptr() == Arc::as_ptr(policy)
            && last.namespace == namespace
            && last.rules.upgrade().is_some_and(|rules| rules.allows(action))
        {
            return true;
        }
        let Some(rules) = policy.granting(user, action) else { return false };
        (last.policy, last.rules) = (Arc::downgrade(policy), Arc::downgrade(rules));
        namespace.clone_into(&mut last.namespace);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_resources::Object;
    use serde_json::json;

    #[test]
    fn a_grant_holds_only_for_its_rules_its_namespace_and_its_policy() {
        let [role, binding] = [
            json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole",
                "metadata": { "name": "reader" },
                "rules": [{ "verbs": ["get"], "apiGroups": [""], "resources": ["pods"] }] }),
            json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
                "metadata": { "name": "readers", "namespace": "shop" },
                "roleRef": { "kind": "ClusterRole", "name": "reader" },
                "subjects": [{ "kind": "User", "name": "alice" }] }),
        ]
        .map(|it| Object::from_value(it).unwrap());
        let [bound, unbound] = [Policy::new([&role, &binding]), Policy::new([&role])].map(Arc::new);
        let last = LastGrant::default();
        let allows = |policy, verb, namespace| {
            let action = Action::resource(verb, "", "pods").in_namespace(namespace);
            last.allows(policy, &User::new("alice"), &action)
        };
        for (policy, verb, namespace) in [
            (&bound, "delete", "shop"),
            (&bound, "get", "bank"),
            (&bound, "get", ""),
            (&unbound, "get", "shop"),
        ] {
            assert!(allows(&bound, "get", "shop"));
            assert!(!allows(policy, verb, namespace), "{verb} in {namespace:?}");
        }
    }
}
