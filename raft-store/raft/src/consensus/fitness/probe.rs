//! Finds out which voters this one can call.
//!
//! Heartbeats show only that a leader reaches its followers with small packets. A probe and its answer are each larger
//! than an Ethernet frame, and go from every voter to every other one, so they also meet closed ports and a wrong MTU.
//!
//! Invariant: probes share no connection with heartbeats, which a lost packet would hold up, nor with commands, behind
//! which they would wait under load.

use super::patience;
use crate::node::RaftNode;
use crate::transport::{Lane, Method, Peer};
use crate::wire::fitness::encode_probe;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_seams::Moment;
use quorate_types::MemberId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Runs as long as the member does.
pub(crate) async fn probe_voters(node: Arc<RaftNode>) {
    let mut probes = FuturesUnordered::new();
    let mut open = BTreeSet::new();
    loop {
        for peer in fellow_voters(&node) {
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

/// The voters that have left the probes unanswered for too long.
pub(super) fn unreachable(node: &RaftNode) -> BTreeSet<u64> {
    let limits: Vec<_> =
        fellow_voters(node).iter().map(|it| (it.id.0, limit(node, it.id))).collect();
    let now = Moment::now();
    let mut unreachable = BTreeSet::new();
    for (id, evidence) in &mut *node.peers.fitness.others.lock() {
        let Some((_, limit)) = limits.iter().find(|(voter, _)| voter == id) else {
            // It is no longer probed, and begins anew if it votes again.
            evidence.unanswered_since = None;
            continue;
        };
        if evidence.unanswered_since.is_some_and(|since| now - since >= *limit) {
            unreachable.insert(*id);
        }
    }
    unreachable
}

/// Empty unless this member votes.
fn fellow_voters(node: &RaftNode) -> Vec<Peer> {
    let members = node.membership();
    let mut voters: BTreeSet<_> = members.voter_ids().collect();
    if !voters.remove(&node.id().0) {
        return Vec::new();
    }
    let peer = |id| {
        let addr = members.get_node(&id)?.addr.clone();
        Some(Peer { id: MemberId(id), addr, lane: Lane::Snapshot })
    };
    voters.into_iter().filter_map(peer).collect()
}

fn limit(node: &RaftNode, member: MemberId) -> Duration {
    patience(node.timing()).max(node.time_limit(member))
}

async fn probe(node: &RaftNode, peer: Peer) -> MemberId {
    let fitness = &node.peers.fitness;
    fitness.update(peer.id.0, |it| {
        it.unanswered_since.get_or_insert_with(Moment::now);
    });
    let answer =
        node.transport.call(&peer, Method::Hello, encode_probe(), 2 * limit(node, peer.id));
    if answer.await.is_ok() {
        fitness.update(peer.id.0, |it| it.unanswered_since = None);
    }
    peer.id
}
