//! Creates the default roles and bindings, and restores what they lack.

use super::defaults::{AUTOUPDATE, NAMESPACE, all};
use super::policy::rules_of;
use crate::access::rule::missing;
use futures::future::join_all;
use quorate_kinds::Namespace;
use quorate_resources::{Error, Kind, Object, ObjectKey, Objects};
use serde_json::{Value, json};

/// The group of all nodes.
const NODES: &str = "system:nodes";
/// How often a write is repeated after conflicts with other processes.
const ATTEMPTS: u32 = 8;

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
    // A webhook whose pods cannot run before the API does must not keep an upgraded server from starting.
    let objects = &objects.without_admission();
    if objects.registry().kind(&Namespace::group_kind()).is_some() {
        ensure(objects, &Object::new::<Namespace>(ObjectKey::cluster(NAMESPACE))).await?;
    }
    let written = all().into_iter().map(|wanted| async move {
        let wanted = Object::from_value(wanted).map_err(|fault| Error::Malformed {
            what: "a role that every cluster has".to_owned(),
            message: fault.to_string(),
        })?;
        ensure(objects, &wanted).await
    });
    join_all(written).await.into_iter().collect()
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
        list(&mut next, "rules")?.extend(lacks.iter().map(|rule| json!(rule)));
    }
    let wanted = wanted.body.get("subjects").and_then(Value::as_array).into_iter().flatten();
    for subject in wanted {
        let subjects = list(&mut next, "subjects")?;
        if !subjects.contains(subject) {
            subjects.push(subject.clone());
        }
    }
    (next != *live).then_some(next)
}

/// A list of an object, which is created if it is missing or null.
fn list<'o>(object: &'o mut Object, field: &str) -> Option<&'o mut Vec<Value>> {
    let list = object.body.entry(field).or_insert(Value::Null);
    if list.is_null() {
        *list = json!([]);
    }
    list.as_array_mut()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::rbac::GROUP;
    use crate::access::{Action, Policy, User, Verdict};

    fn default(kind: &str, name: &str) -> Object {
        let is_meant = |it: &Value| it["kind"] == kind && it["metadata"]["name"] == name;
        Object::from_value(all().into_iter().find(is_meant).unwrap()).unwrap()
    }

    fn parsed(values: Vec<Value>) -> Vec<Object> {
        values.into_iter().map(|it| Object::from_value(it).unwrap()).collect()
    }

    fn policy(more: &[Value]) -> Policy {
        Policy::new(&parsed([all(), more.to_vec()].concat()))
    }

    #[test]
    fn default_roles_and_bindings_are_valid() {
        let registry = quorate_kinds::registry();
        for mut object in parsed(all()) {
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
    fn system_users_have_their_permissions_and_no_others() {
        let policy = policy(&[]);
        let scheduler = User::new("system:kube-scheduler");
        let account = User::service_account("shop", "robot");
        let map = |name| Action::resource("get", "", "configmaps").in_namespace(NAMESPACE).on(name);
        let leases = Action::resource("update", "coordination.k8s.io", "leases");
        for (user, action, expected) in [
            (&scheduler, Action::resource("watch", "resource.k8s.io", "resourceslices"), true),
            (&scheduler, Action::resource("list", "apps", "replicasets"), true),
            (&scheduler, Action::resource("patch", "", "persistentvolumes"), true),
            (&scheduler, Action::resource("list", "", "secrets"), false),
            (&scheduler, leases.clone().in_namespace("shop").on("kube-scheduler"), true),
            (&scheduler, leases.in_namespace("shop").on("other"), false),
            (&scheduler, map("extension-apiserver-authentication"), true),
            (&scheduler, map("other"), false),
            (&account, map("extension-apiserver-authentication"), false),
            (&account, Action::path("get", "/openid/v1/jwks"), true),
            (&User::anonymous(), Action::path("get", "/openid/v1/jwks"), false),
        ] {
            let is_allowed = matches!(policy.decide(user, &action), Verdict::Allow(_));
            assert_eq!(is_allowed, expected, "{} {action}", user.name);
        }
    }

    #[tokio::test]
    async fn a_cluster_of_an_earlier_release_gets_new_roles_and_rules_once() {
        let (_, objects) = crate::access::tests::objects();
        let mut old = default("ClusterRole", "system:aggregate-to-edit");
        old.body["rules"].as_array_mut().unwrap().truncate(8);
        objects.create(old).await.unwrap();
        run(&objects).await.unwrap();
        for wanted in parsed(all()) {
            let live = objects.get(&wanted.group_kind(), &wanted.key()).await.unwrap();
            let lacks = missing(&rules_of(&live).unwrap(), &rules_of(&wanted).unwrap());
            assert_eq!(lacks, [], "{}", wanted.metadata.name);
        }
        let before = objects.store().status().revision;
        run(&objects).await.unwrap();
        assert_eq!(objects.store().status().revision, before);
    }

    #[test]
    fn nodes_have_roles_only_where_nobody_else_authorizes_them() {
        let node = User::new("system:node:a").with_group(NODES);
        let list = Action::resource("list", "", "secrets");
        assert!(matches!(policy(&[]).decide(&node, &list), Verdict::Allow(_)));
        let mut objects = parsed(all());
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
        let wanted = default("ClusterRole", "system:basic-user");
        assert_eq!(extended(&wanted, &wanted), None);
        let mut less = wanted.clone();
        less.body["rules"].as_array_mut().unwrap().remove(0);
        let back = extended(&less, &wanted).unwrap();
        assert!(missing(&rules_of(&back).unwrap(), &rules_of(&wanted).unwrap()).is_empty());
        less.metadata.annotations.insert(AUTOUPDATE.to_owned(), "false".to_owned());
        assert_eq!(extended(&less, &wanted), None);
        let wanted = default("ClusterRoleBinding", "system:public-info-viewer");
        let mut less = wanted.clone();
        less.body["subjects"].as_array_mut().unwrap().remove(0);
        assert_eq!(extended(&less, &wanted).unwrap().body["subjects"].as_array().unwrap().len(), 2);
    }
}
