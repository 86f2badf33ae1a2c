//! What validating and mutating admission policies have in common: the changes to which their bindings apply them,
//! their parameters, their variables and their match conditions.

use super::condition::{Condition, Expression, Scope};
use super::configured::{ByName, log_unreadable};
use super::rule::{self, Labelled, Rule, Subject};
use super::{Change, review};
use crate::BoxError;
use quorate_cel::Program;
use quorate_kinds::k8s_openapi::api::admissionregistration::v1::Variable;
use quorate_kinds::{
    MatchResources, MutatingAdmissionPolicySpec, NamedRuleWithOperations, ParamRef,
    ValidatingAdmissionPolicyBindingSpec, label_selector,
};
use quorate_resources::{Error, GroupKind, Object, ObjectKey, Objects, decode_stored};
use quorate_store::{Consistency, RangeRequest};
use quorate_types::{ContextError, SelectorError};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

const NAMESPACE_OBJECT: &str = "namespaceObject";

/// A compiled policy, without its validations or mutations.
#[derive(Debug)]
pub(super) struct Policy {
    pub(super) name: String,
    pub(super) ignores_failure: bool,
    constraints: Matched,
    conditions: Vec<Condition>,
    variables: Vec<(String, Arc<Program>)>,
    reads_namespace: bool,
    parameters: Option<GroupKind>,
    /// Why it cannot be read.
    defect: Option<String>,
}

#[derive(Debug)]
pub(super) struct Binding {
    pub(super) name: String,
    pub(super) policy: String,
    /// None for a mutating policy.
    pub(super) actions: Vec<String>,
    matched: Option<Matched>,
    parameters: Option<ParamRef>,
    /// Why it cannot be read.
    defect: Option<String>,
}

/// The resources to which a policy or binding applies.
#[derive(Debug, Default)]
struct Matched {
    rules: Vec<Rule>,
    excluded: Vec<Rule>,
    is_exact: bool,
    labelled: Labelled,
}

impl Matched {
    fn read(resources: MatchResources) -> Result<Self, SelectorError> {
        let (namespaces, objects) = (&resources.namespace_selector, &resources.object_selector);
        let labelled = Labelled::new(namespaces.as_ref(), objects.as_ref())?;
        let rules = |rules: Option<Vec<NamedRuleWithOperations>>| -> Vec<Rule> {
            rules.into_iter().flatten().map(Rule::from).collect()
        };
        let (wanted, excluded) = (resources.resource_rules, resources.exclude_resource_rules);
        let is_exact = resources.match_policy.as_deref() == Some("Exact");
        Ok(Self { rules: rules(wanted), excluded: rules(excluded), is_exact, labelled })
    }

    /// For an object that cannot be read as a whole. If this part cannot either, it selects everything.
    fn salvage(resources: &Value) -> Self {
        let resources = MatchResources::deserialize(resources).ok();
        resources.and_then(|it| Self::read(it).ok()).unwrap_or_default()
    }

    /// The version in which the object is wanted; `None` if it is not selected. Without rules, all resources are.
    fn version<'s>(&self, subject: &Subject<'s>) -> Option<&'s str> {
        let find = |rules: &[Rule]| rule::version(rules, self.is_exact, subject);
        let all = self.rules.is_empty().then_some(subject.version);
        let version = find(&self.rules).or(all)?;
        (find(&self.excluded).is_none() && self.labelled.matches(subject)).then_some(version)
    }
}

impl Policy {
    /// Reads a policy of either kind, which has these further expressions.
    pub(super) fn read(policy: &Object, expressions: &[&Expression]) -> Result<Self, BoxError> {
        // This type has all common fields, and ignores the others.
        let spec = MutatingAdmissionPolicySpec::deserialize(spec_of(policy))?;
        let parameters = spec.param_kind.map(|kind| {
            let version = kind.api_version.unwrap_or_default();
            let group = version.split_once('/').map_or("", |(group, _)| group);
            GroupKind::new(group, kind.kind.unwrap_or_default())
        });
        let conditions = Condition::all(spec.match_conditions);
        let variables = spec.variables.into_iter().flatten();
        let parse = |it: Variable| match Program::parse(&it.expression) {
            Ok(program) => Ok((it.name, Arc::new(program))),
            Err(error) => Err(format!("the variable {}: {error}", it.name)),
        };
        let variables: Vec<_> = variables.map(parse).collect::<Result<_, _>>()?;
        let reads_namespace = expressions.iter().any(|it| it.mentions(NAMESPACE_OBJECT))
            || conditions.iter().any(|it| it.0.mentions(NAMESPACE_OBJECT))
            || variables.iter().any(|(_, it)| it.mentions(NAMESPACE_OBJECT));
        Ok(Self {
            name: policy.metadata.name.clone(),
            ignores_failure: spec.failure_policy.as_deref() == Some("Ignore"),
            constraints: Matched::read(spec.match_constraints.unwrap_or_default())?,
            conditions,
            variables,
            reads_namespace,
            parameters,
            defect: None,
        })
    }

    /// Stands for a policy that cannot be read.
    pub(super) fn unreadable(policy: &Object, reason: &dyn Display) -> Self {
        log_unreadable(policy, reason);
        let spec = spec_of(policy);
        Self {
            name: policy.metadata.name.clone(),
            ignores_failure: spec["failurePolicy"] == "Ignore",
            constraints: Matched::salvage(&spec["matchConstraints"]),
            conditions: Vec::new(),
            variables: Vec::new(),
            reads_namespace: false,
            parameters: None,
            defect: Some(format!("the policy cannot be read: {reason}")),
        }
    }

    /// The version in which it wants the object, and the bindings that apply it to the change; `None` if none does.
    pub(super) fn select<'b, 's>(
        &self,
        bindings: &'b ByName<Binding>,
        subject: &Subject<'s>,
    ) -> Option<(&'s str, Vec<&'b Binding>)> {
        let version = self.constraints.version(subject)?;
        let applies = |binding: &&Binding| {
            binding.matched.as_ref().is_none_or(|it| it.version(subject).is_some())
        };
        let bindings: Vec<&Binding> = bindings.values().map(|it| &**it).filter(applies).collect();
        (!bindings.is_empty()).then_some((version, bindings))
    }

    /// All that its expressions can refer to, except `params`.
    pub(super) async fn scope<'c>(
        &self,
        change: &Change<'c>,
        subject: &Subject<'_>,
        version: &str,
    ) -> Result<Scope<'c>, Error> {
        let request = review::request(subject, change.objects.request(), version, &change.uid());
        let mut scope = Scope::new(change, &request);
        if self.reads_namespace
            && let Some(name) = subject.object.metadata.namespace.as_deref()
        {
            let namespace = namespace(change.objects, name, subject.namespace).await?;
            scope.activation.bind(NAMESPACE_OBJECT, quorate_cel::Value::from_json(&namespace));
        }
        for (name, program) in &self.variables {
            scope.activation.define(name, Arc::clone(program));
        }
        Ok(scope)
    }

    /// Whether its match conditions hold.
    pub(super) async fn matches(&self, scope: &mut Scope<'_>) -> Result<bool, ContextError> {
        Condition::hold(&self.conditions, scope).await
    }

    /// The parameters for the expressions: the objects to which a binding refers, or null.
    pub(super) async fn parameters(
        &self,
        change: &Change<'_>,
        subject: &Subject<'_>,
        binding: &Binding,
    ) -> Result<Result<Vec<Value>, ContextError>, Error> {
        if let Some(defect) = self.defect.as_ref().or(binding.defect.as_ref()) {
            return Ok(Err(defect.clone().into()));
        }
        let (Some(kind), Some(reference)) = (&self.parameters, &binding.parameters) else {
            return Ok(Ok(vec![Value::Null]));
        };
        // The handle of a controller does not know the kinds of definitions.
        let objects = change.objects.for_kind(kind).await?;
        let Some(info) = objects.registry().kind(kind) else {
            return Ok(Err(
                format!("failed to find resource referenced by paramKind: '{kind}'").into()
            ));
        };
        let own = reference.namespace.clone().filter(|it| !it.is_empty());
        let namespace = own.or_else(|| subject.object.metadata.namespace.clone());
        let namespace = namespace.filter(|_| info.namespaced);
        let found = match reference.name.clone().filter(|name| !name.is_empty()) {
            Some(name) => match objects.get(kind, &ObjectKey { namespace, name }).await {
                Err(error) if error.is_not_found() => Vec::new(),
                found => vec![found?],
            },
            None => {
                let selector = match reference.selector.as_ref().map(label_selector).transpose() {
                    Ok(selector) => selector.unwrap_or_default(),
                    Err(error) => return Ok(Err(format!("paramRef.selector: {error}").into())),
                };
                objects.list(kind, namespace.as_deref(), &selector).await?.items
            }
        };
        if found.is_empty() && reference.parameter_not_found_action.as_deref() != Some("Allow") {
            let reason = "no params found for policy binding with `Deny` parameterNotFoundAction";
            return Ok(Err(reason.into()));
        }
        Ok(Ok(found.iter().map(|object| json!(object)).collect()))
    }
}

impl Binding {
    /// Reads a binding of either kind. That of a mutating policy has no fields that the other lacks.
    pub(super) fn read(binding: &Object) -> Self {
        Self::decode(binding).unwrap_or_else(|reason| {
            log_unreadable(binding, &reason);
            let spec = spec_of(binding);
            Self {
                policy: spec["policyName"].as_str().unwrap_or_default().to_owned(),
                name: binding.metadata.name.clone(),
                actions: Vec::new(),
                matched: Some(Matched::salvage(&spec["matchResources"])),
                parameters: None,
                defect: Some(format!("the binding cannot be read: {reason}")),
            }
        })
    }

    fn decode(binding: &Object) -> Result<Self, BoxError> {
        let spec = ValidatingAdmissionPolicyBindingSpec::deserialize(spec_of(binding))?;
        Ok(Self {
            policy: spec.policy_name,
            name: binding.metadata.name.clone(),
            actions: spec.validation_actions,
            matched: spec.match_resources.map(Matched::read).transpose()?,
            parameters: spec.param_ref,
            defect: None,
        })
    }

    pub(super) fn does(&self, action: &str) -> bool {
        self.actions.iter().any(|own| own == action)
    }
}

fn spec_of(object: &Object) -> &Value {
    object.body.get("spec").unwrap_or(&Value::Null)
}

/// The value of `namespaceObject`, from this server's own member of the store.
async fn namespace(
    objects: &Objects,
    name: &str,
    labels: &BTreeMap<String, String>,
) -> Result<Value, Error> {
    let info = objects.registry().require(&GroupKind::new("", "Namespace"))?;
    let mut request = RangeRequest::key(info.storage_key(&ObjectKey::cluster(name)));
    request.consistency = Consistency::Serializable;
    let found = objects.store().range(request).await?;
    let found = found.kvs.first().map(decode_stored).transpose()?;
    let mut namespace =
        found.map_or_else(|| json!({ "metadata": { "name": name } }), |it| json!(it));
    namespace["metadata"]["labels"] = json!(labels);
    Ok(namespace)
}
