//! A quorate-etcd member with its listener, and clients for it.

use crate::auth::client::Client;
use bytes::Bytes;
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_etcd::{Listener, Server, ServerOptions};
use quorate_member::{Member, MemberOptions};
use quorate_seams::{Seams, unused_loopback};
use quorate_types::{ClusterId, MemberId};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;
use tonic::transport::{Channel, Endpoint};

/// Time limit for everything that a test waits for.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
pub(crate) const CLUSTER: ClusterId = ClusterId(7);
/// The id of the member in a cluster of one.
pub(crate) const MEMBER: MemberId = MemberId(1);

/// A member in this process with a listener, and a connection to it.
pub(crate) struct TestServer {
    pub(crate) addr: SocketAddr,
    pub(crate) channel: Channel,
    pub(crate) member: Member,
    server: Server,
    _dir: TempDir,
}

impl TestServer {
    /// A ready cluster of one.
    pub(crate) async fn start() -> Self {
        Self::with(ServerOptions::default(), |options| options).await
    }

    /// A ready cluster of one in a new or imported directory.
    pub(crate) async fn start_in(dir: &Path) -> Self {
        let adapt = |own: MemberOptions| MemberOptions::new(CLUSTER, MEMBER, dir, own.listen);
        Self::with(ServerOptions::default(), adapt).await
    }

    pub(crate) async fn with(
        services: ServerOptions,
        adapt: impl FnOnce(MemberOptions) -> MemberOptions,
    ) -> Self {
        let (member, dir) = start_member(MEMBER, ANY_PORT, Seams::system(), adapt).await;
        member.wait_ready(TIMEOUT).await.unwrap();
        Self::serve((member, dir), Seams::system(), services).await
    }

    /// A ready cluster of `count` members.
    pub(crate) async fn cluster(
        count: usize,
        services: ServerOptions,
        seams: Seams,
        adapt: impl Fn(MemberOptions) -> MemberOptions,
    ) -> Vec<Self> {
        let members: Vec<_> = (1..).map(MemberId).zip(unused_loopback(count).unwrap()).collect();
        let peers = || members.iter().map(|(id, addr)| (*id, addr.to_string())).collect();
        let mut servers = Vec::new();
        for (id, listen) in &members {
            let member = start_member(*id, *listen, seams.clone(), |own| adapt(own.peers(peers())));
            servers.push(Self::serve(member.await, seams.clone(), services.clone()).await);
        }
        for server in &servers {
            server.member.wait_ready(TIMEOUT).await.unwrap();
        }
        servers
    }

    pub(crate) async fn serve(
        (member, dir): (Member, TempDir),
        seams: Seams,
        services: ServerOptions,
    ) -> Self {
        let listener = Listener::bind(ANY_PORT).await.unwrap();
        let addr = listener.local_addr();
        let server = listener.serve(&member, seams.clock, services);
        Self { addr, channel: channel(addr).await, member, server, _dir: dir }
    }

    pub(crate) async fn stop(self) {
        self.server.stop().await;
        self.member.shutdown().await.unwrap();
    }

    pub(crate) fn kv(&self) -> pb::kv_client::KvClient<Channel> {
        self.client().kv()
    }

    pub(crate) fn lease(&self) -> pb::lease_client::LeaseClient<Channel> {
        self.client().lease()
    }

    pub(crate) fn maintenance(&self) -> pb::maintenance_client::MaintenanceClient<Channel> {
        pb::maintenance_client::MaintenanceClient::new(self.channel.clone())
    }

    /// An anonymous client.
    pub(crate) fn client(&self) -> Client {
        Client::new(self.channel.clone())
    }

    pub(crate) fn watch(&self) -> pb::watch_client::WatchClient<Channel> {
        pb::watch_client::WatchClient::new(self.channel.clone())
    }

    pub(crate) async fn put(&self, key: &str, value: &str) -> i64 {
        self.kv().put(put(key, value)).await.unwrap().into_inner().header.unwrap().revision
    }

    pub(crate) async fn keys(&self, prefix: &str) -> Vec<String> {
        let found = self.kv().range(prefixed(prefix)).await.unwrap().into_inner();
        found.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned()).collect()
    }

    pub(crate) async fn grant(&self, id: i64, ttl: i64) -> i64 {
        self.lease().lease_grant(pb::LeaseGrantRequest { ttl, id }).await.unwrap().into_inner().id
    }
}

/// Starts a member in a temporary directory.
pub(crate) async fn start_member(
    id: MemberId,
    listen: SocketAddr,
    seams: Seams,
    adapt: impl FnOnce(MemberOptions) -> MemberOptions,
) -> (Member, TempDir) {
    let dir = TempDir::new().unwrap();
    let options = adapt(MemberOptions::new(CLUSTER, id, dir.path().join("m"), listen));
    (Member::start(options, seams).await.unwrap(), dir)
}

pub(crate) fn put(key: &str, value: impl AsRef<[u8]>) -> pb::PutRequest {
    let (key, value) = (key.to_owned().into(), Bytes::copy_from_slice(value.as_ref()));
    pb::PutRequest { key, value, ..Default::default() }
}

pub(crate) fn range(key: &str, end: &str) -> pb::RangeRequest {
    let (key, range_end) = (key.to_owned().into(), end.to_owned().into());
    pb::RangeRequest { key, range_end, ..Default::default() }
}

/// A transaction without a condition.
pub(crate) fn txn(ops: impl IntoIterator<Item = pb::request_op::Request>) -> pb::TxnRequest {
    let success = ops.into_iter().map(|op| pb::RequestOp { request: Some(op) }).collect();
    pb::TxnRequest { success, ..Default::default() }
}

/// A range request for all keys with a prefix of letters.
pub(crate) fn prefixed(prefix: &str) -> pb::RangeRequest {
    let mut end = prefix.as_bytes().to_vec();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    pb::RangeRequest { key: prefix.to_owned().into(), range_end: end.into(), ..Default::default() }
}

pub(crate) async fn channel(addr: SocketAddr) -> Channel {
    Endpoint::from_shared(format!("http://{addr}")).unwrap().connect().await.unwrap()
}
