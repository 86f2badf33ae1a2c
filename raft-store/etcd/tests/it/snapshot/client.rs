//! Requests to a server, quorate-etcd or a real etcd.

use super::drive::drive;
use crate::auth::client::Client;
use crate::support::range;
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_etcd::proto::mvccpb::KeyValue;
use quorate_test_support::eventually;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use tonic::Code;
use tonic::transport::Channel;

impl Client {
    /// Connects, and waits until the server responds.
    pub(crate) async fn connect(addr: SocketAddr) -> Self {
        let endpoint = Channel::from_shared(format!("http://{addr}")).unwrap();
        let client = Self::new(endpoint.connect_lazy());
        let one = pb::RangeRequest { limit: 1, keys_only: true, ..range("\0", "\0") };
        let waits = |code| matches!(code, Code::Unavailable | Code::Unknown);
        let answers =
            async || !client.kv().range(one.clone()).await.is_err_and(|it| waits(it.code()));
        eventually("the server responds", answers).await;
        client
    }

    pub(crate) async fn snapshot(&self) -> tonic::Streaming<pb::SnapshotResponse> {
        let mut maintenance = pb::maintenance_client::MaintenanceClient::new(self.channel());
        maintenance.snapshot(pb::SnapshotRequest {}).await.unwrap().into_inner()
    }

    pub(crate) async fn everything(&self) -> Vec<KeyValue> {
        self.kv().range(range("\0", "\0")).await.unwrap().into_inner().kvs
    }

    /// Every lease with its granted TTL and its keys.
    pub(crate) async fn leases(&self) -> BTreeMap<i64, (i64, Vec<Vec<u8>>)> {
        let leases = self.lease().lease_leases(pb::LeaseLeasesRequest {}).await.unwrap();
        let mut all = BTreeMap::new();
        for lease in leases.into_inner().leases {
            let request = pb::LeaseTimeToLiveRequest { id: lease.id, keys: true };
            let found = self.lease().lease_time_to_live(request).await.unwrap().into_inner();
            let mut keys: Vec<_> = found.keys.iter().map(|key| key.to_vec()).collect();
            keys.sort();
            all.insert(lease.id, (found.granted_ttl, keys));
        }
        all
    }
}

/// Compares every hash since the compaction, every key and every lease of two servers.
pub(crate) async fn assert_equal(one: &Client, other: &Client) {
    let (_, compacted, revision) = one.hash(0).await;
    for at in compacted.max(0) + 1..=revision {
        assert_eq!(one.hash(at).await, other.hash(at).await, "revision {at}");
    }
    assert_eq!(one.hash(0).await, other.hash(0).await);
    assert_eq!(one.everything().await, other.everything().await);
    assert_eq!(one.leases().await, other.leases().await);
}

/// Compares two servers, also after the same changes to both, which must have the same effects.
pub(crate) async fn assert_stay_equal(one: &Client, other: &Client, seed: u64) {
    assert_equal(one, other).await;
    assert_eq!(drive(one, seed, 60).await, drive(other, seed, 60).await);
    assert_equal(one, other).await;
}
