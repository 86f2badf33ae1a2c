//! The variable `authorizer` of admission: `authorizer.group('').resource('pods').check('get').allowed()`.
//!
//! Authorizers are asynchronous, and evaluation is not. So `check` ends the evaluation with [`Error::Undecided`], and
//! the caller repeats it with the decision. The cost of a check allows two in an expression.

use super::Table;
use crate::Value;
use crate::cost::Cost;
use crate::error::{Error, Result};
use crate::value::Extension;
use quorate_types::name::{check_dns_label, check_dns_subdomain};

pub(crate) const AUTHORIZER: &str = "kubernetes.authorization.Authorizer";
pub(crate) const PATH_CHECK: &str = "kubernetes.authorization.PathCheck";
pub(crate) const GROUP_CHECK: &str = "kubernetes.authorization.GroupCheck";
pub(crate) const RESOURCE_CHECK: &str = "kubernetes.authorization.ResourceCheck";
pub(crate) const DECISION: &str = "kubernetes.authorization.Decision";

#[rustfmt::skip]
pub(super) const TABLE: Table = &[
    ("Authorizer.serviceAccount(string, string) -> Authorizer", Cost::Unit, service_account),
    ("Authorizer.path(string) -> PathCheck", Cost::Unit, |a| required(a, "path", PATH_CHECK, |it| &mut it.path)),
    ("Authorizer.group(string) -> GroupCheck", Cost::Unit, |a| set(a, GROUP_CHECK, |it| &mut it.group)),
    ("GroupCheck.resource(string) -> ResourceCheck", Cost::Unit,
        |a| required(a, "resource", RESOURCE_CHECK, |it| &mut it.resource)),
    ("ResourceCheck.subresource(string) -> ResourceCheck", Cost::Unit, |a| set(a, RESOURCE_CHECK, |it| &mut it.subresource)),
    ("ResourceCheck.namespace(string) -> ResourceCheck", Cost::Unit, |a| set(a, RESOURCE_CHECK, |it| &mut it.namespace)),
    ("ResourceCheck.name(string) -> ResourceCheck", Cost::Unit, |a| set(a, RESOURCE_CHECK, |it| &mut it.name)),
    ("ResourceCheck.fieldSelector(string) -> ResourceCheck", Cost::Selector,
        |a| set(a, RESOURCE_CHECK, |it| &mut it.field_selector)),
    ("ResourceCheck.labelSelector(string) -> ResourceCheck", Cost::Selector,
        |a| set(a, RESOURCE_CHECK, |it| &mut it.label_selector)),
    ("PathCheck.check(string) -> Decision; ResourceCheck.check(string) -> Decision", Cost::Fixed(350_000),
        |a| Err(Error::Undecided(Box::new(AccessCheck { verb: a[1].text()?.to_owned(), ..check(&a[0])? })))),
    ("Decision.allowed() -> bool", Cost::Unit, |a| Ok(matches!(decision(&a[0])?, Decision::Allowed(_)).into())),
    ("Decision.errored() -> bool", Cost::Unit, |a| Ok(matches!(decision(&a[0])?, Decision::Errored(_)).into())),
    ("Decision.reason() -> string", Cost::Unit, |a| explanation(&a[0], false)),
    ("Decision.error() -> string", Cost::Unit, |a| explanation(&a[0], true)),
];

/// What an expression asks the authorizer. Fields that it has not set are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AccessCheck {
    /// The namespace and name of a service account; `None` for the user of the request.
    pub service_account: Option<(String, String)>,
    /// The verb.
    pub verb: String,
    /// A path that is no resource. If it is set, the fields below are not.
    pub path: String,
    /// The API group.
    pub group: String,
    /// The resource: `pods`.
    pub resource: String,
    /// The subresource.
    pub subresource: String,
    /// The namespace.
    pub namespace: String,
    /// The name of an object.
    pub name: String,
    /// A field selector, as text.
    pub field_selector: String,
    /// A label selector, as text.
    pub label_selector: String,
}

/// The answer of the authorizer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Decision {
    /// It is allowed, for this reason.
    Allowed(String),
    /// It is not allowed, for this reason.
    NotAllowed(String),
    /// The authorizer has failed with this error.
    Errored(String),
}

impl AccessCheck {
    pub(crate) fn into_value(self, type_name: &'static str) -> Value {
        Extension::Check(type_name, self).into()
    }

    pub(crate) fn bytes(&self) -> usize {
        let Self {
            path,
            group,
            resource,
            subresource,
            namespace,
            name,
            field_selector,
            label_selector,
            ..
        } = self;
        [path, group, resource, subresource, namespace, name, field_selector, label_selector]
            .map(String::len)
            .iter()
            .sum()
    }
}

type Field = fn(&mut AccessCheck) -> &mut String;

fn check(value: &Value) -> Result<AccessCheck> {
    if let Some(Extension::Check(_, check)) = value.extension() {
        Ok(check.clone())
    } else {
        Err(Error::no_overload())
    }
}

fn set(operands: &[Value], type_name: &'static str, field: Field) -> Result<Value> {
    let mut check = check(&operands[0])?;
    operands[1].text()?.clone_into(field(&mut check));
    Ok(check.into_value(type_name))
}

fn required(
    operands: &[Value],
    name: &str,
    type_name: &'static str,
    field: Field,
) -> Result<Value> {
    if operands[1].text()?.trim().is_empty() {
        return Err(Error::failed(format!("{name} must not be empty")));
    }
    set(operands, type_name, field)
}

fn service_account(operands: &[Value]) -> Result<Value> {
    let (namespace, name) = (operands[1].text()?, operands[2].text()?);
    check_dns_subdomain(name).map_err(|_| Error::failed("Invalid service account name"))?;
    check_dns_label(namespace).map_err(|_| Error::failed("Invalid service account namespace"))?;
    let service_account = Some((namespace.to_owned(), name.to_owned()));
    Ok(AccessCheck { service_account, ..AccessCheck::default() }.into_value(AUTHORIZER))
}

fn decision(value: &Value) -> Result<&Decision> {
    if let Some(Extension::Decision(decision)) = value.extension() {
        Ok(decision)
    } else {
        Err(Error::no_overload())
    }
}

/// The error or the reason of a decision; it has only one of them.
fn explanation(value: &Value, wants_error: bool) -> Result<Value> {
    Ok(match (decision(value)?, wants_error) {
        (Decision::Allowed(text) | Decision::NotAllowed(text), false)
        | (Decision::Errored(text), true) => text.as_str().into(),
        _ => "".into(),
    })
}
