//! What nodes and join tokens can do, and when that ends.

use super::cluster::{Client, Cluster, NETWORK, REQUESTS, SHARED, named, pod};
use super::{joined, named_in, new_key};
use crate::access::User;
use crate::pki::Leaf;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_resources::patch::merge_patch;
use quorate_store::Txn;
use serde_json::{Value, json};

const KEYS: &str = "/api/v1/namespaces/default/secrets/keys";
const PODS: &str = "/api/v1/namespaces/default/pods";
const SERVICES: &str = "/api/v1/services";

async fn assert_ended(cluster: &Cluster, node: &Client) {
    for path in [KEYS, NETWORK, SERVICES, "/api/v1/nodes/a"] {
        assert_eq!(cluster.get(node, path).await, 401, "{path}");
    }
    assert_eq!(cluster.register(node, "a").await, 401);
    assert!(cluster.certify(node, "a", &new_key()).await.is_err(), "it is not renewed");
}

/// A node with a certificate, whose stored record names neither the serial number nor the Node.
async fn with_short_record(cluster: &Cluster, name: &str) -> Client {
    let node = cluster.user(&User::new(format!("system:node:{name}")).with_group("system:nodes"));
    let chain = quorate_tls::certificates_in_pem(node.certificate.as_bytes()).unwrap();
    let leaf = Leaf::of(&chain[0]).unwrap();
    let (key, ends) = (STANDARD.encode(leaf.public_key), leaf.not_after);
    let record = format!(r#"{{"publicKey":"{key}","ends":{ends},"movesUntil":0}}"#);
    cluster.objects.store().txn(Txn::put(format!("/quorate/nodes/{name}"), record)).await.unwrap();
    node
}

#[tokio::test]
async fn all_certificates_of_a_node_end_with_it_and_do_not_pass_for_its_successor() {
    let cluster = Cluster::new().await;
    let shared = Client::token(SHARED);
    let key = new_key();
    let first = cluster.node("a").await;
    let renewed = cluster.certify(&first, "a", &key).await.unwrap();
    cluster.create(pod("web", "a")).await;
    for node in [&first, &renewed] {
        assert_eq!(cluster.get(node, KEYS).await, 200, "the response to a renewal may get lost");
    }
    cluster.delete(named("Node", "a")).await;
    for node in [&first, &renewed] {
        assert_ended(&cluster, node).await;
    }
    // A client may show both credentials, and ask with the key that it has.
    let both = Client { token: shared.token, ..renewed.clone() };
    assert_eq!(cluster.get(&both, SERVICES).await, 401);
    let successor = cluster.certify(&both, "a", &key).await.unwrap();
    assert_eq!(cluster.register(&successor, "a").await, 201);
    assert_eq!(cluster.get(&successor, KEYS).await, 200);
    for node in [&first, &renewed] {
        assert_ended(&cluster, node).await;
    }
}

#[tokio::test]
async fn a_node_that_is_created_again_does_not_bring_back_a_certificate() {
    let cluster = Cluster::new().await;
    let node = cluster.node("a").await;
    cluster.delete(named("Node", "a")).await;
    assert_eq!(cluster.register(&cluster.admin, "a").await, 201);
    assert_ended(&cluster, &node).await;
}

#[tokio::test]
async fn a_certificate_without_a_node_ends_by_itself() {
    let cluster = Cluster::new().await;
    let node = cluster.certify(&Client::token(SHARED), "a", &new_key()).await.unwrap();
    cluster.advance(400);
    let renewed = cluster.certify(&node, "a", &new_key()).await.unwrap();
    assert_eq!(cluster.get(&renewed, SERVICES).await, 200);
    cluster.advance(400);
    assert_ended(&cluster, &renewed).await;
}

#[tokio::test]
async fn nodes_with_short_stored_records_keep_their_access_until_they_are_deleted() {
    let cluster = Cluster::new().await;
    let replaced = with_short_record(&cluster, "a").await;
    let node = with_short_record(&cluster, "a").await;
    cluster.create(joined("a")).await;
    assert_ended(&cluster, &replaced).await;
    cluster.advance(86_400);
    let renewed = cluster.certify(&node, "a", &new_key()).await.unwrap();
    for node in [&node, &renewed] {
        assert_eq!(cluster.get(node, "/api/v1/nodes/a").await, 200);
    }
    cluster.delete(named("Node", "a")).await;
    assert_ended(&cluster, &node).await;

    let deleted_before = with_short_record(&cluster, "a").await;
    assert_ended(&cluster, &deleted_before).await;
    assert_eq!(cluster.register(&cluster.admin, "a").await, 201);
    assert_ended(&cluster, &deleted_before).await;
}

#[tokio::test]
async fn a_node_that_has_joined_after_a_backup_registers_in_the_restored_cluster() {
    let cluster = Cluster::new().await;
    let node = cluster.user(&User::new("system:node:a").with_group("system:nodes"));
    assert_eq!(cluster.register(&node, "a").await, 201);
    cluster.delete(named("Node", "a")).await;
    assert_ended(&cluster, &node).await;
}

#[tokio::test]
async fn tokens_of_pods_end_with_their_node() {
    let cluster = Cluster::new().await;
    cluster.node("a").await;
    for (name, node) in [("web", "a"), ("db", "never-joined")] {
        cluster.create(pod(name, node)).await;
    }
    let web = cluster.account(Some(("Pod", "web"))).await;
    let db = cluster.account(Some(("Pod", "db"))).await;
    assert_eq!(cluster.get(&web, "/api").await, 200);
    cluster.delete(named("Node", "a")).await;
    assert_eq!((cluster.get(&web, "/api").await, cluster.get(&db, "/api").await), (401, 200));
}

#[tokio::test]
async fn a_join_token_gets_a_first_certificate_and_nothing_else() {
    let cluster = Cluster::new().await;
    cluster.node("a").await;
    cluster.create(pod("web", "none")).await;
    let mut mirror = pod("mirror", "none");
    mirror["metadata"]["annotations"] = json!({ "kubernetes.io/config.mirror": "7" });
    let request = rcgen::CertificateParams::default().serialize_request(&new_key()).unwrap();
    let request = json!({ "metadata": { "name": "user" }, "spec": {
        "request": STANDARD.encode(request.pem().unwrap()), "usages": ["client auth"],
        "signerName": "kubernetes.io/kube-apiserver-client" } });
    for token in [Client::token(SHARED), cluster.join_token().await] {
        for path in
            [KEYS, NETWORK, REQUESTS, SERVICES, "/api/v1/nodes/none", "/api/v1/persistentvolumes"]
        {
            assert_eq!(cluster.get(&token, path).await, 403, "{path}");
        }
        assert_eq!(cluster.register(&token, "none").await, 403);
        assert_eq!(cluster.send(&token, "POST", PODS, &mirror).await.0, 403);
        assert_eq!(cluster.send(&token, "POST", REQUESTS, &request).await.0, 403);
        let refused = cluster.certify(&token, "a", &new_key()).await.err().unwrap();
        assert!(refused.contains("has joined already"), "{refused}");
    }
    cluster.advance(400 * 86_400);
    assert!(cluster.certify(&Client::token(SHARED), "a", &new_key()).await.is_err());
}

#[tokio::test]
async fn the_token_of_one_node_does_not_bring_it_back_after_its_deletion() {
    let cluster = Cluster::new().await;
    let token = cluster.join_token().await;
    let node = cluster.certify(&token, "a", &new_key()).await.unwrap();
    assert_eq!(cluster.register(&node, "a").await, 201);
    cluster.delete(named("Node", "a")).await;
    let refused = cluster.certify(&token, "a", &new_key()).await.err().unwrap();
    assert!(refused.contains("create another one"), "{refused}");
    assert!(cluster.certify(&cluster.join_token().await, "a", &new_key()).await.is_ok());
}

#[tokio::test]
async fn a_node_without_a_certificate_gets_its_first_one_with_the_shared_token() {
    let cluster = Cluster::new().await;
    let (shared, key) = (Client::token(SHARED), new_key());
    cluster.create(joined("old")).await;
    cluster.create(pod("web", "old")).await;
    let (code, answer) = cluster.send(&shared, "GET", KEYS, &Value::Null).await;
    assert!(code == 403 && answer.to_string().contains("go through 0.5"), "{code} {answer}");
    cluster.certify(&shared, "old", &key).await.unwrap();
    // The first response may have been lost.
    let node = cluster.certify(&shared, "old", &key).await.unwrap();
    assert!(cluster.certify(&shared, "old", &new_key()).await.is_err());
    assert_eq!((cluster.get(&shared, KEYS).await, cluster.get(&node, KEYS).await), (403, 200));
}

#[tokio::test]
async fn an_agent_older_than_0_5_is_refused_until_it_is_upgraded() {
    const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
    const NODE: &str = "/api/v1/nodes/a";
    const STATUS: &str = "/api/v1/nodes/a/status";
    let cluster = Cluster::new().await;
    cluster.create(named_in("", "Namespace", "kube-node-lease")).await;
    let node = cluster.node("a").await;
    let status = |version: &str| json!({ "status": { "nodeInfo": { "kubeletVersion": version } } });
    let lease = json!({ "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": { "name": "a" } });
    let assert_refused = |(code, answer): (u16, Value)| {
        assert!(code == 403 && answer.to_string().contains("go through 0.5"), "{code} {answer}");
    };
    for old in ["quorate-0.1.0", "v1.36.0+quorate-0.4.0"] {
        assert_refused(cluster.send(&node, "PATCH", STATUS, &status(old)).await);
        // The agent has written this status before the servers were upgraded.
        assert_eq!(cluster.send(&cluster.admin, "PATCH", STATUS, &status(old)).await.0, 200);
        assert_refused(cluster.send(&node, "POST", LEASES, &lease).await);
    }

    let labels = json!({ "metadata": { "labels": { "upgraded": "true" } } });
    assert_eq!(cluster.send(&node, "PATCH", NODE, &labels).await.0, 200);
    for supported in ["v1.36.0+quorate-0.10.0", "v1.36.0+quorate-0.5.0"] {
        assert_eq!(cluster.send(&node, "PATCH", STATUS, &status(supported)).await.0, 200);
    }
    assert_eq!(cluster.send(&node, "POST", LEASES, &lease).await.0, 201);
}

#[tokio::test]
async fn a_node_can_neither_cause_nor_prevent_its_deletion() {
    let cluster = Cluster::new().await;
    let node = cluster.certify(&Client::token(SHARED), "a", &new_key()).await.unwrap();
    let owners = json!([{ "apiVersion": "v1", "kind": "Node", "name": "gone", "uid": "7" }]);
    let changes = [json!({ "ownerReferences": owners }), json!({ "finalizers": ["a.test/stay"] })]
        .map(|metadata| json!({ "metadata": metadata }));
    for change in &changes {
        let mut new = named("Node", "a");
        merge_patch(&mut new, change);
        assert_eq!(cluster.send(&node, "POST", "/api/v1/nodes", &new).await.0, 403, "{change}");
    }
    assert_eq!(cluster.register(&node, "a").await, 201);
    for path in ["/api/v1/nodes/a", "/api/v1/nodes/a/status"] {
        for change in &changes {
            assert_eq!(cluster.send(&node, "PATCH", path, change).await.0, 403, "{path} {change}");
        }
    }
}

#[tokio::test]
async fn a_mirror_pod_refers_to_nothing_and_stays_one() {
    let cluster = Cluster::new().await;
    let node = cluster.node("a").await;
    let mut mirror = named("Pod", "mirror");
    mirror["metadata"]["annotations"] = json!({ "kubernetes.io/config.mirror": "7" });
    mirror["spec"] = json!({ "nodeName": "a", "containers": [{ "name": "main", "image": "web" }] });
    let volume =
        |source: &str, fields: Value| json!({ "volumes": [{ "name": "v", source: fields }] });
    let projected = |source: Value| volume("projected", json!({ "sources": [source] }));
    for spec in [
        json!({ "resourceClaims": [{ "name": "gpu", "resourceClaimName": "gpu" }] }),
        json!({ "imagePullSecrets": [{ "name": "keys" }] }),
        volume("csi", json!({ "driver": "a.test", "nodePublishSecretRef": { "name": "keys" } })),
        projected(json!({ "serviceAccountToken": { "path": "token" } })),
        projected(json!({ "clusterTrustBundle": { "name": "roots", "path": "roots" } })),
    ] {
        let mut pod = mirror.clone();
        merge_patch(&mut pod["spec"], &spec);
        let (code, answer) = cluster.send(&node, "POST", PODS, &pod).await;
        assert!(code == 403 && answer.to_string().contains("that reference a"), "{spec}: {answer}");
    }
    assert_eq!(cluster.send(&node, "POST", PODS, &mirror).await.0, 201);
    for metadata in [json!({ "annotations": null }), json!({ "finalizers": ["a.test/stay"] })] {
        let (path, patch) = (format!("{PODS}/mirror/status"), json!({ "metadata": metadata }));
        assert_eq!(cluster.send(&node, "PATCH", &path, &patch).await.0, 403, "{patch}");
    }
}
