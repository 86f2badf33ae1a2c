//! Who may give parameters to an admission policy. A policy can copy them into a message or an object, so the writer of
//! a policy or binding must be allowed to read them.

use super::{Action, Caller};
use crate::protocol::response::Failure;
use quorate_resources::{Error, FieldError, FieldReason, GroupKind, KindInfo, Object, ObjectKey};
use serde_json::Value;

const GROUP: &str = "admissionregistration.k8s.io";
const PARAM_KIND: &str = "/spec/paramKind";
const PARAM_REF: &str = "/spec/paramRef";
const POLICY_NAME: &str = "/spec/policyName";

/// Rejects a policy or binding that newly refers to parameters which the caller may not read.
pub(super) async fn may_write(
    caller: &Caller,
    info: &KindInfo,
    new: &Object,
    old: Option<&Object>,
) -> Result<(), Failure> {
    if info.group != GROUP || caller.user.is_master() {
        return Ok(());
    }
    let is_changed = |path: &str| old.is_none_or(|old| old.pointer(path) != new.pointer(path));
    let given = |path: &str| new.pointer(path).is_some_and(Value::is_object);
    // Boxed, so that the future of any other write stays small.
    let fault = match info.kind.strip_suffix("Binding") {
        None if given(PARAM_KIND) && is_changed(PARAM_KIND) => {
            Box::pin(policy(caller, new)).await?
        }
        Some(kind) if given(PARAM_REF) && (is_changed(PARAM_REF) || is_changed(POLICY_NAME)) => {
            Box::pin(binding(caller, kind, new)).await?
        }
        _ => None,
    };
    let Some(fault) = fault else { return Ok(()) };
    Err(Error::Invalid { kind: new.group_kind(), key: new.key(), causes: vec![fault] }.into())
}

async fn policy(caller: &Caller, policy: &Object) -> Result<Option<FieldError>, Failure> {
    let action = reading(caller, "get", Some(policy)).await?.in_namespace("*").on("*");
    if caller.can(&action).await? {
        return Ok(None);
    }
    let message = format!(
        "user {} must have \"get\" permission on all objects of the referenced paramKind (kind={}, apiVersion={})",
        caller.user.name,
        text(policy, "/spec/paramKind/kind"),
        text(policy, "/spec/paramKind/apiVersion"),
    );
    Ok(Some(FieldError::new("spec.paramKind", FieldReason::Forbidden, message)))
}

/// `kind` is that of the binding's policy.
async fn binding(
    caller: &Caller,
    kind: &str,
    binding: &Object,
) -> Result<Option<FieldError>, Failure> {
    let kind = GroupKind::new(GROUP, kind);
    let key = ObjectKey::cluster(text(binding, POLICY_NAME));
    let policy = match caller.objects.get(&kind, &key).await {
        Err(error) if error.is_not_found() => None,
        found => Some(found?),
    };
    let name = text(binding, "/spec/paramRef/name");
    let verb = if name.is_empty() { "list" } else { "get" };
    let action = reading(caller, verb, policy.as_ref()).await?;
    let action = action.in_namespace(text(binding, "/spec/paramRef/namespace")).on(name);
    if caller.can(&action).await? {
        return Ok(None);
    }
    let lack = format!("user {} does not have {verb:?} permission", caller.user.name);
    let message = if policy.is_some() {
        format!("{lack} on the object referenced by paramRef")
    } else {
        format!(
            "unable to get policy {} to determine minimum required permissions and {lack} for all groups, versions \
             and resources",
            key.name
        )
    };
    Ok(Some(FieldError::new("spec.paramRef", FieldReason::Forbidden, message)))
}

/// Reading the parameters of a policy. What is not known of their resource may turn out to be any.
async fn reading(caller: &Caller, verb: &str, policy: Option<&Object>) -> Result<Action, Failure> {
    let Some(policy) = policy.filter(|it| it.pointer(PARAM_KIND).is_some_and(Value::is_object))
    else {
        return Ok(Action::resource(verb, "*", "*"));
    };
    let version = text(policy, "/spec/paramKind/apiVersion");
    let group = version.split_once('/').map_or("", |(group, _)| group);
    let kind = GroupKind::new(group, text(policy, "/spec/paramKind/kind"));
    let objects = caller.objects.for_kind(&kind).await?;
    let resource = objects.registry().kind(&kind).map_or("*", |info| info.plural.as_str());
    Ok(Action::resource(verb, group, resource))
}

fn text<'o>(object: &'o Object, path: &str) -> &'o str {
    object.pointer(path).and_then(Value::as_str).unwrap_or_default()
}
