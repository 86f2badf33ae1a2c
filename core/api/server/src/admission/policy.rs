//! Validates changes with CEL expressions: `ValidatingAdmissionPolicy`.

use super::hook::{Condition, scope};
use super::rule::{Labelled, Rule, Subject};
use super::{Change, review};
use quorate_kinds::{
    MatchResources, NamedRuleWithOperations, ParamRef, ValidatingAdmissionPolicy,
    ValidatingAdmissionPolicyBinding, label_selector,
};
use quorate_resources::expression::{Expression, Scope};
use quorate_resources::{Error, GroupKind, Object, ObjectKey};
use serde_json::{Value, json};

/// A policy with its bindings.
#[derive(Debug)]
pub(super) struct Policy {
    name: String,
    ignores_failure: bool,
    constraints: Matched,
    conditions: Vec<Condition>,
    variables: Vec<(String, Expression)>,
    validations: Vec<Validation>,
    parameters: Option<GroupKind>,
    bindings: Vec<Binding>,
}

#[derive(Debug)]
struct Validation {
    expression: Expression,
    message: Option<String>,
    composed: Option<Expression>,
    code: u16,
}

#[derive(Debug)]
struct Binding {
    name: String,
    matched: Option<Matched>,
    parameters: Option<ParamRef>,
    denies: bool,
    warns: bool,
}

/// The resources to which a policy or binding applies.
#[derive(Debug)]
struct Matched {
    rules: Vec<Rule>,
    excluded: Vec<Rule>,
    labelled: Labelled,
}

impl Matched {
    fn read(resources: MatchResources) -> Result<Self, String> {
        let (namespaces, objects) = (&resources.namespace_selector, &resources.object_selector);
        let labelled = Labelled::new(namespaces.as_ref(), objects.as_ref())?;
        let rules = |rules: Option<Vec<NamedRuleWithOperations>>| -> Vec<Rule> {
            rules.into_iter().flatten().map(Rule::from).collect()
        };
        let (wanted, excluded) = (resources.resource_rules, resources.exclude_resource_rules);
        Ok(Self { rules: rules(wanted), excluded: rules(excluded), labelled })
    }

    /// The version in which the object is validated; `None` if it is not selected. Without rules, all resources are.
    fn version<'s>(&self, subject: &Subject<'s>) -> Option<&'s str> {
        let find = |rules: &[Rule]| rules.iter().find_map(|rule| rule.version(subject));
        let all = self.rules.is_empty().then_some(subject.info.version.as_str());
        let version = find(&self.rules).or(all)?;
        (find(&self.excluded).is_none() && self.labelled.matches(subject)).then_some(version)
    }
}

impl Policy {
    /// Reads a policy with its bindings; `None` if there are none. Expressions that do not compile were rejected when
    /// the policy was written.
    pub(super) fn read(policy: &Object, bindings: &[Object]) -> Option<Self> {
        let name = policy.metadata.name.clone();
        let bindings: Vec<Binding> =
            bindings.iter().filter_map(|binding| Binding::read(binding, &name)).collect();
        let spec = policy.decode::<ValidatingAdmissionPolicy>().ok()?.spec?;
        let variables = spec.variables.into_iter().flatten();
        let validations = spec.validations.into_iter().flatten();
        let parameters = spec.param_kind.map(|kind| {
            let version = kind.api_version.unwrap_or_default();
            let group = version.split_once('/').map_or("", |(group, _)| group);
            GroupKind::new(group, kind.kind.unwrap_or_default())
        });
        (!bindings.is_empty()).then_some(Self {
            name,
            ignores_failure: spec.failure_policy.as_deref() == Some("Ignore"),
            constraints: Matched::read(spec.match_constraints.unwrap_or_default()).ok()?,
            conditions: Condition::all(spec.match_conditions),
            variables: variables
                .filter_map(|one| Some((one.name, Expression::compile(&one.expression).ok()?)))
                .collect(),
            validations: validations
                .filter_map(|one| {
                    Some(Validation {
                        expression: Expression::compile(&one.expression).ok()?,
                        message: one.message.filter(|text| !text.is_empty()),
                        composed: one
                            .message_expression
                            .and_then(|it| Expression::compile(&it).ok()),
                        code: code(one.reason.as_deref()),
                    })
                })
                .collect(),
            parameters,
            bindings,
        })
    }

    /// Validates a change.
    ///
    /// # Errors
    /// A binding denies it.
    pub(super) async fn judge(
        &self,
        change: &Change<'_>,
        subject: &Subject<'_>,
    ) -> Result<(), Error> {
        let Some(version) = self.constraints.version(subject) else { return Ok(()) };
        let request = review::request(subject, change.objects.request(), version, &change.uid());
        for binding in &self.bindings {
            if binding.matched.as_ref().is_some_and(|matched| matched.version(subject).is_none()) {
                continue;
            }
            let faults: Vec<(u16, String)> = match self.parameters(change, subject, binding).await?
            {
                Ok(all) => all.iter().filter_map(|one| self.fault(&request, change, one)).collect(),
                Err(reason) => vec![(422, reason)],
            };
            for (code, reason) in faults {
                self.act(change, subject, binding, code, &reason)?;
            }
        }
        Ok(())
    }

    fn act(
        &self,
        change: &Change<'_>,
        subject: &Subject<'_>,
        binding: &Binding,
        code: u16,
        reason: &str,
    ) -> Result<(), Error> {
        let (policy, bound) = (&self.name, &binding.name);
        if binding.denies {
            let (plural, name) = (subject.info.qualified_plural(), &subject.object.metadata.name);
            return Err(change.rejected(code, format!(
                "{plural} {name:?} is forbidden: ValidatingAdmissionPolicy '{policy}' with binding \
                 '{bound}' denied request: {reason}"
            )));
        }
        if let Some(request) = change.objects.request().filter(|_| binding.warns) {
            request.warn(format!(
                "Validation failed for ValidatingAdmissionPolicy '{policy}' with binding '{bound}': {reason}"
            ));
        }
        tracing::info!(
            policy,
            binding = bound,
            reason,
            "a change violates a ValidatingAdmissionPolicy whose binding does not deny it"
        );
        Ok(())
    }

    /// The parameters for the expressions: the objects to which a binding refers, or null.
    async fn parameters(
        &self,
        change: &Change<'_>,
        subject: &Subject<'_>,
        binding: &Binding,
    ) -> Result<Result<Vec<Value>, String>, Error> {
        let (Some(kind), Some(reference)) = (&self.parameters, &binding.parameters) else {
            return Ok(Ok(vec![Value::Null]));
        };
        let info = change.objects.registry().kind(kind).filter(|info| info.namespaced);
        let own = reference.namespace.clone().filter(|it| !it.is_empty());
        let namespace = own.or_else(|| subject.object.metadata.namespace.clone());
        let namespace = namespace.filter(|_| info.is_some());
        let found = match reference.name.clone().filter(|name| !name.is_empty()) {
            Some(name) => match change.objects.get(kind, &ObjectKey { namespace, name }).await {
                Err(error) if error.is_not_found() => Vec::new(),
                found => vec![found?],
            },
            None => {
                let selector = reference.selector.as_ref().map(label_selector).transpose();
                let selector = selector.unwrap_or_default().unwrap_or_default();
                change.objects.list(kind, namespace.as_deref(), &selector).await?.items
            }
        };
        if found.is_empty() && reference.parameter_not_found_action.as_deref() != Some("Allow") {
            let reason = "no params found for policy binding with `Deny` parameterNotFoundAction";
            return Ok(Err(reason.to_owned()));
        }
        Ok(Ok(found.iter().map(|object| json!(object)).collect()))
    }

    /// The violation that the policy finds, with its status code.
    fn fault(
        &self,
        request: &Value,
        change: &Change<'_>,
        parameters: &Value,
    ) -> Option<(u16, String)> {
        let mut scope = scope(request);
        scope.set("params", parameters);
        let space =
            json!({ "metadata": { "name": request["namespace"], "labels": change.namespace } });
        scope.set(
            "namespaceObject",
            if request["namespace"].is_null() { &Value::Null } else { &space },
        );
        let failed = |reason: String| (!self.ignores_failure).then_some((422, reason));
        match Condition::hold(&self.conditions, &scope) {
            Ok(true) => {}
            Ok(false) => return None,
            Err(reason) => return failed(reason),
        }
        for (name, expression) in &self.variables {
            scope.define(name, expression);
        }
        self.validations.iter().find_map(|one| match one.expression.is_true(&scope) {
            Ok(true) => None,
            Ok(false) => Some((one.code, one.text(&scope))),
            Err(reason) => {
                failed(format!("expression '{}' resulted in error: {reason}", one.expression))
            }
        })
    }
}

impl Validation {
    fn text(&self, scope: &Scope) -> String {
        let composed = self.composed.as_ref().and_then(|composed| composed.text(scope));
        let composed = composed.filter(|text| !text.trim().is_empty());
        composed
            .or_else(|| self.message.clone())
            .unwrap_or_else(|| format!("failed expression: {}", self.expression.to_string().trim()))
    }
}

impl Binding {
    fn read(binding: &Object, policy: &str) -> Option<Self> {
        let spec = binding.decode::<ValidatingAdmissionPolicyBinding>().ok()?.spec;
        let does = |action: &str| spec.validation_actions.iter().any(|own| own == action);
        (spec.policy_name == policy).then(|| Self {
            name: binding.metadata.name.clone(),
            denies: does("Deny"),
            warns: does("Warn"),
            matched: spec.match_resources.clone().and_then(|it| Matched::read(it).ok()),
            parameters: spec.param_ref.clone(),
        })
    }
}

/// The status code for a reason.
fn code(reason: Option<&str>) -> u16 {
    match reason {
        Some("Unauthorized") => 401,
        Some("Forbidden") => 403,
        Some("RequestEntityTooLarge") => 413,
        _ => 422,
    }
}
