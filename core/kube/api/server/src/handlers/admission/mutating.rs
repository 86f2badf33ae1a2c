//! Applies the `MutatingAdmissionPolicies` to a change.
//!
//! Invariant: rules and selectors are matched before any policy of a round has run. Match conditions, variables and
//! mutations see the object as the mutations before them have left it.

use super::Change;
use super::condition::{Expression, Scope};
use super::configured::Hooks;
use super::mutation::{Fault, Mutation};
use super::policy::{Binding, Policy};
use super::rule::Subject;
use crate::BoxError;
use quorate_kinds::MutatingAdmissionPolicy;
use quorate_resources::{Error, Object};
use serde_json::Value;

/// A compiled `MutatingAdmissionPolicy`.
#[derive(Debug)]
pub(super) struct MutatingPolicy {
    policy: Policy,
    mutations: Vec<Mutation>,
    /// Whether it is applied once more after the mutating webhooks.
    again: bool,
}

impl MutatingPolicy {
    pub(super) fn read(object: &Object) -> Self {
        Self::decode(object).unwrap_or_else(|reason| Self {
            policy: Policy::unreadable(object, &reason),
            mutations: Vec::new(),
            again: false,
        })
    }

    fn decode(object: &Object) -> Result<Self, BoxError> {
        let spec = object.decode::<MutatingAdmissionPolicy>()?.spec.ok_or("it has no spec")?;
        let mutations: Option<Vec<Mutation>> =
            spec.mutations.into_iter().flatten().map(Mutation::read).collect();
        let mutations = mutations.ok_or("a mutation has no expression")?;
        let expressions: Vec<&Expression> = mutations.iter().map(Mutation::expression).collect();
        let policy = Policy::read(object, &expressions)?;
        let again = spec.reinvocation_policy.as_deref() == Some("IfNeeded");
        Ok(Self { policy, mutations, again })
    }
}

/// A policy with one of its bindings and one set of parameters.
pub(super) struct Invocation<'h> {
    mutating: &'h MutatingPolicy,
    binding: &'h Binding,
    parameters: Value,
    /// The version in which it wants the object.
    version: String,
}

impl Invocation<'_> {
    /// Whether it has the binding of another one, and the same object as its parameters.
    fn repeats(&self, other: &Invocation<'_>) -> bool {
        self.binding.name == other.binding.name
            && self.parameters["metadata"]["uid"] == other.parameters["metadata"]["uid"]
    }

    async fn scope<'c>(
        &self,
        change: &Change<'c>,
        subject: &Subject<'_>,
    ) -> Result<Scope<'c>, Error> {
        let scope = self.mutating.policy.scope(change, subject, &self.version).await?;
        Ok(scope.with_parameters(&self.parameters))
    }
}

impl Change<'_> {
    /// Applies all policies that select the change, or in the second round only those that the first has returned.
    /// Returns those that have run and ask for reinvocation.
    pub(super) async fn apply_policies<'h>(
        &self,
        hooks: &'h Hooks,
        only: Option<&[Invocation<'h>]>,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Vec<Invocation<'h>>, Error> {
        let subject = self.subject(object, old);
        let mut invocations = self.invocations(hooks, &subject).await?;
        if let Some(only) = only {
            invocations.retain(|it| only.iter().any(|earlier| it.repeats(earlier)));
        }
        let mut again = Vec::new();
        for invocation in invocations {
            if self.invoke(&invocation, object, old).await? && invocation.mutating.again {
                again.push(invocation);
            }
        }
        Ok(again)
    }

    async fn invocations<'h>(
        &self,
        hooks: &'h Hooks,
        subject: &Subject<'_>,
    ) -> Result<Vec<Invocation<'h>>, Error> {
        let mut all = Vec::new();
        for (mutating, bindings) in hooks.mutating_policies.bound() {
            let policy = &mutating.policy;
            let Some((version, bindings)) = policy.select(bindings, subject) else { continue };
            for binding in bindings {
                match policy.parameters(self, subject, binding).await? {
                    Ok(found) => all.extend(found.into_iter().map(|parameters| Invocation {
                        mutating,
                        binding,
                        parameters,
                        version: version.to_owned(),
                    })),
                    Err(reason) => {
                        let reason = format!("failed to configure binding: {reason}");
                        self.policy_failed(policy, binding, &reason)?;
                    }
                }
            }
        }
        Ok(all)
    }

    /// Applies the mutations of a policy in their order. Returns whether its match conditions hold.
    async fn invoke(
        &self,
        invocation: &Invocation<'_>,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<bool, Error> {
        let policy = &invocation.mutating.policy;
        let sent = self.subject(object, old);
        let converted = self.converted(&sent, &invocation.version).await?;
        let subject = converted.subject(&sent);
        let mut scope = invocation.scope(self, &subject).await?;
        match policy.matches(&mut scope).await {
            Ok(true) => {}
            Ok(false) => return Ok(false),
            Err(reason) => {
                self.policy_failed(policy, invocation.binding, reason.message())?;
                return Ok(false);
            }
        }
        let mut current = subject.object.clone();
        let mut is_stale = false;
        for mutation in &invocation.mutating.mutations {
            if std::mem::take(&mut is_stale) {
                scope = invocation.scope(self, &Subject { object: &current, ..subject }).await?;
            }
            let result = mutation.apply(self, &mut scope, &current).await;
            match result {
                Ok(Some(changed)) => {
                    is_stale = changed != current;
                    current = changed;
                }
                Ok(None) => {}
                Err(Fault::Failed(reason)) => {
                    self.policy_failed(policy, invocation.binding, &reason)?;
                }
                Err(Fault::Undecodable(reason)) => {
                    return Err(self.rejected(500, format!("Internal error occurred: {reason}")));
                }
            }
        }
        if current != *subject.object {
            let converted_back = self.convert(&current, &object.api_version).await?;
            *object = converted_back.map_or(current, |it| *it);
        }
        Ok(true)
    }

    /// Denies the change, unless the policy ignores failures.
    fn policy_failed(&self, policy: &Policy, binding: &Binding, reason: &str) -> Result<(), Error> {
        let name = &policy.name;
        let binding = &binding.name;
        if policy.ignores_failure {
            tracing::warn!(
                policy = name,
                binding,
                reason,
                "a mutating policy has failed, failing open"
            );
            return Ok(());
        }
        let message = format!("policy '{name}' with binding '{binding}' denied request: {reason}");
        Err(self.rejected(403, message))
    }
}
