//! The default roles and bindings.
//!
//! They are those of the Kubernetes documentation, and include resources that this server does not have.

use super::GROUP;
use super::policy::rules_of;
use crate::access::Rule;
use crate::access::rule::missing;
use quorate_resources::{Error, Object, Objects};
use serde_json::{Value, json};

const AUTOUPDATE: &str = "rbac.authorization.kubernetes.io/autoupdate";
/// The group of all nodes.
const NODES: &str = "system:nodes";
/// How often a write is repeated after conflicts with other processes.
const ATTEMPTS: u32 = 8;

const READ: &[&str] = &["get", "list", "watch"];
const WRITE: &[&str] = &["create", "delete", "deletecollection", "patch", "update"];
const MANAGE: &[&str] =
    &["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"];

/// Workloads and related resources, which `edit` may write and `view` may read.
const WORKLOADS: &[(&str, &[&str])] = &[
    (
        "",
        &[
            "configmaps",
            "endpoints",
            "persistentvolumeclaims",
            "pods",
            "replicationcontrollers",
            "replicationcontrollers/scale",
            "serviceaccounts",
            "services",
        ],
    ),
    (
        "apps",
        &[
            "daemonsets",
            "deployments",
            "deployments/scale",
            "replicasets",
            "replicasets/scale",
            "statefulsets",
            "statefulsets/scale",
        ],
    ),
    ("autoscaling", &["horizontalpodautoscalers"]),
    ("batch", &["cronjobs", "jobs"]),
    ("networking.k8s.io", &["ingresses", "networkpolicies"]),
    ("policy", &["poddisruptionbudgets"]),
];

/// Further resources that `view` may read.
const VIEW_ONLY: &[(&str, &[&str])] = &[
    (
        "",
        &[
            "bindings",
            "events",
            "limitranges",
            "namespaces",
            "namespaces/status",
            "persistentvolumeclaims/status",
            "pods/log",
            "pods/status",
            "replicationcontrollers/status",
            "resourcequotas",
            "resourcequotas/status",
            "services/status",
        ],
    ),
    (
        "apps",
        &[
            "controllerrevisions",
            "daemonsets/status",
            "deployments/status",
            "replicasets/status",
            "statefulsets/status",
        ],
    ),
    ("autoscaling", &["horizontalpodautoscalers/status"]),
    ("batch", &["cronjobs/status", "jobs/status"]),
    ("discovery.k8s.io", &["endpointslices"]),
    ("networking.k8s.io", &["ingresses/status"]),
    ("metrics.k8s.io", &["nodes", "pods"]),
    ("policy", &["poddisruptionbudgets/status"]),
];

fn rules(verbs: &[&str], table: &[(&str, &[&str])]) -> Vec<Rule> {
    table.iter().map(|(group, resources)| Rule::new(verbs, group, resources)).collect()
}

fn view() -> Vec<Rule> {
    [rules(READ, WORKLOADS), rules(READ, VIEW_ONLY)].concat()
}

fn edit() -> Vec<Rule> {
    let reach = ["pods/attach", "pods/exec", "pods/portforward", "pods/proxy", "services/proxy"];
    let own = vec![
        Rule::new(READ, "", &reach),
        Rule::new(READ, "", &["secrets"]),
        Rule::new(&["impersonate"], "", &["serviceaccounts"]),
        Rule::new(WRITE, "", &reach),
        Rule::new(WRITE, "", &["secrets", "events"]),
        Rule::new(&["create"], "", &["pods/eviction", "serviceaccounts/token"]),
        Rule::new(
            &["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"],
            "coordination.k8s.io",
            &["leases"],
        ),
    ];
    [own, rules(WRITE, WORKLOADS)].concat()
}

fn admin() -> Vec<Rule> {
    vec![
        Rule::new(&["create"], "authorization.k8s.io", &["localsubjectaccessreviews"]),
        Rule::new(MANAGE, GROUP, &["rolebindings", "roles"]),
    ]
}

fn node() -> Vec<Rule> {
    vec![
        Rule::new(&["create"], "authentication.k8s.io", &["tokenreviews"]),
        Rule::new(
            &["create"],
            "authorization.k8s.io",
            &["localsubjectaccessreviews", "subjectaccessreviews"],
        ),
        Rule::new(READ, "", &["services", "configmaps", "secrets"]),
        Rule::new(READ, "", &["persistentvolumeclaims", "persistentvolumes"]),
        // An agent removes its finalizer after it has removed the directory of a local volume.
        Rule::new(&["update"], "", &["persistentvolumes"]),
        Rule::new(&["create", "get", "list", "watch", "update", "patch", "delete"], "", &["nodes"]),
        Rule::new(&["patch", "update"], "", &["nodes/status", "pods/status"]),
        Rule::new(&["create", "get", "patch", "update"], "", &["events"]),
        Rule::new(&["get", "list", "watch", "create", "delete"], "", &["pods"]),
        Rule::new(&["create"], "", &["pods/eviction", "serviceaccounts/token"]),
        // A node identifies the cluster by the uid of a namespace.
        Rule::new(&["get"], "", &["namespaces", "serviceaccounts"]),
        Rule::new(
            &["create", "delete", "get", "patch", "update"],
            "coordination.k8s.io",
            &["leases"],
        ),
        Rule::new(READ, "node.k8s.io", &["runtimeclasses"]),
        Rule::new(&["create", "get", "patch", "update"], "quorate.dev", &["nodeusages"]),
        Rule::new(&["create", "get", "patch", "update"], "storage.k8s.io", &["csinodes"]),
    ]
}

fn node_proxier() -> Vec<Rule> {
    vec![
        Rule::new(&["list", "watch"], "", &["services", "endpoints"]),
        Rule::new(READ, "", &["nodes"]),
        Rule::new(&["create", "patch", "update"], "", &["events"]),
        Rule::new(&["list", "watch"], "discovery.k8s.io", &["endpointslices"]),
    ]
}

/// Join tokens may request the certificate of their node.
fn node_bootstrapper() -> Vec<Rule> {
    let verbs = ["create", "get", "list", "watch"];
    vec![Rule::new(&verbs, "certificates.k8s.io", &["certificatesigningrequests"])]
}

fn basic_user() -> Vec<Rule> {
    vec![
        Rule::new(
            &["create"],
            "authorization.k8s.io",
            &["selfsubjectaccessreviews", "selfsubjectrulesreviews"],
        ),
        Rule::new(&["create"], "authentication.k8s.io", &["selfsubjectreviews"]),
    ]
}

fn discovery() -> Vec<Rule> {
    vec![Rule::paths(&[
        "/api",
        "/api/*",
        "/apis",
        "/apis/*",
        "/healthz",
        "/livez",
        "/openapi",
        "/openapi/*",
        "/readyz",
        "/version",
        "/version/",
    ])]
}

fn public_info() -> Vec<Rule> {
    vec![Rule::paths(&["/healthz", "/livez", "/readyz", "/version", "/version/"])]
}

fn monitoring() -> Vec<Rule> {
    let paths =
        ["/healthz", "/healthz/*", "/livez", "/livez/*", "/metrics", "/readyz", "/readyz/*"];
    vec![Rule::paths(&paths)]
}

fn role(name: &str, rules: &[Rule], labels: &[(&str, &str)]) -> Value {
    let mut role = json!({
        "apiVersion": format!("{GROUP}/v1"), "kind": "ClusterRole",
        "metadata": {
            "name": name, "annotations": { (AUTOUPDATE): "true" },
            "labels": { "kubernetes.io/bootstrapping": "rbac-defaults" },
        },
        "rules": rules,
    });
    for (key, value) in labels {
        role["metadata"]["labels"][*key] = json!(value);
    }
    role
}

/// An aggregated role: it has the rules of all roles with its label.
fn gathering(name: &str, also_in: &[(&str, &str)]) -> Value {
    let mut role = role(name, &[], also_in);
    let label = format!("{GROUP}/aggregate-to-{name}");
    role["aggregationRule"] =
        json!({ "clusterRoleSelectors": [{ "matchLabels": { (label): "true" } }] });
    role
}

fn binding(role: &str, groups: &[&str]) -> Value {
    let group = |name: &&str| json!({ "kind": "Group", "apiGroup": GROUP, "name": name });
    json!({
        "apiVersion": format!("{GROUP}/v1"), "kind": "ClusterRoleBinding",
        "metadata": {
            "name": role, "annotations": { (AUTOUPDATE): "true" },
            "labels": { "kubernetes.io/bootstrapping": "rbac-defaults" },
        },
        "roleRef": { "apiGroup": GROUP, "kind": "ClusterRole", "name": role },
        "subjects": groups.iter().map(group).collect::<Vec<_>>(),
    })
}

/// All default roles and bindings.
fn all() -> Vec<Value> {
    let to_admin = ("rbac.authorization.k8s.io/aggregate-to-admin", "true");
    let to_edit = ("rbac.authorization.k8s.io/aggregate-to-edit", "true");
    let to_view = ("rbac.authorization.k8s.io/aggregate-to-view", "true");
    vec![
        role("cluster-admin", &Rule::everything(), &[]),
        gathering("admin", &[]),
        gathering("edit", &[to_admin]),
        gathering("view", &[to_edit]),
        role("system:aggregate-to-admin", &admin(), &[to_admin]),
        role("system:aggregate-to-edit", &edit(), &[to_edit]),
        role("system:aggregate-to-view", &view(), &[to_view]),
        role("system:basic-user", &basic_user(), &[]),
        role("system:discovery", &discovery(), &[]),
        role("system:public-info-viewer", &public_info(), &[]),
        role("system:monitoring", &monitoring(), &[]),
        role("system:node", &node(), &[]),
        role("system:node-bootstrapper", &node_bootstrapper(), &[]),
        role("system:node-proxier", &node_proxier(), &[]),
        binding("cluster-admin", &["system:masters"]),
        binding("system:basic-user", &["system:authenticated"]),
        binding("system:discovery", &["system:authenticated"]),
        binding("system:public-info-viewer", &["system:authenticated", "system:unauthenticated"]),
        binding("system:monitoring", &["system:monitoring"]),
        binding("system:node", &[NODES]),
        binding("system:node-bootstrapper", &["system:bootstrappers"]),
        // The proxy of a node runs within its agent.
        binding("system:node-proxier", &[NODES]),
    ]
}

/// Removes the group of all nodes from a default binding.
pub(super) fn unbind_nodes(binding: &mut Object) {
    let name = binding.metadata.name.as_str();
    if binding.kind != "ClusterRoleBinding"
        || !["system:node", "system:node-proxier"].contains(&name)
    {
        return;
    }
    if let Some(Value::Array(subjects)) = binding.body.get_mut("subjects") {
        subjects.retain(|subject| subject["kind"] != "Group" || subject["name"] != NODES);
    }
}

/// Creates missing objects, and adds missing rules and subjects to existing ones.
pub(super) async fn run(objects: &Objects) -> Result<(), Error> {
    for wanted in all() {
        let wanted = Object::from_value(wanted).map_err(|fault| Error::Malformed {
            what: "a role that every cluster has".to_owned(),
            message: fault.to_string(),
        })?;
        ensure(objects, &wanted).await?;
    }
    Ok(())
}

async fn ensure(objects: &Objects, wanted: &Object) -> Result<(), Error> {
    let mut last = None;
    for _ in 0..ATTEMPTS {
        let outcome = match objects.get(&wanted.group_kind(), &wanted.key()).await {
            Ok(live) => match extended(&live, wanted) {
                Some(next) => objects.update(next).await.map(drop),
                None => return Ok(()),
            },
            Err(Error::NotFound { .. }) => objects.create(wanted.clone()).await.map(drop),
            Err(error) => Err(error),
        };
        match outcome {
            Err(error @ (Error::AlreadyExists { .. } | Error::Conflict { .. })) => {
                last = Some(error);
            }
            outcome => return outcome,
        }
    }
    last.map_or(Ok(()), Err)
}

/// The object with missing rules and subjects added; `None` if it is complete or must not be updated.
fn extended(live: &Object, wanted: &Object) -> Option<Object> {
    if live.metadata.annotations.get(AUTOUPDATE).is_some_and(|text| text == "false") {
        return None;
    }
    let mut next = live.clone();
    let lacks = missing(&rules_of(live)?, &rules_of(wanted)?);
    if !lacks.is_empty() && !wanted.body.contains_key("aggregationRule") {
        let rules = next.body.entry("rules").or_insert_with(|| json!([]));
        rules.as_array_mut()?.extend(lacks.iter().map(|rule| json!(rule)));
    }
    let wanted = wanted.body.get("subjects").and_then(Value::as_array).into_iter().flatten();
    for subject in wanted {
        let subjects = next.body.entry("subjects").or_insert_with(|| json!([]));
        let subjects = subjects.as_array_mut()?;
        if !subjects.contains(subject) {
            subjects.push(subject.clone());
        }
    }
    (next != *live).then_some(next)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{Action, Policy, User, Verdict};

    fn policy(more: &[Value]) -> Policy {
        let objects: Vec<Object> = all()
            .into_iter()
            .chain(more.to_vec())
            .map(|it| Object::from_value(it).unwrap())
            .collect();
        Policy::new(&objects)
    }

    #[test]
    fn default_roles_and_bindings_are_valid() {
        let registry = quorate_kinds::registry();
        for value in all() {
            let mut object = Object::from_value(value).unwrap();
            let info = registry.resolve(&object.api_version, &object.kind).unwrap();
            (info.check)(&object).unwrap();
            info.fill(&mut object);
            assert!(info.faults(&object, None).is_empty(), "{}", object.metadata.name);
            (info.name_rule)(&object.metadata.name).unwrap();
        }
    }

    #[test]
    fn admin_includes_edit_and_edit_includes_view() {
        let bound = |role: &str| {
            json!({ "apiVersion": format!("{GROUP}/v1"), "kind": "RoleBinding",
                "metadata": { "name": role, "namespace": "shop" },
                "roleRef": { "kind": "ClusterRole", "name": role },
                "subjects": [{ "kind": "User", "name": role }] })
        };
        let policy = policy(&["view", "edit", "admin", "cluster-admin"].map(bound));
        let may = |user: &str, verb: &str, group: &str, resource: &str| {
            let action = Action::resource(verb, group, resource).in_namespace("shop");
            matches!(policy.decide(&User::new(user), &action), Verdict::Allow(_))
        };
        let cases: [(&str, &str, &str, &[&str]); 6] = [
            ("list", "", "pods", &["view", "edit", "admin"]),
            ("list", "apps", "deployments", &["view", "edit", "admin"]),
            ("create", "apps", "deployments", &["edit", "admin"]),
            ("get", "", "secrets", &["edit", "admin"]),
            ("create", GROUP, "rolebindings", &["admin"]),
            ("create", "", "nodes", &[]),
        ];
        for (verb, group, resource, who) in cases {
            for user in ["view", "edit", "admin", "cluster-admin", "nobody"] {
                let expected = who.contains(&user) || user == "cluster-admin";
                assert_eq!(may(user, verb, group, resource), expected, "{user} {verb} {resource}");
            }
        }
    }

    #[test]
    fn nodes_have_roles_only_where_nobody_else_authorizes_them() {
        let node = User::new("system:node:a").with_group(NODES);
        let list = Action::resource("list", "", "secrets");
        assert!(matches!(policy(&[]).decide(&node, &list), Verdict::Allow(_)));
        let mut objects: Vec<Object> =
            all().into_iter().map(|it| Object::from_value(it).unwrap()).collect();
        objects.iter_mut().for_each(unbind_nodes);
        let policy = Policy::new(&objects);
        assert!(policy.rules(&node, "").is_empty());
        let joining = User::new("system:bootstrap:abcdef").with_group("system:bootstrappers");
        let ask =
            |group, resource| policy.decide(&joining, &Action::resource("create", group, resource));
        assert!(matches!(
            ask("certificates.k8s.io", "certificatesigningrequests"),
            Verdict::Allow(_)
        ));
        assert!(matches!(ask("", "pods"), Verdict::NoOpinion(_)));
    }

    #[test]
    fn default_roles_are_restored_unless_autoupdate_is_off() {
        let wanted = Object::from_value(role("r", &basic_user(), &[])).unwrap();
        assert_eq!(extended(&wanted, &wanted), None);
        let mut less = wanted.clone();
        less.body["rules"].as_array_mut().unwrap().remove(0);
        let back = extended(&less, &wanted).unwrap();
        assert!(missing(&rules_of(&back).unwrap(), &rules_of(&wanted).unwrap()).is_empty());
        less.metadata.annotations.insert(AUTOUPDATE.to_owned(), "false".to_owned());
        assert_eq!(extended(&less, &wanted), None);
        let wanted = Object::from_value(binding("r", &["a", "b"])).unwrap();
        let mut less = wanted.clone();
        less.body["subjects"].as_array_mut().unwrap().remove(0);
        assert_eq!(extended(&less, &wanted).unwrap().body["subjects"].as_array().unwrap().len(), 2);
    }
}
