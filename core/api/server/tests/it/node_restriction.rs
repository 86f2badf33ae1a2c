//! What a node may write: the rules of Kubernetes' NodeRestriction.

use crate::approval::send;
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

fn told((code, answer): (u16, Value)) -> (u16, String) {
    (code, answer["message"].as_str().unwrap_or_default().to_owned())
}

#[tokio::test]
async fn a_node_may_update_itself_but_not_its_taints_or_restricted_labels() {
    const OWN: &str = "/api/v1/nodes/a";
    let api = node().await;
    let change = async |patch: Value| {
        let (_, mut node) = send(&api, "GET", OWN, &Value::Null).await;
        merge_patch(&mut node, &patch);
        told(send(&api, "PUT", OWN, &node).await)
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
        let (code, message) = change(patch).await;
        assert!(code == 403 && message.contains(reason), "{reason}: {code} {message}");
    }
    let other = json!({ "metadata": { "name": "c" } });
    let (code, message) = told(send(&api, "POST", "/api/v1/nodes", &other).await);
    assert!(code == 403 && message.contains("belongs to node"), "{code} {message}");
}

#[tokio::test]
async fn a_node_creates_mirror_pods_that_refer_to_nothing() {
    let api = node().await;
    let post = async |changes: Value| {
        let annotations = json!({ "kubernetes.io/config.mirror": "7" });
        let containers = json!([{ "name": "main", "image": "web" }]);
        let mut pod = json!({ "metadata": { "name": "mirror", "annotations": annotations },
            "spec": { "nodeName": "a", "containers": containers } });
        merge_patch(&mut pod, &changes);
        told(send(&api, "POST", "/api/v1/namespaces/shop/pods", &pod).await)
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
        let (code, message) = post(changes).await;
        assert!(code == 403 && message.contains(reason), "{reason}: {code} {message}");
    }
    let (code, message) = post(json!({})).await;
    assert_eq!(code, 201, "{message}");
}

#[tokio::test]
async fn a_node_cannot_relabel_its_pod_whichever_version_it_names() {
    const STATUS: &str = "/api/v1/namespaces/shop/pods/mirror/status";
    let api = node().await;
    let annotations = json!({ "kubernetes.io/config.mirror": "7" });
    let pod = json!({ "metadata": { "name": "mirror", "annotations": annotations },
        "spec": { "nodeName": "a", "containers": [{ "name": "main", "image": "web" }] } });
    let (code, mut pod) = send(&api, "POST", "/api/v1/namespaces/shop/pods", &pod).await;
    assert_eq!(code, 201, "{pod}");
    pod["metadata"]["labels"] = json!({ "app": "vault" });
    let (code, message) = told(send(&api, "PUT", STATUS, &pod).await);
    assert!(code == 403 && message.contains("cannot update labels"), "{code} {message}");
    pod["metadata"]["resourceVersion"] = json!("1000");
    let (code, message) = told(send(&api, "PUT", STATUS, &pod).await);
    assert!(code == 409 && message.contains("those of another version"), "{code} {message}");
}
