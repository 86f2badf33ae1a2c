//! Runs the conformance suite over the network, on our server and on a stock etcd.

use crate::servers::{Quorate, handle, upstream_etcd};
use crate::suite;
use quorate_macros::async_impl;
use quorate_store::conformance::{ClockControl, Fixture, StoreFactory, Suite};
use std::sync::Arc;

/// The server that each case starts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Server {
    Quorate,
    Upstream,
}

/// Cases that do not hold over the wire, or not on one of the servers.
const EXCLUDED_CASES: &[(&str, Option<Server>)] = &[
    // A range without an end covers only the root, so etcd refuses these transactions: they put a
    // key and delete everything from it on.
    ("txn::a_deletion_without_an_end", None),
    ("random::", None),
    // This case needs fractions of a second.
    ("lease::keep_alive_restores_the_whole_time", None),
    // Debian's etcd 3.4 removes a deletion too early.
    ("compaction::a_watch_from_the_compacted_revision_on", Some(Server::Upstream)),
];

struct Remote {
    server: Server,
    campaign: bool,
}

#[async_impl]
impl StoreFactory for Remote {
    async fn fresh(&self) -> Fixture {
        let fixture = |store| Fixture::new(Arc::new(store), ClockControl::Real);
        match self.server {
            Server::Quorate => {
                let own = Quorate::start().await;
                fixture(handle(own.addr, self.campaign).await).keeping(own)
            }
            Server::Upstream => {
                let etcd = upstream_etcd().await.expect("a stock etcd");
                fixture(handle(etcd.addr, self.campaign).await).keeping(etcd)
            }
        }
    }
}

/// Handles campaign only in the fencing cases, because the key of an election takes a revision that
/// the other cases do not expect.
fn run(server: Server) {
    let seek = Remote { server, campaign: true };
    suite::run(&Suite::all().only("fencing::"), &seek);
    let plain = Remote { server, campaign: false };
    let cases =
        EXCLUDED_CASES.iter().fold(Suite::all().without("fencing::"), |cases, (case, only)| {
            let concerned = only.is_none_or(|only| only == server);
            if concerned { cases.without(case) } else { cases }
        });
    suite::run(&cases, &plain);
}

#[test]
fn quorate_etcd_conforms_to_the_store_contract() {
    run(Server::Quorate);
}

#[tokio::test]
async fn upstream_etcd_conforms_to_the_store_contract() {
    if upstream_etcd().await.is_some() {
        run(Server::Upstream);
    }
}
