//! Revocation of client certificates.

use super::cluster::{Client, Cluster, SHARED, named};
use super::new_key;
use crate::access::{Revocation, User};
use quorate_seams::Clock;
use serde_json::{Value, json};

pub(super) fn of(client: &Client) -> Revocation {
    Revocation::of_certificate(client.certificate.as_bytes()).unwrap()
}

pub(super) async fn revoke(cluster: &Cluster, revocation: Revocation) -> (u16, Value) {
    cluster.send(&cluster.admin, "POST", Revocation::PATH, &json!(revocation)).await
}

#[tokio::test]
async fn a_revoked_certificate_is_refused_by_every_server() {
    let mut cluster = Cluster::new().await;
    let (lost, other) = (cluster.owner("alice").await, cluster.user(&User::new("alice")));
    assert_eq!(cluster.get(&lost, "/api").await, 200);
    let (code, revoked) = revoke(&cluster, of(&lost)).await;
    assert_eq!((code, &revoked["user"]), (201, &json!("alice")));
    for _ in 0..2 {
        assert_eq!(
            (cluster.get(&lost, "/api").await, cluster.get(&other, "/api").await),
            (401, 200)
        );
        cluster.api = Cluster::server(&cluster.objects, &cluster.authority);
    }
    let listed = cluster.send(&cluster.admin, "GET", Revocation::PATH, &Value::Null).await;
    assert_eq!(listed, (200, json!([revoked])));
    let serial = json!(of(&other))["serial"].as_str().unwrap().to_lowercase();
    assert_eq!(revoke(&cluster, Revocation::of_serial(&serial).unwrap()).await.0, 201);
    assert_eq!(cluster.get(&other, "/api").await, 401);
}

#[tokio::test]
async fn only_administrators_revoke_certificates() {
    let cluster = Cluster::new().await;
    let revocation = json!(of(&cluster.admin).force());
    let others = [cluster.owner("alice").await, cluster.node("a").await, Client::token(SHARED)];
    for client in others.into_iter().chain([Client::default()]) {
        assert_eq!(cluster.send(&client, "POST", Revocation::PATH, &revocation).await.0, 403);
    }
}

#[tokio::test]
async fn nobody_is_locked_out_unawares() {
    let cluster = Cluster::new().await;
    let (shared, key) = (Client::token(SHARED), new_key());
    let node = cluster.certify(&shared, "a", &key).await.unwrap();
    assert_eq!(cluster.register(&node, "a").await, 201);
    let server = cluster.authority.node_client(cluster.clock.wall()).unwrap().certificate;
    let authority = Client::certificate(cluster.authority.certificate().to_owned());
    for (revocation, reason) in [
        (of(&cluster.admin), "this request"),
        (of(&node), "delete the Node"),
        (of(&Client::certificate(server)), "by a server"),
        (of(&authority).force(), "authority"),
    ] {
        let (code, answer) = revoke(&cluster, revocation).await;
        assert!(code == 400 && answer.to_string().contains(reason), "{reason}: {answer}");
    }
    assert_eq!(revoke(&cluster, of(&node).force()).await.0, 201);
    assert_eq!(cluster.get(&node, "/api").await, 401);
    assert!(cluster.certify(&shared, "a", &key).await.is_err(), "its key and a token do not help");
    cluster.delete(named("Node", "a")).await;
    cluster.node("a").await;
}
