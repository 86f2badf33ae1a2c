//! Members in this process with listeners for etcd clients.

use super::client::Client;
use crate::support::TestServer;
use quorate_etcd::ServerOptions;
use quorate_member::{MemberOptions, Timing};
use quorate_seams::Seams;

/// Options with the lowest cost for password hashes.
pub(crate) fn cheap() -> ServerOptions {
    let mut options = ServerOptions::default();
    options.auth.bcrypt_cost = 4;
    options
}

/// A single member.
pub(crate) async fn single() -> TestServer {
    cluster(1, cheap(), Seams::system()).await.remove(0)
}

/// A cluster of `count` members.
pub(crate) async fn cluster(count: usize, options: ServerOptions, seams: Seams) -> Vec<TestServer> {
    // The tests compare responses exactly, so a busy machine must not cause an election.
    let timing = if count == 1 { Timing::fast() } else { Timing::default() };
    let log = || quorate_log::Options { segment_bytes: 1 << 20, ..Default::default() };
    let adapt = |member: MemberOptions| member.timing(timing).log(log());
    TestServer::cluster(count, options, seams, adapt).await
}

/// A single member after [`Client::secure`], with `root` and `alice`.
pub(crate) async fn secured() -> (TestServer, Client, Client) {
    let own = single().await;
    let (root, alice) = own.client().secure().await;
    (own, root, alice)
}
