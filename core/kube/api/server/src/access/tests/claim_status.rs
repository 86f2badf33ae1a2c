//! The parts of a ResourceClaim's status need permissions of their own.

use super::cluster::{Client, Cluster, pod};
use serde_json::{Value, json};

const ACCOUNT: &str = "system:serviceaccount:default:default";
const STATUS: &str = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims/gpu/status";

fn rule(verb: &str, subresource: &str, names: &[&str]) -> Value {
    json!([{ "apiGroups": ["resource.k8s.io"], "resources": [format!("resourceclaims/{subresource}")],
        "resourceNames": names, "verbs": [verb] }])
}

/// The field for which a patch of the status is refused; empty if it is accepted.
async fn refused(cluster: &Cluster, client: &Client, status: &Value) -> String {
    let (code, answer) = cluster.send(client, "PATCH", STATUS, &json!({ "status": status })).await;
    if code == 200 {
        return String::new();
    }
    let cause = &answer["details"]["causes"][0];
    assert_eq!(cause["reason"], "FieldValueForbidden", "{answer}");
    cause["field"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn allocating_a_claim_and_reporting_its_devices_need_their_own_permissions() {
    let cluster = Cluster::new().await;
    let exactly = json!({ "deviceClassName": "gpu" });
    let claim = json!({ "apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim",
        "metadata": { "name": "gpu", "namespace": "default" },
        "spec": { "devices": { "requests": [{ "name": "gpu", "exactly": exactly }] } } });
    cluster.create(claim).await;
    cluster.node("a").await;
    cluster.create(pod("driver", "a")).await;
    let elsewhere = cluster.account(None).await;
    let on_node = cluster.account(Some(("Pod", "driver"))).await;
    cluster.grant(ACCOUNT, "status", rule("patch", "status", &[])).await;

    let result =
        |driver: &str| json!({ "request": "gpu", "driver": driver, "pool": "p", "device": "d" });
    let node = json!({ "key": "metadata.name", "operator": "In", "values": ["a"] });
    let allocated = json!({ "allocation": {
        "devices": { "results": [result("a.example.com"), result("b.example.com")] },
        "nodeSelector": { "nodeSelectorTerms": [{ "matchFields": [node] }] } } });
    assert_eq!(refused(&cluster, &elsewhere, &allocated).await, "status.allocation");
    cluster.grant(ACCOUNT, "binding", rule("patch", "binding", &[])).await;
    assert_eq!(refused(&cluster, &elsewhere, &allocated).await, "");

    let report =
        |driver: &str| json!({ "devices": [{ "driver": driver, "pool": "p", "device": "d" }] });
    let own = report("a.example.com");
    let foreign = report("b.example.com");
    assert_eq!(refused(&cluster, &on_node, &own).await, "status.devices");
    cluster
        .grant(ACCOUNT, "near", rule("associated-node:patch", "driver", &["a.example.com"]))
        .await;
    assert_eq!(refused(&cluster, &elsewhere, &own).await, "status.devices");
    assert_eq!(refused(&cluster, &on_node, &foreign).await, "status.devices");
    assert_eq!(refused(&cluster, &on_node, &own).await, "");
    cluster.grant(ACCOUNT, "any", rule("arbitrary-node:patch", "driver", &[])).await;
    assert_eq!(refused(&cluster, &elsewhere, &foreign).await, "");
}
