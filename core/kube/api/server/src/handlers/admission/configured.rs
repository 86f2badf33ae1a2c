//! The configured webhooks and policies. Each is compiled once for each change of its own object.
//!
//! Invariant: none is skipped. One that cannot be read fails for the changes that it may select, and its `failurePolicy` decides.

use super::GROUP;
use super::hook::Hook;
use super::mutating::MutatingPolicy;
use super::policy::Binding;
use super::validating::ValidatingPolicy;
use quorate_kinds::MutatingWebhookConfiguration;
use quorate_resources::derived::{Aggregate, Followed};
use quorate_resources::{Error, Kind, Object, Objects};
use quorate_store::KeyRange;
use rpds::RedBlackTreeMapSync;
use serde_json::{Value, json};
use std::fmt::Display;
use std::sync::Arc;

/// Sorted by name, which is the order in which they are applied.
pub(super) type ByName<T> = RedBlackTreeMapSync<String, Arc<T>>;

/// All webhooks and policies.
#[derive(Clone, Debug, Default)]
pub(super) struct Hooks {
    mutating: ByName<[Hook]>,
    validating: ByName<[Hook]>,
    pub(super) mutating_policies: Policies<MutatingPolicy>,
    pub(super) validating_policies: Policies<ValidatingPolicy>,
}

/// The policies of one kind, and their bindings.
#[derive(Debug)]
pub(super) struct Policies<P> {
    policies: ByName<P>,
    /// By the name of their policy, which need not exist.
    bindings: RedBlackTreeMapSync<String, ByName<Binding>>,
}

impl<P> Clone for Policies<P> {
    fn clone(&self) -> Self {
        Self { policies: self.policies.clone(), bindings: self.bindings.clone() }
    }
}

impl<P> Default for Policies<P> {
    fn default() -> Self {
        Self { policies: RedBlackTreeMapSync::default(), bindings: RedBlackTreeMapSync::default() }
    }
}

impl<P> Policies<P> {
    pub(super) fn has_bindings(&self) -> bool {
        !self.bindings.is_empty()
    }

    /// The policies that have bindings, with those.
    pub(super) fn bound(&self) -> Vec<(&P, &ByName<Binding>)> {
        let bound = self.bindings.iter();
        bound.filter_map(|(name, bindings)| Some((&**self.policies.get(name)?, bindings))).collect()
    }

    fn set_binding(&mut self, name: &str, binding: &Arc<Binding>, exists: bool) {
        let mut siblings = self.bindings.get(&binding.policy).cloned().unwrap_or_default();
        set(&mut siblings, name, binding, exists);
        set(&mut self.bindings, &binding.policy, &siblings, !siblings.is_empty());
    }
}

/// What one object configures.
pub(super) enum Configuration {
    Mutating(Arc<[Hook]>),
    Validating(Arc<[Hook]>),
    MutatingPolicy(Arc<MutatingPolicy>),
    MutatingBinding(Arc<Binding>),
    ValidatingPolicy(Arc<ValidatingPolicy>),
    ValidatingBinding(Arc<Binding>),
}

impl Hooks {
    pub(super) fn is_empty(&self) -> bool {
        self.mutating.is_empty()
            && self.validating.is_empty()
            && !self.mutating_policies.has_bindings()
            && !self.validating_policies.has_bindings()
    }

    pub(super) fn mutating(&self) -> Vec<&Hook> {
        self.mutating.values().flat_map(|hooks| hooks.iter()).collect()
    }

    pub(super) fn validating(&self) -> Vec<&Hook> {
        self.validating.values().flat_map(|hooks| hooks.iter()).collect()
    }

    /// Adds or removes the configuration of one object.
    fn set(&mut self, (name, configuration): &(String, Configuration), exists: bool) {
        match configuration {
            Configuration::Mutating(hooks) => set(&mut self.mutating, name, hooks, exists),
            Configuration::Validating(hooks) => set(&mut self.validating, name, hooks, exists),
            Configuration::MutatingPolicy(policy) => {
                set(&mut self.mutating_policies.policies, name, policy, exists);
            }
            Configuration::MutatingBinding(binding) => {
                self.mutating_policies.set_binding(name, binding, exists);
            }
            Configuration::ValidatingPolicy(policy) => {
                set(&mut self.validating_policies.policies, name, policy, exists);
            }
            Configuration::ValidatingBinding(binding) => {
                self.validating_policies.set_binding(name, binding, exists);
            }
        }
    }
}

fn set<T: Clone>(map: &mut RedBlackTreeMapSync<String, T>, name: &str, value: &T, exists: bool) {
    if exists {
        map.insert_mut(name.to_owned(), value.clone());
    } else {
        map.remove_mut(name);
    }
}

impl Aggregate for Hooks {
    type Part = (String, Configuration);

    fn derive(&self, object: &Object, _: Option<&Self::Part>) -> Option<Self::Part> {
        let configuration = match object.kind.as_str() {
            "MutatingWebhookConfiguration" => Configuration::Mutating(hooks(object)),
            "ValidatingWebhookConfiguration" => Configuration::Validating(hooks(object)),
            "MutatingAdmissionPolicy" => {
                Configuration::MutatingPolicy(Arc::new(MutatingPolicy::read(object)))
            }
            "MutatingAdmissionPolicyBinding" => {
                Configuration::MutatingBinding(Arc::new(Binding::read(object)))
            }
            "ValidatingAdmissionPolicy" => {
                Configuration::ValidatingPolicy(Arc::new(ValidatingPolicy::read(object)))
            }
            "ValidatingAdmissionPolicyBinding" => {
                Configuration::ValidatingBinding(Arc::new(Binding::read(object)))
            }
            _ => return None,
        };
        Some((object.metadata.name.clone(), configuration))
    }

    fn replace(&mut self, old: Option<&Self::Part>, new: Option<&Self::Part>) {
        if let Some(old) = old {
            self.set(old, false);
        }
        if let Some(new) = new {
            self.set(new, true);
        }
    }
}

/// Follows the objects that configure admission.
#[derive(Debug)]
pub(super) struct Configured(Followed<Hooks>);

impl Default for Configured {
    fn default() -> Self {
        Self(
            Followed::new(KeyRange::prefix(format!("/registry/{GROUP}/")), Hooks::default())
                .strict(),
        )
    }
}

impl Configured {
    /// The current configuration.
    pub(super) async fn now(&self, objects: &Objects) -> Result<Arc<Hooks>, Error> {
        if objects.registry().kind(&MutatingWebhookConfiguration::group_kind()).is_none() {
            return Ok(self.0.latest());
        }
        self.0.current(objects.store()).await
    }
}

fn hooks(object: &Object) -> Arc<[Hook]> {
    let read = |hook: &Value| {
        Hook::read(hook).unwrap_or_else(|reason| {
            log_unreadable(object, &reason);
            Hook::unreadable(hook, &reason)
        })
    };
    match object.body.get("webhooks") {
        None | Some(Value::Null) => Arc::new([]),
        Some(Value::Array(hooks)) => hooks.iter().map(read).collect(),
        Some(other) => Arc::new([read(&json!({ "name": object.metadata.name, "rules": other }))]),
    }
}

pub(super) fn log_unreadable(object: &Object, reason: &dyn Display) {
    let name = &object.metadata.name;
    let kind = &object.kind;
    tracing::error!("the {kind} {name} cannot be read, so its failurePolicy decides: {reason}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::tests::{create, named_in, objects};
    use crate::handlers::admission::Webhooks;
    use quorate_resources::{DeleteOptions, GroupKind, ObjectKey};
    use quorate_store::Txn;

    /// Stores an object without any check, as an earlier or a later release may have.
    async fn plant(objects: &Objects, kind: &str, field: &str, content: &Value) {
        let info = objects.registry().require(&GroupKind::new(GROUP, kind)).unwrap();
        let object = json!({ "apiVersion": format!("{GROUP}/v1"), "kind": kind,
            "metadata": { "name": "odd", "uid": kind }, field: content });
        let put = Txn::put(info.storage_key(&ObjectKey::cluster("odd")), object.to_string());
        objects.store().txn(put).await.unwrap();
    }

    #[tokio::test]
    async fn what_cannot_be_read_fails_by_its_failure_policy_for_what_it_selects() {
        let rules = json!([{ "apiGroups": [""], "apiVersions": ["v1"], "operations": ["*"], "resources": ["configmaps"] }]);
        let binding = json!({ "policyName": "odd", "validationActions": ["Deny"] });
        let broken_binding = json!({ "policyName": "odd", "paramRef": 7 });
        for failure in ["Fail", "Ignore"] {
            let policy =
                json!({ "failurePolicy": failure, "matchConstraints": { "resourceRules": rules } });
            let broken = |field: &str, value: Value| {
                let mut policy = policy.clone();
                policy[field] = value;
                policy
            };
            let hooks = json!([{ "name": "odd", "failurePolicy": failure, "rules": rules, "timeoutSeconds": "soon" }]);
            for (kind, field, content, binding) in [
                ("MutatingAdmissionPolicy", "spec", broken("mutations", json!(7)), Some(&binding)),
                (
                    "MutatingAdmissionPolicy",
                    "spec",
                    broken("mutations", json!([{ "patchType": "Later" }])),
                    Some(&binding),
                ),
                ("MutatingAdmissionPolicy", "spec", policy.clone(), Some(&broken_binding)),
                (
                    "ValidatingAdmissionPolicy",
                    "spec",
                    broken("validations", json!(7)),
                    Some(&binding),
                ),
                ("ValidatingAdmissionPolicy", "spec", policy.clone(), Some(&broken_binding)),
                ("MutatingWebhookConfiguration", "webhooks", hooks.clone(), None),
                ("ValidatingWebhookConfiguration", "webhooks", hooks.clone(), None),
            ] {
                let objects = objects().1.with_admission(Arc::new(Webhooks::default()));
                plant(&objects, kind, field, &content).await;
                if let Some(binding) = binding {
                    plant(&objects, &format!("{kind}Binding"), "spec", binding).await;
                }
                create(&objects, named_in("", "Namespace", "shop")).await;
                let selected = Object::from_value(named_in("shop", "ConfigMap", "a")).unwrap();
                let refusal = objects.create(selected).await.err().map(|it| it.to_string());
                assert_eq!(refusal.is_some(), failure == "Fail", "{kind} {content}: {refusal:?}");
                let names_cause = |it: String| it.contains("odd") && it.contains("cannot be read");
                assert!(refusal.clone().is_none_or(names_cause), "{refusal:?}");
            }
        }
    }

    #[tokio::test]
    async fn a_binding_is_added_and_removed_without_compiling_any_policy() {
        for count in [3, 30] {
            let (_, objects) = objects();
            let add = async |kind: &str, name: String, spec: Value| {
                let object = json!({ "apiVersion": format!("{GROUP}/v1"), "kind": kind,
                    "metadata": { "name": name }, "spec": spec });
                Object::from_value(create(&objects, object).await).unwrap()
            };
            let rule = json!({ "apiGroups": [""], "apiVersions": ["v1"], "operations": ["*"], "resources": ["pods"] });
            let spec = json!({ "matchConstraints": { "resourceRules": [rule] }, "validations": [{ "expression": "true" }] });
            for number in 0..count {
                add("ValidatingAdmissionPolicy", format!("p{number}"), spec.clone()).await;
            }
            let configured = Configured::default();
            assert!(configured.now(&objects).await.unwrap().is_empty());
            let spec = json!({ "policyName": "p1", "validationActions": ["Deny"] });
            let binding = add("ValidatingAdmissionPolicyBinding", "b".to_owned(), spec).await;
            assert_eq!(
                configured.now(&objects).await.unwrap().validating_policies.bound().len(),
                1
            );
            objects
                .delete(&binding.group_kind(), &binding.key(), DeleteOptions::default())
                .await
                .unwrap();
            assert!(configured.now(&objects).await.unwrap().is_empty());
            assert_eq!(configured.0.derivations().await, count + 1);
        }
    }
}
