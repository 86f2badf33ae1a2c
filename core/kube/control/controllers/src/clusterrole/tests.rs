use super::*;
use crate::objects::field::items;
use crate::testing::{World, find, object};
use quorate_reconcile::Cache;
use quorate_resources::Object;
use serde_json::Value;
use std::sync::Arc;

const ROLE: &str = "rbac.authorization.k8s.io/ClusterRole";

fn role(name: &str, label: &str, gathers: Option<&str>, resource: &str) -> Object {
    let mut role = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole",
        "metadata": { "name": name, "labels": { "to": label } },
        "rules": [{ "verbs": ["get"], "apiGroups": [""], "resources": [resource] }],
    });
    if let Some(gathers) = gathers {
        role["aggregationRule"] =
            json!({ "clusterRoleSelectors": [{ "matchLabels": { "to": gathers } }] });
    }
    object(role)
}

/// The resources of a role's rules.
fn resources(snapshot: &Snapshot, name: &str) -> Vec<Value> {
    let Some(role) = find(snapshot, ROLE, name) else { return Vec::new() };
    items(&role, "/rules").map(|rule| rule["resources"][0].clone()).collect()
}

#[tokio::test]
async fn an_aggregated_cluster_role_gains_and_loses_rules_transitively() {
    let world = World::new().await;
    world.create(role("admin", "none", Some("admin"), "stale")).await;
    world.create(role("edit", "admin", Some("edit"), "stale")).await;
    world.create(role("pods", "edit", None, "pods")).await;
    world.create(role("roles", "admin", None, "roles")).await;
    world.create(role("others", "none", None, "nodes")).await;
    let _running = world.start(vec![Arc::new(ClusterRoles)]);
    world.wait("all is gathered", |s| resources(s, "admin") == ["pods", "roles"]).await;
    assert_eq!(resources(&world.settled().await, "others"), ["nodes"]);
    world.delete(ROLE, None, "pods").await;
    world.wait("one is less", |s| resources(s, "admin") == ["roles"]).await;
}

#[test]
fn only_the_roles_with_a_selected_label_are_read() {
    let others = (0..20).map(|at| role(&format!("other-{at}"), "none", None, "nodes"));
    let roles = others.chain([role("pods", "edit", None, "pods")]);
    let snapshot = Cache::builder().synced(Arc::default(), roles).0.snapshot();
    let mut edit = role("edit", "none", Some("edit"), "stale");
    assert_eq!(candidates(&snapshot, &edit.decode().unwrap()).len(), 1);
    edit.body["aggregationRule"]["clusterRoleSelectors"] = json!([{}]);
    assert_eq!(candidates(&snapshot, &edit.decode().unwrap()).len(), 21, "it selects all");
}
