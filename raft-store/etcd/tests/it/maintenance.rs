//! Maintenance requests of operators.

use crate::support::TestServer;
use quorate_etcd::proto::etcdserverpb as pb;

async fn hash(own: &TestServer) -> u32 {
    own.maintenance().hash(pb::HashRequest {}).await.unwrap().into_inner().hash
}

#[tokio::test(flavor = "multi_thread")]
async fn the_hash_covers_keys_and_leases() {
    let own = TestServer::start().await;
    own.put("k", "1").await;
    let first = hash(&own).await;
    assert_eq!(hash(&own).await, first);
    own.grant(7, 3600).await;
    let leased = hash(&own).await;
    assert_ne!(leased, first);
    own.put("k", "1").await;
    assert_ne!(hash(&own).await, leased, "the history is longer");
    own.stop().await;
}
