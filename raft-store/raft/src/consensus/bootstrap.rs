//! Forms a new cluster when a member starts for the first time, and starts an election at once if
//! it is the only voter.
//!
//! Invariant: the first entry of a cluster records the log incarnation of every voter that reported
//! one, so that even a data directory that is lost right afterwards is noticed, see
//! [`crate::incarnation`].

use crate::consensus::Consensus;
use crate::error::{Error, start_error};
use crate::incarnation::LogIncarnation;
use crate::network::hello;
use crate::node::RaftNode;
use crate::node::leadership::LeadershipWatch;
use crate::types::Node;
use quorate_seams::Backoff;
use quorate_seams::{TaskSet, timeout};
use quorate_types::MemberId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Log incarnations by member id.
type Incarnations = BTreeMap<u64, u64>;

impl Consensus {
    /// Forms the cluster without asking the other voters, so that a majority of them is enough.
    /// Does nothing if this member has a vote or an entry already.
    ///
    /// The caller guarantees that all members of this cluster are given the same voters, and that
    /// no id is ever used with a second log.
    #[quorate_macros::boxed]
    pub async fn form(&self, voters: &BTreeMap<MemberId, String>) {
        initialize(&self.inner.node, voters, &Incarnations::new()).await;
    }
}

/// Forms the cluster if this member has never run. With peers, a background task does it, which
/// waits until they answer.
pub(crate) async fn bootstrap(
    node: &Arc<RaftNode>,
    incarnation: &LogIncarnation,
    leadership: &LeadershipWatch,
    tasks: &TaskSet,
) -> Result<(), Error> {
    let own = incarnation.own();
    let RaftNode { raft, options, .. } = &**node;
    if raft.is_initialized().await.map_err(start_error)? {
        // The peers in the options may have been removed since the cluster was formed.
        if raft.voter_ids().eq([options.id.0]) {
            raft.trigger().elect(false).await.map_err(start_error)?;
        }
    } else if !options.form {
        tracing::info!("this member has no cluster yet: it waits until one adds it");
    } else if options.peers.len() > 1 {
        tasks.spawn(form_with_peers(Arc::clone(node), own, leadership.clone()));
    } else {
        initialize(node, &options.peers, &Incarnations::from([(options.id.0, own)])).await;
    }
    Ok(())
}

async fn initialize(
    node: &RaftNode,
    peers: &BTreeMap<MemberId, String>,
    incarnations: &Incarnations,
) {
    let peer = |(id, addr): (&MemberId, &String)| {
        let incarnation = incarnations.get(&id.0).copied().unwrap_or_default();
        (id.0, Node { incarnation, ..Node::at(addr) })
    };
    let peers: BTreeMap<u64, Node> = peers.iter().map(peer).collect();
    if let Err(error) = node.raft.initialize(peers).await {
        // Another member was faster.
        tracing::debug!(%error, "another member has formed the cluster");
    }
}

/// Forms the cluster once every peer has answered that it knows of none: a member with an empty log
/// cannot tell a cluster that never existed from one that it has forgotten, but its peers can. The
/// member with the lowest id does it; if it has not after a while, the others do the same. All
/// write an identical first entry, so it does not matter who was first.
async fn form_with_peers(node: Arc<RaftNode>, own: u64, leadership: LeadershipWatch) {
    let RaftNode { raft, options, clock, .. } = &*node;
    let timing = options.timing;
    let first = options.peers.keys().next() == Some(&options.id);
    let mut known = leadership.subscribe();
    let wait = if first { Duration::ZERO } else { timing.election_max * 4 };
    let earliest = clock.now() + wait;
    let base = timing.heartbeat.min(Duration::from_millis(20));
    let (retry, mut pause) = (Backoff { base, limit: timing.election_min }, base);
    loop {
        let view = known.borrow_and_update().clone();
        let initialized = raft.is_initialized().await.unwrap_or(true);
        if view.leader.is_some() || view.failed.is_some() || initialized {
            return;
        }
        if clock.now() >= earliest
            && let Some(mut incarnations) = all_are_new(&node).await
        {
            incarnations.insert(options.id.0, own);
            return initialize(&node, &options.peers, &incarnations).await;
        }
        // A new leader ends the pause early.
        let _ = timeout(&**clock, pause, known.changed()).await;
        pause = retry.after(pause);
    }
}

/// The log incarnations of the peers, if all of them answer and none has ever been part of a
/// cluster.
async fn all_are_new(node: &RaftNode) -> Option<Incarnations> {
    let peers = node.options.peers.iter().filter(|(id, _)| **id != node.id());
    let peers: Vec<_> = peers.map(|(id, addr)| (*id, addr.clone())).collect();
    let count = peers.len();
    let answers = hello::ask(node, peers).await;
    let all = answers.len() == count && answers.iter().all(|(_, hello)| !hello.initialized);
    all.then(|| answers.into_iter().map(|(id, hello)| (id, hello.incarnation)).collect())
}
