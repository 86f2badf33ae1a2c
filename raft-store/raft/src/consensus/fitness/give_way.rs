//! Ends the term of an unfit leader.
//!
//! Invariant: no step is waited for without a limit, because this member's disk or its links may hang.

use super::verdict::Verdict;
use crate::consensus::check_quorum::abstain;
use crate::node::RaftNode;
use crate::node::leadership::LeadershipWatch;
use crate::transport::{Lane, Method, Peer};
use crate::types::Vote;
use crate::wire::encode_transfer;
use openraft::raft::TransferLeaderRequest;
use quorate_seams::timeout;
use quorate_types::{MemberId, Term};

pub(super) async fn give_way(
    node: &RaftNode,
    leadership: &LeadershipWatch,
    term: Term,
    verdict: Verdict,
) {
    let limit = node.timing().election_min / 2;
    // An orderly transfer loses no command, but succeeds only if the heir gets the whole log.
    let transferred = async {
        node.raft.trigger().transfer_leader(verdict.heir).await.ok()?;
        leadership.subscribe().wait_for(|it| it.term > term).await.ok().map(drop)
    };
    if timeout(&*node.clock, limit, transferred).await.is_some() {
        return;
    }
    leadership.resign(term);
    timeout(&*node.clock, limit, call_election(node, term, verdict.longest_log)).await;
    timeout(&*node.clock, limit, abstain(node, term)).await;
}

/// Lets a voter campaign at once, with the log that it has. Otherwise it would wait for this leader's lease to end.
async fn call_election(node: &RaftNode, term: Term, voter: u64) {
    let Some(addr) = node.membership().get_node(&voter).map(|it| it.addr.clone()) else { return };
    let peer = Peer { id: MemberId(voter), addr, lane: Lane::Control };
    let request = TransferLeaderRequest::new(Vote::new_committed(term.0, node.id().0), voter, None);
    node.peers.lease.end_for_transfer(term.0);
    let limit = node.time_limit(peer.id);
    let called =
        node.transport.call(&peer, Method::TransferLeader, encode_transfer(&request), limit);
    if let Err(error) = called.await {
        tracing::debug!(%error, "the others will elect a leader by themselves");
    }
}
