//! The accepted names and the conditions of a CustomResourceDefinition, with Kubernetes' reasons and messages. Pure.

use crate::objects::condition::{Condition, holding};
use crate::objects::{edit, field};
use quorate_kinds::ByteString;
use quorate_resources::Object;
use serde_json::{Value, json};

/// The names that are unique in a group: the field, the names that it competes with, and the reason of a conflict.
const NAMES: [(&str, &str, &str); 5] = [
    ("plural", "resource", "PluralConflict"),
    ("singular", "resource", "SingularConflict"),
    ("shortNames", "resource", "ShortNamesConflict"),
    ("kind", "kind", "KindConflict"),
    ("listKind", "kind", "ListKindConflict"),
];

/// The names that a definition holds, each in a form that is unique among all groups.
pub(super) fn claims(definition: &Object) -> Vec<String> {
    let accepted = &field::status(definition)["acceptedNames"];
    let mut claims = Vec::new();
    for (name, space, _) in NAMES {
        claims.extend(texts(&accepted[name]).map(|text| claim(definition, space, text)));
    }
    claims
}

/// Whether a definition has all the names that it asks for.
pub(super) fn has_its_names(definition: &Object) -> bool {
    definition.pointer("/spec/names") == definition.pointer("/status/acceptedNames")
}

/// Sets the accepted names and the conditions. `before` is the stored status, and `is_taken` tells whether another
/// definition holds one of the [`claims`].
pub(super) fn update(
    definition: &mut Object,
    before: &Value,
    is_taken: &dyn Fn(&str) -> bool,
    now: &str,
) {
    let (names, named) = accept_names(definition, &before["acceptedNames"], is_taken);
    let mut conditions = Vec::from_iter(approval(definition));
    if holding(before, "Established").is_none() {
        conditions.push(established(definition, named.holds));
    }
    conditions.push(named);
    let status = definition.body.entry("status").or_insert(Value::Null);
    edit::set(status, &["acceptedNames"], names);
    for condition in conditions {
        condition.set_in(status, now);
    }
}

/// A field with a name that is taken keeps what was accepted before. The condition tells of the last such field.
fn accept_names(
    definition: &Object,
    accepted: &Value,
    is_taken: &dyn Fn(&str) -> bool,
) -> (Value, Condition) {
    let mut names = definition.pointer("/spec/names").cloned().unwrap_or_else(|| json!({}));
    let mut condition = Condition::new("NamesAccepted", true, "NoConflicts", "no conflicts found");
    for (name, space, reason) in NAMES {
        let conflicts: Vec<String> = texts(&names[name])
            .filter(|text| is_taken(&claim(definition, space, text)))
            .filter(|text| texts(&accepted[name]).all(|own| own != *text))
            .map(|text| format!("{text:?} is already in use"))
            .collect();
        let message = match &conflicts[..] {
            [] => continue,
            [one] => one.clone(),
            many => format!("[{}]", many.join(", ")),
        };
        condition = Condition::new("NamesAccepted", false, reason, message);
        names[name] = accepted[name].clone();
    }
    (names, condition)
}

fn established(definition: &Object, has_names: bool) -> Condition {
    let path = "/spec/conversion/webhook/clientConfig/caBundle";
    let bundle = field::decoded::<ByteString>(definition.pointer(path)).0;
    let has_certificate = String::from_utf8_lossy(&bundle).contains("-----BEGIN CERTIFICATE-----");
    let (holds, reason, message) = if !has_names {
        (false, "NotAccepted", "not all names are accepted")
    } else if !bundle.is_empty() && !has_certificate {
        (false, "InvalidCABundle", "The conversion webhook CABundle is invalid")
    } else {
        (true, "InitialNamesAccepted", "the initial names have been accepted")
    };
    Condition::new("Established", holds, reason, message)
}

/// For the groups of the Kubernetes project. Validation accepts only a URL or a text that begins with `unapproved`.
fn approval(definition: &Object) -> Option<Condition> {
    const KIND: &str = "KubernetesAPIApprovalPolicyConformant";
    let text = definition.metadata.annotations.get("api-approved.kubernetes.io")?;
    let name = &definition.metadata.name;
    if !name.ends_with(".k8s.io") && !name.ends_with(".kubernetes.io") {
        return None;
    }
    Some(match text.starts_with("unapproved") {
        true => {
            Condition::new(KIND, false, "UnapprovedAnnotation", format!("not approved: {text:?}"))
        }
        false => Condition::new(KIND, true, "ApprovedAnnotation", format!("approved in {text}")),
    })
}

fn claim(definition: &Object, space: &str, name: &str) -> String {
    [field::text(definition, "/spec/group"), space, name].join("/")
}

/// A name, or the names in a list.
fn texts(value: &Value) -> impl Iterator<Item = &str> {
    let all = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    all.iter().filter_map(Value::as_str).filter(|text| !text.is_empty())
}
