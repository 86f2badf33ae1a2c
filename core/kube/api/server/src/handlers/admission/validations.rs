//! The expressions of a ValidatingAdmissionPolicy, and what they find.

use super::condition::{Expression, Scope};
use super::policy::Policy;
use quorate_cel::{Budget, Value};
use quorate_kinds::ValidatingAdmissionPolicy;
use quorate_types::ContextError;

/// The longest result of a `messageExpression` that is shown.
const MAX_MESSAGE_BYTES: usize = 5 << 10;
/// Longer values of audit annotations are cut.
const MAX_ANNOTATION_BYTES: usize = 10 << 10;
pub(super) const INVALID: u16 = 422;

/// The expressions of a policy.
#[derive(Debug, Default)]
pub(super) struct Validations {
    validations: Vec<Validation>,
    annotations: Vec<(String, Expression)>,
}

#[derive(Debug)]
struct Validation {
    expression: Expression,
    message: Option<String>,
    message_expression: Option<Expression>,
    code: u16,
}

/// What the expressions have found with one set of parameters.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) violations: Vec<Violation>,
    /// Keys and values for the audit log.
    pub(super) annotations: Vec<(String, String)>,
    /// Why an annotation has failed. That denies the request, whatever the actions of the binding are.
    pub(super) failure: Option<String>,
}

#[derive(Debug)]
pub(super) struct Violation {
    /// That of the validation.
    pub(super) index: usize,
    pub(super) code: u16,
    pub(super) message: String,
}

impl Validations {
    pub(super) fn read(policy: ValidatingAdmissionPolicy) -> Option<Self> {
        let spec = policy.spec?;
        let given = |text: Option<String>| text.filter(|text| !text.trim().is_empty());
        let annotations = spec.audit_annotations.into_iter().flatten();
        let validations = spec.validations.into_iter().flatten().map(|one| Validation {
            expression: Expression::new(&one.expression),
            message: given(one.message).map(|text| text.trim().to_owned()),
            message_expression: given(one.message_expression).as_deref().map(Expression::new),
            code: match one.reason.as_deref() {
                Some("Unauthorized") => 401,
                Some("Forbidden") => 403,
                Some("RequestEntityTooLarge") => 413,
                _ => INVALID,
            },
        });
        Some(Self {
            validations: validations.collect(),
            annotations: annotations
                .map(|it| (it.key, Expression::new(&it.value_expression)))
                .collect(),
        })
    }

    pub(super) fn expressions(&self) -> Vec<&Expression> {
        let validations = self
            .validations
            .iter()
            .flat_map(|it| it.message_expression.iter().chain([&it.expression]));
        validations.chain(self.annotations.iter().map(|(_, it)| it)).collect()
    }

    pub(super) async fn evaluate(&self, policy: &Policy, mut scope: Scope<'_>) -> Findings {
        let mut findings = Findings::default();
        match policy.matches(&mut scope).await {
            Ok(true) => {}
            Ok(false) => return findings,
            Err(reason) => {
                findings.violations.extend(failed(policy, 0, &reason));
                return findings;
            }
        }
        let mut budget = Budget::VALIDATION;
        for (index, one) in self.validations.iter().enumerate() {
            findings.violations.extend(match scope.holds(&one.expression, &mut budget).await {
                Ok(true) => None,
                Ok(false) => Some(Violation {
                    index,
                    code: one.code,
                    message: one.message(&mut scope, &mut budget).await,
                }),
                Err(reason) => failed(policy, index, &reason),
            });
        }
        let mut budget = Budget::VALIDATION;
        for (key, expression) in &self.annotations {
            match scope
                .evaluate(expression, &mut budget)
                .await
                .and_then(|it| annotation(expression, &it))
            {
                Ok(value) => findings.annotations.extend(value.map(|value| (key.clone(), value))),
                Err(reason) => {
                    findings.failure = (!policy.ignores_failure).then(|| reason.to_string());
                }
            }
        }
        findings
    }
}

/// An expression that fails counts as violated, unless the policy ignores failures.
fn failed(policy: &Policy, index: usize, error: &ContextError) -> Option<Violation> {
    let message = error.to_string();
    (!policy.ignores_failure).then_some(Violation { index, code: INVALID, message })
}

impl Validation {
    async fn message(&self, scope: &mut Scope<'_>, budget: &mut Budget) -> String {
        if let Some(expression) = &self.message_expression
            && let Ok(Value::String(text)) = scope.evaluate(expression, budget).await
            && (1..=MAX_MESSAGE_BYTES).contains(&text.trim().len())
            && !text.trim().contains('\n')
        {
            return text.trim().to_owned();
        }
        self.message
            .clone()
            .unwrap_or_else(|| format!("failed expression: {}", self.expression.source))
    }
}

/// The value of an audit annotation; `None` if it is left out.
fn annotation(expression: &Expression, value: &Value) -> Result<Option<String>, ContextError> {
    match value.as_str().map(str::trim) {
        Some("") => Ok(None),
        Some(text) => Ok(Some(text[..text.floor_char_boundary(MAX_ANNOTATION_BYTES)].to_owned())),
        None if matches!(value, Value::Null) => Ok(None),
        None => Err(format!(
            "valueExpression '{}' must evaluate to string or null but got {}",
            expression.source,
            value.type_name()
        )
        .into()),
    }
}
