//! The current leader, as far as this member knows, and whether this member still takes part.
//!
//! A task follows only those metrics of openraft that change with leaders, votes and members, not
//! with every entry, and publishes every change. Requests read the leader here, and the member's
//! owner the reason why it ended.

use crate::error::Error;
use crate::incarnation::LogIncarnation;
use crate::node::Raft;
use crate::node::applier::Fault;
use crate::peers::Peers;
use crate::types::TypeConfig;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use quorate_types::{MemberId, Term};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// The current leader, as far as this member knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The member's term.
    pub term: Term,
    /// The leader of that term, once known.
    pub leader: Option<MemberId>,
    /// The leader's address.
    pub addr: Option<String>,
    /// Why this member has stopped taking part; `None` while it does take part.
    pub failed: Option<String>,
}

/// The latest [`Leadership`], for the components that need it.
#[derive(Clone, Debug)]
pub(crate) struct LeadershipWatch {
    own: MemberId,
    known: watch::Receiver<Leadership>,
    /// Whether this member leads and takes part: derived from `known`, readable without its lock.
    leading: Arc<AtomicBool>,
    /// The last term in which this member has given up leading.
    resigned: watch::Sender<Option<Term>>,
    votes: watch::Receiver<bool>,
}

impl LeadershipWatch {
    /// The current leadership, and the task that keeps it up to date until openraft ends. The same
    /// task passes new memberships on to `peers`.
    pub(crate) fn new(
        raft: &Raft,
        own: MemberId,
        incarnation: &LogIncarnation,
        fault: Fault,
        peers: Arc<Peers>,
    ) -> (Self, impl Future<Output = ()> + Send + use<>) {
        let (publish, known) = watch::channel(leadership_of(raft, &fault));
        let leading = Arc::new(AtomicBool::new(false));
        let resigned = watch::Sender::new(None);
        let (publish_votes, votes) = watch::channel(false);
        let observer = Observer {
            raft: raft.clone(),
            own,
            replaced: incarnation.replaced(),
            resigned: resigned.subscribe(),
            fault,
            peers,
            leading: Arc::clone(&leading),
            votes: publish_votes,
        };
        (Self { own, known, leading, resigned, votes }, observer.run(publish))
    }

    /// Watches leadership from now on.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Leadership> {
        self.known.clone()
    }

    /// Watches whether this member is a voter.
    pub(crate) fn votes(&self) -> watch::Receiver<bool> {
        self.votes.clone()
    }

    /// Whether this member leads, as far as it knows: cheap enough to call for every request.
    pub(crate) fn is_leading(&self) -> bool {
        self.leading.load(Ordering::Relaxed)
    }

    /// From now on, reports no leader for this term, whatever openraft says.
    pub(crate) fn resign(&self, term: Term) {
        self.resigned.send_replace(Some(term));
    }

    pub(crate) fn has_resigned(&self, term: Term) -> bool {
        *self.resigned.borrow() == Some(term)
    }

    /// Waits until this member has stopped taking part; see [`crate::Consensus::ended`].
    pub(crate) async fn ended(&self) -> Result<(), Error> {
        let mut leadership = self.subscribe();
        let failed = leadership.wait_for(|view| view.failed.is_some()).await;
        let reason = failed.map_or_else(|_| None, |view| view.failed.clone());
        match reason {
            Some(reason) if !is_shutdown(&reason) => Err(Error::Ended { member: self.own, reason }),
            _ => Ok(()),
        }
    }
}

/// Whether openraft reports this reason after a requested shutdown.
pub(crate) fn is_shutdown(reason: &str) -> bool {
    reason == Fatal::<TypeConfig>::Stopped.to_string()
}

fn leadership_of(raft: &Raft, fault: &Fault) -> Leadership {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let leader = metrics.current_leader;
    let failed = metrics.running_state.as_ref().err().map(|ended| match (ended, fault.get()) {
        (Fatal::StorageError(_) | Fatal::Stopped, Some(fault)) => fault.clone(),
        _ => ended.to_string(),
    });
    let node = leader.and_then(|id| metrics.membership_config.get_node(&id));
    Leadership {
        term: Term(metrics.current_term),
        leader: leader.map(MemberId),
        addr: node.map(|node| node.addr.clone()),
        failed,
    }
}

/// Waits until openraft's full metrics, which it publishes a moment later, agree with its server
/// metrics.
async fn settled(raft: &Raft) {
    let (server, mut all) = (raft.server_metrics(), raft.metrics());
    loop {
        let agree = {
            let (server, all) = (server.borrow_watched(), all.borrow_watched());
            server.current_leader == all.current_leader
                && server.vote == all.vote
                && server.membership_config == all.membership_config
        };
        // Fails when openraft has ended: then there are no further changes.
        if agree || all.changed().await.is_err() {
            return;
        }
    }
}

/// Waits for a change other than the time of the leader's last message; `false` if openraft ends.
async fn differs(
    metrics: &mut WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    seen: &RaftServerMetrics<TypeConfig>,
) -> bool {
    let key = |it: &RaftServerMetrics<TypeConfig>| {
        (it.vote, it.state, it.current_leader, *it.membership_config.log_id())
    };
    while key(&metrics.borrow_watched()) == key(seen) {
        if metrics.changed().await.is_err() {
            return false;
        }
    }
    true
}

/// Turns openraft's metrics into [`Leadership`].
struct Observer {
    raft: Raft,
    own: MemberId,
    replaced: watch::Receiver<Option<String>>,
    resigned: watch::Receiver<Option<Term>>,
    fault: Fault,
    peers: Arc<Peers>,
    leading: Arc<AtomicBool>,
    votes: watch::Sender<bool>,
}

impl Observer {
    async fn run(self, publish: watch::Sender<Leadership>) {
        let Self { raft, own, mut replaced, mut resigned, fault, peers, leading, votes } = self;
        let mut metrics = raft.server_metrics();
        let mut noted = None;
        loop {
            let seen = metrics.borrow_watched().clone();
            settled(&raft).await;
            let members = &seen.membership_config;
            if *members.log_id() != noted {
                peers.set_members(own, members.membership());
                votes.send_replace(members.voter_ids().any(|id| id == own.0));
                noted.clone_from(members.log_id());
            }
            let mut now = leadership_of(&raft, &fault);
            if let Some(reason) = replaced.borrow_and_update().clone() {
                now = Leadership { leader: None, addr: None, failed: Some(reason), ..now };
            }
            if *resigned.borrow_and_update() == Some(now.term) {
                now = Leadership { leader: None, addr: None, ..now };
            }
            let leads = now.failed.is_none() && now.leader == Some(own);
            leading.store(leads, Ordering::Relaxed);
            // A leader without other members need not wake up for heartbeats.
            raft.runtime_config().tick(!leads || members.nodes().any(|(id, _)| *id != own.0));
            publish.send_if_modified(|old| {
                let changed = *old != now;
                *old = now;
                changed
            });
            tokio::select! {
                biased;
                runs = differs(&mut metrics, &seen) => if !runs {
                    break;
                },
                Ok(()) = replaced.changed() => {}
                Ok(()) = resigned.changed() => {}
            }
        }
        leading.store(false, Ordering::Relaxed);
        publish.send_modify(|last| {
            *last = leadership_of(&raft, &fault);
            last.leader = None;
            last.failed.get_or_insert_with(|| {
                let fault = fault.get().cloned();
                fault.unwrap_or_else(|| "consensus ended without a reason".to_owned())
            });
        });
    }
}
