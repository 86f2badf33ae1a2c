//! Reads the table of the default roles and bindings, `roles.txt`.

use super::GROUP;
use crate::access::Rule;
use serde_json::{Value, json};

/// The annotation that keeps an object from being restored if it is `false`.
pub(super) const AUTOUPDATE: &str = "rbac.authorization.kubernetes.io/autoupdate";
/// The namespace of the roles that have one.
pub(super) const NAMESPACE: &str = "kube-system";

/// A role and the subjects of its binding.
#[derive(Default)]
struct Entry {
    kind: &'static str,
    name: &'static str,
    marks: Vec<&'static str>,
    rules: Vec<Rule>,
    subjects: Vec<Value>,
}

/// All default roles and bindings.
pub(super) fn all() -> Vec<Value> {
    let mut entries: Vec<Entry> = Vec::new();
    for line in include_str!("roles.txt").lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        match (&words[..], entries.last_mut()) {
            ([] | ["#", ..], _) => {}
            ([kind @ ("ClusterRole" | "Role"), name, marks @ ..], _) => {
                entries.push(Entry { kind, name, marks: marks.to_vec(), ..Entry::default() });
            }
            ([">", kind, name], Some(entry)) => entry.subjects.push(subject(kind, name)),
            (_, Some(entry)) => entry.rules.push(rule(line)),
            (_, None) => {}
        }
    }
    entries.iter().flat_map(|entry| [Some(entry.role()), entry.binding()]).flatten().collect()
}

fn rule(line: &str) -> Rule {
    let expand = |word| match word {
        "read" => vec!["get", "list", "watch"],
        "write" => vec!["create", "delete", "deletecollection", "patch", "update"],
        "core" => vec![""],
        other => vec![other],
    };
    let mut columns = line.split('|').map(|column| {
        column.split_whitespace().flat_map(expand).map(str::to_owned).collect::<Vec<_>>()
    });
    let mut next = || columns.next().unwrap_or_default();
    let (mut verbs, second, resources, resource_names) = (next(), next(), next(), next());
    verbs.sort();
    match resources.is_empty() {
        true => Rule { verbs, paths: second, ..Rule::default() },
        false => Rule { verbs, api_groups: second, resources, resource_names, paths: Vec::new() },
    }
}

fn subject(kind: &str, name: &str) -> Value {
    match kind {
        "ServiceAccount" => json!({ "kind": kind, "name": name, "namespace": NAMESPACE }),
        _ => json!({ "kind": kind, "apiGroup": GROUP, "name": name }),
    }
}

impl Entry {
    fn object(&self, kind: &str, name: &str) -> Value {
        let mut metadata = json!({
            "name": name, "annotations": { (AUTOUPDATE): "true" },
            "labels": { "kubernetes.io/bootstrapping": "rbac-defaults" },
        });
        if self.kind == "Role" {
            metadata["namespace"] = json!(NAMESPACE);
        }
        json!({ "apiVersion": format!("{GROUP}/v1"), "kind": kind, "metadata": metadata })
    }

    fn role(&self) -> Value {
        let mut role = self.object(self.kind, self.name);
        role["rules"] = json!(self.rules);
        for mark in &self.marks {
            if *mark == "aggregated" {
                let label = format!("{GROUP}/aggregate-to-{}", self.name);
                let selector = json!({ "matchLabels": { (label): "true" } });
                role["aggregationRule"] = json!({ "clusterRoleSelectors": [selector] });
            } else {
                role["metadata"]["labels"][format!("{GROUP}/{mark}")] = json!("true");
            }
        }
        role
    }

    fn binding(&self) -> Option<Value> {
        let is_prefixed = self.name.starts_with("system:") || self.kind == "ClusterRole";
        let name = format!("{}{}", if is_prefixed { "" } else { "system::" }, self.name);
        let mut binding = self.object(&format!("{}Binding", self.kind), &name);
        binding["roleRef"] = json!({ "apiGroup": GROUP, "kind": self.kind, "name": self.name });
        binding["subjects"] = json!(self.subjects);
        (!self.subjects.is_empty()).then_some(binding)
    }
}
