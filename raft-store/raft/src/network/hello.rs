//! The first request between members: which log the other one has, whether it has been part of a
//! cluster, what it remembers of the caller's log, and which version of the formats it supports.
//!
//! [`Method::Hello`] is sent when a cluster forms, when incarnations are recorded, when a member
//! starts, to measure round trips and clocks, and to decide whether the cluster's version may rise.

use crate::node::RaftNode;
use crate::peers::PROBE_TIMEOUT;
use crate::transport::{Lane, Method, Peer};
use crate::wire::{self, HelloResponse};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_seams::Moment;
use quorate_types::MemberId;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Asks several members; returns the answers that arrive in time. The caller must take a missing
/// answer for a no, and otherwise use [`crate::network::inquiry`].
pub(crate) async fn ask(
    node: &RaftNode,
    members: Vec<(MemberId, String)>,
) -> Vec<(u64, HelloResponse)> {
    let ask = |(id, addr): (MemberId, String)| async move {
        let peer = Peer { id, addr, lane: Lane::Control };
        let reply =
            node.transport.call(&peer, Method::Hello, Bytes::new(), node.time_limit(id)).await;
        Some((id.0, wire::decode_hello_response(reply.ok()?).ok()?))
    };
    let asked: FuturesUnordered<_> = members.into_iter().map(ask).collect();
    asked.filter_map(std::future::ready).collect().await
}

/// Probes the other members as long as this one runs.
pub(crate) async fn probe_all(node: Arc<RaftNode>) {
    let (mut probes, mut open) = (FuturesUnordered::new(), BTreeSet::from([node.id()]));
    loop {
        for (id, member) in node.membership().nodes() {
            let peer = Peer { id: MemberId(*id), addr: member.addr.clone(), lane: Lane::Control };
            if open.insert(peer.id) {
                probes.push(probe(&node, peer));
            }
        }
        let mut next = node.clock.tick(node.options.timing.election_max);
        loop {
            tokio::select! {
                biased;
                Some(id) = probes.next() => open.remove(&id),
                () = &mut next => break,
            };
        }
    }
}

async fn probe(node: &RaftNode, peer: Peer) -> MemberId {
    for _ in 0..2 {
        let sent = Moment::now();
        let sent_at = node.clock.wall();
        let reply = node.transport.call(&peer, Method::Hello, Bytes::new(), PROBE_TIMEOUT).await;
        node.peers.record(peer.id, reply.is_ok().then(|| Moment::now() - sent));
        let Ok(reply) = reply else { break };
        if let Ok(Some(wall)) = wire::fitness::decode_wall(reply) {
            node.peers.fitness.record_clock(peer.id.0, wall, [sent_at, node.clock.wall()]);
        }
        if node.peers.round_trip(peer.id).is_some() {
            break;
        }
    }
    peer.id
}
