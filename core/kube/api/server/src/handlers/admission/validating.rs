//! Applies a `ValidatingAdmissionPolicy` through its bindings, and carries out their actions.

use super::Change;
use super::condition::Scope;
use super::configured::ByName;
use super::policy::{Binding, Policy};
use super::rule::Subject;
use super::validations::{INVALID, Validations, Violation};
use crate::BoxError;
use quorate_kinds::ValidatingAdmissionPolicy;
use quorate_resources::{Error, Object};
use serde_json::json;
use std::collections::BTreeMap;

/// The audit annotation for a violation whose binding has the action `Audit`.
const AUDITED: &str = "validation.policy.admission.k8s.io/validation_failure";

/// A compiled `ValidatingAdmissionPolicy`.
#[derive(Debug)]
pub(super) struct ValidatingPolicy {
    policy: Policy,
    validations: Validations,
}

impl ValidatingPolicy {
    pub(super) fn read(object: &Object) -> Self {
        Self::decode(object).unwrap_or_else(|reason| Self {
            policy: Policy::unreadable(object, &reason),
            validations: Validations::default(),
        })
    }

    fn decode(object: &Object) -> Result<Self, BoxError> {
        let validations = Validations::read(object.decode::<ValidatingAdmissionPolicy>()?);
        let validations = validations.ok_or("it has no spec")?;
        let policy = Policy::read(object, &validations.expressions())?;
        Ok(Self { policy, validations })
    }

    /// Validates a change.
    ///
    /// # Errors
    /// A binding denies it.
    pub(super) async fn judge(
        &self,
        bindings: &ByName<Binding>,
        change: &Change<'_>,
        subject: &Subject<'_>,
    ) -> Result<(), Error> {
        let Some((version, bindings)) = self.policy.select(bindings, subject) else {
            return Ok(());
        };
        let converted = change.converted(subject, version).await?;
        let subject = &converted.subject(subject);
        let scope = self.policy.scope(change, subject, version).await?;
        let mut outcome = Outcome::default();
        for binding in bindings {
            self.apply(binding, change, subject, &scope, &mut outcome).await?;
        }
        for (key, values) in outcome.annotations {
            annotate(&scope, format!("{}/{key}", self.policy.name), values.join(", "));
        }
        let Some((binding, code, reason)) = outcome.denial else { return Ok(()) };
        let policy = &self.policy.name;
        let name = &subject.object.metadata.name;
        let cause = format!(
            "ValidatingAdmissionPolicy '{policy}' with binding '{binding}' denied request: {reason}"
        );
        let mut details =
            json!({ "name": name, "kind": subject.info.plural, "causes": [{ "message": cause }] });
        if !subject.info.group.is_empty() {
            details["group"] = json!(subject.info.group);
        }
        let message = format!("{} {name:?} is forbidden: {cause}", subject.info.qualified_plural());
        Err(change.denied(code, message, json!({ "details": details })))
    }

    /// Evaluates the policy with each set of parameters of a binding.
    async fn apply(
        &self,
        binding: &Binding,
        change: &Change<'_>,
        subject: &Subject<'_>,
        scope: &Scope<'_>,
        outcome: &mut Outcome,
    ) -> Result<(), Error> {
        let all =
            self.policy.parameters(change, subject, binding).await?.unwrap_or_else(|reason| {
                if !self.policy.ignores_failure {
                    outcome.deny(
                        binding,
                        INVALID,
                        format!("failed to configure binding: {reason}"),
                    );
                }
                Vec::new()
            });
        for parameters in all {
            let own = scope.clone().with_parameters(&parameters);
            let findings = self.validations.evaluate(&self.policy, own).await;
            for violation in findings.violations {
                self.report(binding, change, scope, &violation);
                if binding.does("Deny") {
                    outcome.deny(binding, violation.code, violation.message);
                }
            }
            if let Some(reason) = findings.failure {
                outcome.deny(binding, INVALID, reason);
            }
            for (key, value) in findings.annotations {
                let values = outcome.annotations.entry(key).or_default();
                if !values.contains(&value) {
                    values.push(value);
                }
            }
        }
        Ok(())
    }

    /// Carries out the actions `Warn` and `Audit`.
    fn report(
        &self,
        binding: &Binding,
        change: &Change<'_>,
        scope: &Scope<'_>,
        violation: &Violation,
    ) {
        let policy = &self.policy.name;
        let bound = &binding.name;
        let reason = &violation.message;
        if binding.does("Warn")
            && let Some(request) = change.objects.request()
        {
            request.warn(format!(
                "Validation failed for ValidatingAdmissionPolicy '{policy}' with binding '{bound}': {reason}"
            ));
        }
        if binding.does("Audit") {
            let failures = json!([{ "message": reason, "policy": policy, "binding": bound,
                "expressionIndex": violation.index, "validationActions": binding.actions }]);
            annotate(scope, AUDITED.to_owned(), failures.to_string());
        }
        if !binding.does("Deny") {
            tracing::info!(
                policy,
                binding = bound,
                reason,
                "a change violates a ValidatingAdmissionPolicy whose binding does not deny it"
            );
        }
    }
}

/// What the bindings of a policy have found.
#[derive(Default)]
struct Outcome {
    /// The first binding that denies the change, with the status code and the reason.
    denial: Option<(String, u16, String)>,
    /// The distinct values of each audit annotation.
    annotations: BTreeMap<String, Vec<String>>,
}

impl Outcome {
    fn deny(&mut self, binding: &Binding, code: u16, reason: String) {
        self.denial.get_or_insert_with(|| (binding.name.clone(), code, reason));
    }
}

fn annotate(scope: &Scope<'_>, key: String, value: String) {
    if let Some(caller) = scope.caller {
        caller.notes.annotate(key, value);
    }
}
