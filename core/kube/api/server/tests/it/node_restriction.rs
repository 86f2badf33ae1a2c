//! What a node may write: the rules of Kubernetes' NodeRestriction.

use crate::client::{assert_refused, send};
use crate::world::{create, empty_objects};
use quorate_resources::patch::merge_patch;
use quorate_seams::Seams;
use quorate_server::Api;
use quorate_server::access::{Access, NodeAuthorizer, Rbac, User};
use serde_json::{Value, json};
use std::sync::Arc;

/// The API for node `a`, in a cluster with another node.
async fn node() -> Api {
    let objects = empty_objects(Seams::system());
    for (kind, name) in [("Namespace", "shop"), ("Node", "a"), ("Node", "b")] {
        let metadata = json!({ "name": name });
        create(&objects, json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata })).await;
    }
    let rbac = Arc::new(Rbac::new(objects.clone()).without_node_roles());
    rbac.bootstrap().await.unwrap();
    let nodes = Arc::new(NodeAuthorizer::new(objects.clone()));
    let access = Access::new().with_nodes(nodes).with_rbac(rbac);
    let user = User::new("system:node:a").with_group("system:nodes");
    Api::new(objects).with_access(access).on_behalf(user)
}

#[tokio::test]
async fn a_node_may_update_itself_but_not_its_taints_or_restricted_labels() {
    const OWN: &str = "/api/v1/nodes/a";
    let api = node().await;
    let change = async |patch: Value| {
        let (_, mut node) = send(&api, "GET", OWN, &Value::Null).await;
        merge_patch(&mut node, &patch);
        send(&api, "PUT", OWN, &node).await
    };
    let label = |name: &str| json!({ "metadata": { "labels": { name: "true" } } });
    assert_eq!(change(label("node.kubernetes.io/small")).await.0, 200);
    let owner = json!([{ "apiVersion": "v1", "kind": "Node", "name": "b", "uid": "7" }]);
    for (patch, reason) in [
        (label("node-restriction.kubernetes.io/fips"), "is not allowed to modify labels"),
        (
            json!({ "spec": { "taints": [{ "key": "a", "effect": "NoSchedule" }] } }),
            "modify taints",
        ),
        (json!({ "metadata": { "ownerReferences": owner } }), "modify ownerReferences"),
        (
            json!({ "metadata": { "annotations": { quorate_kinds::restore::UNCONFIRMED: "" } } }),
            "modify quorate.dev/unconfirmed-after-restore",
        ),
    ] {
        assert_refused(change(patch).await, 403, reason);
    }
    let other = json!({ "metadata": { "name": "c" } });
    assert_refused(send(&api, "POST", "/api/v1/nodes", &other).await, 403, "belongs to node");
}

fn mirror() -> Value {
    json!({ "metadata": { "name": "mirror", "annotations": { "kubernetes.io/config.mirror": "7" } },
        "spec": { "nodeName": "a", "containers": [{ "name": "main", "image": "web" }] } })
}

#[tokio::test]
async fn a_node_creates_mirror_pods_that_refer_to_nothing() {
    let api = node().await;
    let post = async |changes: Value| {
        let mut pod = mirror();
        merge_patch(&mut pod, &changes);
        send(&api, "POST", "/api/v1/namespaces/shop/pods", &pod).await
    };
    let volumes = json!([{ "name": "keys", "secret": { "secretName": "keys" } }]);
    let owner = json!([{ "apiVersion": "v1", "kind": "Node", "name": "b", "uid": "7" }]);
    for (changes, reason) in [
        (json!({ "metadata": { "annotations": null } }), "only create mirror pods"),
        (json!({ "spec": { "nodeName": "b" } }), "spec.nodeName set to itself"),
        (json!({ "spec": { "volumes": volumes } }), "reference a Secret"),
        (json!({ "spec": { "serviceAccountName": "robot" } }), "reference a ServiceAccount"),
        (json!({ "spec": { "serviceAccount": "robot" } }), "reference a ServiceAccount"),
        (json!({ "metadata": { "ownerReferences": owner } }), "owner reference set to itself"),
    ] {
        assert_refused(post(changes).await, 403, reason);
    }
    let (code, answer) = post(json!({})).await;
    assert_eq!(code, 201, "{answer}");
}

#[tokio::test]
async fn a_node_cannot_relabel_its_pod_whichever_version_it_names() {
    const STATUS: &str = "/api/v1/namespaces/shop/pods/mirror/status";
    let api = node().await;
    let (code, mut pod) = send(&api, "POST", "/api/v1/namespaces/shop/pods", &mirror()).await;
    assert_eq!(code, 201, "{pod}");
    pod["metadata"]["labels"] = json!({ "app": "vault" });
    assert_refused(send(&api, "PUT", STATUS, &pod).await, 403, "cannot update labels");
    pod["metadata"]["resourceVersion"] = json!("1000");
    assert_refused(send(&api, "PUT", STATUS, &pod).await, 409, "those of another version");
}
