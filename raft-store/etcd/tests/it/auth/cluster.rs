//! Members in this process with listeners for etcd clients.

use quorate_etcd::{Listener, Server, ServerOptions};
use quorate_member::{Member, MemberOptions, Timing};
use quorate_seams::{Seams, unused_loopback};
use quorate_types::{ClusterId, MemberId};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(30);

/// A cluster with a listener on each member.
pub(crate) struct Cluster {
    pub(crate) members: Vec<Member>,
    servers: Vec<Server>,
    pub(crate) endpoints: Vec<SocketAddr>,
    _dir: tempfile::TempDir,
}

/// Options with the lowest cost for password hashes.
pub(crate) fn cheap() -> ServerOptions {
    let mut options = ServerOptions::default();
    options.auth.bcrypt_cost = 4;
    options
}

impl Cluster {
    /// A single member.
    pub(crate) async fn one() -> Self {
        Self::of(1, cheap(), Seams::system()).await
    }

    /// A cluster of `count` members.
    pub(crate) async fn of(count: usize, options: ServerOptions, seams: Seams) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let addresses = unused_loopback(count).unwrap();
        let peers: BTreeMap<MemberId, String> =
            (1..).map(MemberId).zip(addresses.iter().map(ToString::to_string)).collect();
        // The tests compare responses exactly, so a busy machine must not cause an election.
        let timing = if count == 1 { Timing::fast() } else { Timing::default() };
        let mut cluster =
            Self { members: Vec::new(), servers: Vec::new(), endpoints: Vec::new(), _dir: dir };
        for (id, listen) in (1..).map(MemberId).zip(&addresses) {
            let data = cluster._dir.path().join(format!("member-{id}"));
            let log = quorate_log::Options { segment_bytes: 1 << 20, ..Default::default() };
            let start = MemberOptions::new(ClusterId(7), id, data, *listen)
                .peers(peers.clone())
                .timing(timing)
                .log(log);
            let member = Member::start(start, seams.clone()).await.unwrap();
            let listener = Listener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
            cluster.endpoints.push(listener.local_addr());
            cluster.servers.push(listener.serve(&member, seams.clock.clone(), options.clone()));
            cluster.members.push(member);
        }
        for member in &cluster.members {
            member.wait_ready(PATIENCE).await.unwrap();
        }
        cluster
    }

    pub(crate) async fn stop(self) {
        for server in self.servers {
            server.stop().await;
        }
        for member in self.members {
            member.shutdown().await.unwrap();
        }
    }
}
