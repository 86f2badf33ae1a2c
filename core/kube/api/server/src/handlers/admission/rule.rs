//! The rules by which webhooks and policies select changes. Pure.

use quorate_kinds::{LabelSelector, NamedRuleWithOperations, RuleWithOperations, label_selector};
use quorate_resources::{KindInfo, Object, Selector};
use quorate_types::SelectorError;
use std::collections::BTreeMap;

/// The properties of a change that rules can select.
#[derive(Clone, Copy, Debug)]
pub(super) struct Subject<'a> {
    /// `CREATE`, `UPDATE`, `DELETE` or `CONNECT`.
    pub(super) operation: &'static str,
    pub(super) info: &'a KindInfo,
    /// The version of the request if the kind has a definition, otherwise the stored one.
    pub(super) version: &'a str,
    pub(super) subresource: &'a str,
    /// The object after the change; for a deletion its last state.
    pub(super) object: &'a Object,
    pub(super) old: Option<&'a Object>,
    /// The labels of its namespace.
    pub(super) namespace: &'a BTreeMap<String, String>,
}

impl Subject<'_> {
    fn is_namespace(&self) -> bool {
        self.info.group.is_empty() && self.info.kind == "Namespace"
    }
}

/// A rule with operations and resources. `*` stands for all of them.
#[derive(Clone, Debug)]
pub(super) struct Rule {
    operations: Vec<String>,
    groups: Vec<String>,
    versions: Vec<String>,
    resources: Vec<String>,
    scope: String,
    names: Vec<String>,
}

impl From<RuleWithOperations> for Rule {
    fn from(rule: RuleWithOperations) -> Self {
        Self {
            operations: rule.operations.unwrap_or_default(),
            groups: rule.api_groups.unwrap_or_default(),
            versions: rule.api_versions.unwrap_or_default(),
            resources: rule.resources.unwrap_or_default(),
            scope: rule.scope.unwrap_or_default(),
            names: Vec::new(),
        }
    }
}

impl From<NamedRuleWithOperations> for Rule {
    fn from(rule: NamedRuleWithOperations) -> Self {
        Self {
            operations: rule.operations.unwrap_or_default(),
            groups: rule.api_groups.unwrap_or_default(),
            versions: rule.api_versions.unwrap_or_default(),
            resources: rule.resources.unwrap_or_default(),
            scope: rule.scope.unwrap_or_default(),
            names: rule.resource_names.unwrap_or_default(),
        }
    }
}

fn has(list: &[String], wanted: &str) -> bool {
    list.iter().any(|own| own == "*" || own == wanted)
}

/// The version in which a webhook or policy with these rules wants the object; `None` if they do not select the change.
/// It is that of the subject if a rule lists it. `is_exact` is the `matchPolicy` that accepts no other of a definition.
pub(super) fn version<'s>(
    rules: &[Rule],
    is_exact: bool,
    subject: &Subject<'s>,
) -> Option<&'s str> {
    let is_selected = |version: &&str| rules.iter().any(|rule| rule.selects(subject, version));
    if is_selected(&subject.version) {
        Some(subject.version)
    } else if is_exact && subject.info.is_defined() {
        None
    } else {
        subject.info.served_versions().filter(|it| *it != subject.version).find(is_selected)
    }
}

impl Rule {
    pub(super) fn everything() -> Self {
        let all = || vec!["*".to_owned()];
        Self {
            operations: all(),
            groups: all(),
            versions: all(),
            resources: vec!["*/*".to_owned()],
            scope: String::new(),
            names: Vec::new(),
        }
    }

    fn selects(&self, subject: &Subject<'_>, version: &str) -> bool {
        let info = subject.info;
        let is_meant = has(&self.operations, subject.operation)
            && has(&self.groups, &info.group)
            && self.resources.iter().any(|own| is_resource(own, &info.plural, subject.subresource))
            && (self.names.is_empty() || self.names.contains(&subject.object.metadata.name));
        let in_scope = match self.scope.as_str() {
            "Cluster" => !info.namespaced,
            "Namespaced" => info.namespaced,
            _ => true,
        };
        is_meant && in_scope && has(&self.versions, version)
    }
}

/// Whether an entry such as `pods`, `pods/*` or `*/scale` selects a resource.
fn is_resource(entry: &str, plural: &str, subresource: &str) -> bool {
    let (resource, part) = entry.split_once('/').unwrap_or((entry, ""));
    (resource == "*" || resource == plural) && (part == "*" || part == subresource)
}

/// Selects objects by their labels, and by those of their namespaces.
#[derive(Clone, Debug, Default)]
pub(super) struct Labelled {
    namespaces: Selector,
    objects: Selector,
}

impl Labelled {
    pub(super) fn new(
        namespaces: Option<&LabelSelector>,
        objects: Option<&LabelSelector>,
    ) -> Result<Self, SelectorError> {
        let read = |selector: Option<&LabelSelector>| {
            let selector = selector.map(label_selector).transpose();
            selector.map(Option::unwrap_or_default)
        };
        Ok(Self { namespaces: read(namespaces)?, objects: read(objects)? })
    }

    pub(super) fn matches(&self, subject: &Subject<'_>) -> bool {
        let labels = &subject.object.metadata.labels;
        let space = match (subject.is_namespace(), subject.info.namespaced) {
            (true, _) => self.namespaces.matches_map(labels),
            (false, true) => self.namespaces.matches_map(subject.namespace),
            (false, false) => true,
        };
        let old = subject.old.map(|old| &old.metadata.labels);
        space && [Some(labels), old].into_iter().flatten().any(|it| self.objects.matches_map(it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn wants(rule: Value, operation: &'static str, kind: &str, subresource: &str) -> bool {
        let registry = quorate_kinds::registry();
        let info = registry.by_name(kind).unwrap();
        let object =
            json!({ "apiVersion": info.api_version(), "kind": kind, "metadata": { "name": "a" } });
        let object = Object::from_value(object).unwrap();
        let rule: NamedRuleWithOperations = serde_json::from_value(rule).unwrap();
        let (old, namespace) = (None, &BTreeMap::new());
        let subject = Subject {
            operation,
            info,
            version: "v1",
            subresource,
            object: &object,
            old,
            namespace,
        };
        version(&[Rule::from(rule)], false, &subject).is_some()
    }

    #[test]
    fn rules_match_operations_and_resources() {
        let rule = |resources: &[&str], scope: &str| {
            json!({ "operations": ["CREATE", "UPDATE"], "apiGroups": ["", "apps"],
                "apiVersions": ["v1"], "resources": resources, "scope": scope })
        };
        for (resources, scope, operation, kind, part, expected) in [
            (&["pods"][..], "*", "CREATE", "Pod", "", true),
            (&["pods"], "*", "DELETE", "Pod", "", false),
            (&["pods"], "Cluster", "CREATE", "Pod", "", false),
            (&["pods"], "*", "UPDATE", "Pod", "ephemeralcontainers", false),
            (&["pods/*"], "*", "UPDATE", "Pod", "ephemeralcontainers", true),
            (&["*"], "Namespaced", "CREATE", "Namespace", "", false),
            (&["*/*"], "Namespaced", "CREATE", "Deployment", "", true),
            (&["*"], "*", "CREATE", "Job", "", false),
        ] {
            let found = wants(rule(resources, scope), operation, kind, part);
            assert_eq!(found, expected, "{resources:?} {scope} {operation} {kind}/{part}");
        }
    }
}
