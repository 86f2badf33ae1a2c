//! CEL in admission: the variables of a request, the authorizer behind `authorizer`, and match conditions.
//!
//! Expressions are only parsed here. Their types were checked when they were stored, by the rules of that time.

use super::Change;
use crate::access::{Action, Caller, FieldSelector, User, Verdict};
use quorate_cel::{AccessCheck, Activation, Budget, CompileError, Decision, Error, Program};
use quorate_kinds::MatchCondition;
use quorate_types::{ContextError, ErrorContext};
use serde_json::Value;

/// An expression of a policy or a webhook.
#[derive(Debug)]
pub(super) struct Expression {
    pub(super) source: String,
    program: Result<Program, CompileError>,
}

impl Expression {
    pub(super) fn new(source: &str) -> Self {
        Self { source: source.trim().to_owned(), program: Program::parse(source) }
    }

    pub(super) fn mentions(&self, variable: &str) -> bool {
        self.program.as_ref().is_ok_and(|program| program.mentions(variable))
    }
}

/// The variables for the expressions about one change.
#[derive(Clone)]
pub(super) struct Scope<'c> {
    pub(super) activation: Activation,
    /// `None` for a write of the control plane itself.
    pub(super) caller: Option<&'c Caller>,
}

impl<'c> Scope<'c> {
    /// The variables that match conditions and policies have in common, from the request of an `AdmissionReview`.
    pub(super) fn new(change: &Change<'c>, request: &Value) -> Self {
        const OBJECTS: [&str; 2] = ["object", "oldObject"];
        let mut activation = Activation::new();
        for name in OBJECTS {
            activation.bind(name, quorate_cel::Value::from_json(&request[name]));
        }
        let fields = request.as_object().into_iter().flatten().map(|(name, value)| {
            let known = OBJECTS.contains(&name.as_str()).then_some(&Value::Null);
            (name.as_str(), quorate_cel::Value::from_json(known.unwrap_or(value)))
        });
        activation.bind("request", quorate_cel::Value::from_fields(fields));
        activation.bind("namespaceObject", quorate_cel::Value::Null);
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let mut resource = AccessCheck::default();
        resource.group = text(&request["resource"]["group"]);
        resource.resource = text(&request["resource"]["resource"]);
        resource.subresource = text(&request["subResource"]);
        resource.namespace = text(&request["namespace"]);
        resource.name = text(&request["name"]);
        activation.bind_authorizer(resource);
        Self {
            activation,
            caller: change.objects.request().and_then(|request| request.extension()),
        }
    }

    /// Sets `params`.
    pub(super) fn with_parameters(mut self, parameters: &Value) -> Self {
        self.activation.bind("params", quorate_cel::Value::from_json(parameters));
        self
    }

    /// Evaluates an expression, and asks the authorizer what it wants to know.
    pub(super) async fn evaluate(
        &mut self,
        expression: &Expression,
        budget: &mut Budget,
    ) -> Result<quorate_cel::Value, ContextError> {
        let program =
            expression.program.as_ref().map_err(Clone::clone).context("compilation error")?;
        loop {
            match program.evaluate(&self.activation, budget) {
                Ok(value) => return Ok(value),
                Err(Error::Undecided(check)) => {
                    let decision = decide(self.caller, &check).await;
                    self.activation.decide(*check, decision);
                }
                Err(error @ Error::OutOfBudget) => return Err(ContextError::wrap(error)),
                Err(error) => {
                    let source = &expression.source;
                    return Err(error).context(format!("expression '{source}' resulted in error"));
                }
            }
        }
    }

    pub(super) async fn holds(
        &mut self,
        expression: &Expression,
        budget: &mut Budget,
    ) -> Result<bool, ContextError> {
        let value = self.evaluate(expression, budget).await?;
        let source = &expression.source;
        value.as_bool().ok_or_else(|| {
            format!("expression '{source}' must evaluate to bool but got {}", value.type_name())
                .into()
        })
    }
}

async fn decide(caller: Option<&Caller>, check: &AccessCheck) -> Decision {
    let (caller, user) = match (caller, &check.service_account) {
        (None, None) => return Decision::Allowed("the control plane may do everything".to_owned()),
        (None, Some(_)) => {
            return Decision::Errored("the write has not come through the API".to_owned());
        }
        (Some(caller), None) => (caller, User::clone(&caller.user)),
        (Some(caller), Some((namespace, name))) => (caller, User::service_account(namespace, name)),
    };
    let action = match check.path.as_str() {
        "" => Action::resource(&check.verb, &check.group, &check.resource)
            .part(&check.subresource)
            .in_namespace(&check.namespace)
            .on(&check.name),
        path => Action::path(&check.verb, path),
    };
    match caller
        .access
        .judge_selected(&user, &action, &FieldSelector::new(check.field_selector.as_str()))
        .await
    {
        Ok(Verdict::Allow(reason)) => Decision::Allowed(reason),
        Ok(Verdict::Deny(reason) | Verdict::NoOpinion(reason)) => Decision::NotAllowed(reason),
        Err(error) => Decision::Errored(error.to_string()),
    }
}

/// A match condition.
#[derive(Debug)]
pub(super) struct Condition(pub(super) Expression);

impl Condition {
    pub(super) fn all(conditions: Option<Vec<MatchCondition>>) -> Vec<Self> {
        conditions.into_iter().flatten().map(|it| Self(Expression::new(&it.expression))).collect()
    }

    /// Whether the conditions of a webhook hold for the request of an `AdmissionReview`.
    pub(super) async fn match_request(
        conditions: &[Self],
        change: &Change<'_>,
        request: &Value,
    ) -> Result<bool, ContextError> {
        if conditions.is_empty() {
            return Ok(true);
        }
        Self::hold(conditions, &mut Scope::new(change, request)).await
    }

    /// Whether all conditions hold. A condition that is false takes precedence over one that fails.
    pub(super) async fn hold(
        conditions: &[Self],
        scope: &mut Scope<'_>,
    ) -> Result<bool, ContextError> {
        let (mut budget, mut fault) = (Budget::MATCH_CONDITIONS, None);
        for Self(expression) in conditions {
            match scope.holds(expression, &mut budget).await {
                Ok(true) => {}
                Ok(false) => return Ok(false),
                Err(reason) => fault = fault.or(Some(reason)),
            }
        }
        fault.map_or(Ok(true), Err)
    }
}
