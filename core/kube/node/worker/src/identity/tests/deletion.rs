//! What a node does when its Node is deleted.

use super::*;
use crate::follow;
use crate::remote::Remote;
use quorate_agent::ControlPlane;
use quorate_reconcile::Cache;
use quorate_test_support::eventually;
use serde_json::json;

const SHARED: &str = "0123456789abcdef0123456789abcdef";

fn node() -> Object {
    let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "edge" } });
    Object::from_value(node).unwrap()
}

/// The node `edge`, which has joined with a token and registered.
async fn registered(fixture: &Fixture, token: &str) -> Remote {
    let identity =
        Identity::open("edge", &fixture.dir.path().join("edge"), &fixture.seams).unwrap();
    let client = fixture.client(&identity, token);
    identity.join(&client).await.unwrap();
    client.create(&node()).await.unwrap();
    Remote { client, identity, seams: fixture.seams.clone() }
}

async fn delete_node(fixture: &Fixture) {
    fixture.objects.delete(&node().group_kind(), &node().key(), Default::default()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_node_joins_again_with_a_valid_token_and_a_new_key() {
    let fixture = Fixture::new().await;
    assert!(JoinTokens::new(fixture.objects.clone()).share(SHARED).await.unwrap());
    let remote = registered(&fixture, SHARED).await;
    let key = || remote.identity.credentials().text().split("-----END").next().map(str::to_owned);
    let before = key();
    let _keeping = spawn(remote.identity.clone().keep(remote.client.clone()));
    delete_node(&fixture).await;
    // As the agent's heartbeats do.
    while remote.create(node()).await.is_err() {
        fixture.seams.clock.sleep(Duration::from_millis(20)).await;
    }
    assert_ne!(key(), before);
    assert!(!*remote.identity.deleted().borrow());
    fixture.server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_node_that_cannot_join_has_no_pods_until_it_has_a_new_token() {
    let fixture = Fixture::new().await;
    let remote = registered(&fixture, &fixture.token().await).await;
    let pod = json!({ "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": "web", "namespace": "default" },
        "spec": { "nodeName": "edge", "containers": [{ "name": "main", "image": "web" }] } });
    let pod = fixture.objects.create(Object::from_value(pod).unwrap()).await.unwrap();
    let (registry, clock) = (Arc::new(quorate_kinds::registry()), &fixture.seams.clock);
    let (cache, feeder) = Cache::builder().syncing(registry, follow::kinds());
    let (dir, deleted) = (fixture.dir.path(), remote.identity.deleted());
    let _following = follow::start(&remote.client, feeder, "edge", dir, deleted, clock);
    let cache = cache.wait_for_sync().await;
    let until_cached = async |wanted: bool| {
        while cache.snapshot().object(&pod.group_kind(), &pod.key()).is_some() != wanted {
            clock.sleep(Duration::from_millis(20)).await;
        }
    };
    until_cached(true).await;

    delete_node(&fixture).await;
    // As `keep` does: the client drops its connection if the server aborts a watch that is just starting.
    let refused = eventually("the server responds", async || {
        match remote.identity.ensure_accepted(&remote.client).await.unwrap_err() {
            ObjectError::Store(error) => Err(error),
            refusal => Ok(refusal.to_string()),
        }
    })
    .await;
    assert!(refused.contains("create another one"), "{refused}");
    until_cached(false).await;
    assert!(remote.pods("edge").await.unwrap().is_empty());

    let client = fixture.client(&remote.identity, &fixture.token().await);
    remote.identity.ensure_accepted(&client).await.unwrap();
    until_cached(true).await;
    fixture.server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_refused_for_another_reason_keeps_its_pods() {
    let (own, other) = (Fixture::new().await, Fixture::new().await);
    let token = own.token().await;
    let identity = registered(&own, &token).await.identity;
    assert!(identity.ensure_accepted(&other.client(&identity, &token)).await.is_err());
    assert!(!*identity.deleted().borrow());
    for fixture in [own, other] {
        fixture.server.stop().await;
    }
}
