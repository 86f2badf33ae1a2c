//! Members in this process with listeners for etcd clients.

use super::client::Client;
use crate::support::TestServer;
use quorate_etcd::ServerOptions;
use quorate_member::{MemberOptions, Timing};
use quorate_seams::Seams;

/// A cluster with a listener on each member.
pub(crate) struct Cluster(pub(crate) Vec<TestServer>);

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
        // The tests compare responses exactly, so a busy machine must not cause an election.
        let timing = if count == 1 { Timing::fast() } else { Timing::default() };
        let log = || quorate_log::Options { segment_bytes: 1 << 20, ..Default::default() };
        let adapt = |member: MemberOptions| member.timing(timing).log(log());
        Self(TestServer::cluster(count, options, seams, adapt).await)
    }

    /// An anonymous client of one member.
    pub(crate) fn client(&self, at: usize) -> Client {
        Client::new(self.0[at].channel.clone())
    }

    pub(crate) async fn stop(self) {
        for server in self.0 {
            server.stop().await;
        }
    }
}
