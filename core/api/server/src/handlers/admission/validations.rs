//! The expressions of a ValidatingAdmissionPolicy, and what they find.

use super::condition::{Condition, Expression, Scope};
use quorate_cel::{Budget, Program, Value};
use quorate_kinds::ValidatingAdmissionPolicy;
use quorate_types::ContextError;
use std::sync::Arc;

/// The longest result of a `messageExpression` that is shown.
const MAX_MESSAGE_BYTES: usize = 5 << 10;
/// Longer values of audit annotations are cut.
const MAX_ANNOTATION_BYTES: usize = 10 << 10;
pub(super) const INVALID: u16 = 422;

/// The expressions of a policy.
#[derive(Debug)]
pub(super) struct Validations {
    pub(super) ignores_failure: bool,
    conditions: Vec<Condition>,
    variables: Vec<(String, Arc<Program>)>,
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
        let variables = spec.variables.into_iter().flatten();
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
            ignores_failure: spec.failure_policy.as_deref() == Some("Ignore"),
            conditions: Condition::all(spec.match_conditions),
            variables: variables
                .filter_map(|it| Some((it.name, Arc::new(Program::parse(&it.expression).ok()?))))
                .collect(),
            validations: validations.collect(),
            annotations: annotations
                .map(|it| (it.key, Expression::new(&it.value_expression)))
                .collect(),
        })
    }

    /// Whether any expression refers to a variable.
    pub(super) fn mention(&self, variable: &str) -> bool {
        let validations = self
            .validations
            .iter()
            .flat_map(|it| it.message_expression.iter().chain([&it.expression]));
        let mut all = validations.chain(self.annotations.iter().map(|(_, it)| it));
        all.any(|it| it.mentions(variable))
            || self.conditions.iter().any(|it| it.0.mentions(variable))
            || self.variables.iter().any(|(_, it)| it.mentions(variable))
    }

    pub(super) async fn evaluate(&self, mut scope: Scope<'_>) -> Findings {
        let mut findings = Findings::default();
        match Condition::hold(&self.conditions, &mut scope).await {
            Ok(true) => {}
            Ok(false) => return findings,
            Err(reason) => {
                findings.violations.extend(self.failed(0, &reason));
                return findings;
            }
        }
        for (name, program) in &self.variables {
            scope.activation.define(name, Arc::clone(program));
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
                Err(reason) => self.failed(index, &reason),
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
                    findings.failure = (!self.ignores_failure).then(|| reason.to_string());
                }
            }
        }
        findings
    }

    /// An expression that fails counts as violated, unless the policy ignores failures.
    fn failed(&self, index: usize, error: &ContextError) -> Option<Violation> {
        let message = error.to_string();
        (!self.ignores_failure).then_some(Violation { index, code: INVALID, message })
    }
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
