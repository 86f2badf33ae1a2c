//! Compares the results of the application's commands among members, because nothing but the
//! application makes them deterministic.
//!
//! This happens between the two stages of [`crate::node::applier`]. A member computes an entry, and
//! writes it only if its result counts, see [`tally`]. Otherwise it fetches the state of another
//! member, and meanwhile goes on voting and appending like any member that lags.
//!
//! Invariants: no reader, watcher or caller sees a result that was outvoted. A member computes an
//! entry only after the one before was decided, so all digests of an entry start from one state.

mod exchange;
mod tally;

use crate::node::RaftNode;
use crate::options::Options;
use crate::peers::Peers;
use crate::scratch::Scratch;
use crate::snapshot::{self, ReceivedSnapshot};
use crate::transport::{Lane, Peer, Transport};
use crate::types::StoredMembership;
use crate::wire::{self, Digests, EntryDigest, FetchRequest};
use bytes::Bytes;
use exchange::Exchange;
use openraft::async_runtime::WatchReceiver;
use quorate_mvcc::Mvcc;
use quorate_seams::{SharedClock, bug};
use quorate_types::MemberId;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tally::{Report, Verdict, Wait, tally};
use tokio::sync::watch;

/// How long a follower expects the leader's digest before it asks.
const LEADER_DELAY: Duration = Duration::from_millis(5);
/// Election timeouts for which members that disagree wait for the remaining ones.
const DISPUTE_TIMEOUTS: u32 = 3;

#[derive(Debug)]
pub(crate) struct Comparison {
    surroundings: ComparisonContext,
    /// Set once the log is replayed.
    node: OnceLock<Weak<RaftNode>>,
    exchange: Exchange,
    is_stopped: watch::Sender<bool>,
    divergences: AtomicU64,
    /// The last entry of the state that was fetched last.
    fetched: AtomicU64,
}

/// What a comparison needs before openraft runs.
#[derive(Debug)]
pub(crate) struct ComparisonContext {
    pub(crate) options: Options,
    /// That of this member's log.
    pub(crate) incarnation: u64,
    /// The newest membership at the start.
    pub(crate) members: Arc<StoredMembership>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) clock: SharedClock,
    pub(crate) scratch: Scratch,
    pub(crate) peers: Arc<Peers>,
}

fn stopping() -> io::Error {
    io::Error::other("the member is stopping")
}

impl Comparison {
    pub(crate) fn new(surroundings: ComparisonContext) -> Arc<Self> {
        let (node, exchange, is_stopped, divergences, fetched) = Default::default();
        Arc::new(Self { surroundings, node, exchange, is_stopped, divergences, fetched })
    }

    /// The log is replayed, and the member takes part from now on.
    pub(crate) fn join(&self, node: &Arc<RaftNode>) {
        self.node.get_or_init(|| Arc::downgrade(node));
    }

    /// Makes a comparison that waits fail, and all later ones.
    pub(crate) async fn stop(&self) {
        self.is_stopped.send_replace(true);
        self.exchange.calls.stop().await;
    }

    /// How many results of this member were outvoted.
    pub(crate) fn divergences(&self) -> u64 {
        self.divergences.load(Ordering::Relaxed)
    }

    /// Whether a fetched state waits for this entry. Even a full log must take it, because nothing
    /// is flushed until that state is installed.
    pub(crate) fn needs(&self, index: u64) -> bool {
        index <= self.fetched.load(Ordering::Relaxed)
    }

    /// Whether the cluster has no other member.
    pub(crate) fn is_alone(&self) -> bool {
        let own = self.surroundings.options.id.0;
        self.view().is_ok_and(|(members, _)| members.nodes().map(|(id, _)| *id).eq([own]))
    }

    /// The members and their leader.
    fn view(&self) -> Result<(Arc<StoredMembership>, Option<u64>), io::Error> {
        let Some(node) = self.node.get() else {
            return Ok((Arc::clone(&self.surroundings.members), None));
        };
        let metrics = node.upgrade().ok_or_else(stopping)?.raft.metrics();
        let metrics = metrics.borrow_watched();
        Ok((Arc::clone(&metrics.membership_config), metrics.current_leader))
    }

    /// Waits for the decision on this member's result of an entry. Returns `None` if it may be
    /// written, and otherwise a state that contains the entry.
    pub(crate) async fn decide(
        &self,
        own: EntryDigest,
        entry: &Bytes,
        state: &Mvcc,
    ) -> Result<Option<ReceivedSnapshot>, io::Error> {
        self.exchange.computed(own);
        let mut is_stopped = self.is_stopped.subscribe();
        let stopped = async move { is_stopped.wait_for(|it| *it).await.is_ok() };
        tokio::select! {
            biased;
            _ = stopped => Err(stopping()),
            decided = self.resolve(own, entry, state) => decided,
        }
    }

    async fn resolve(
        &self,
        own: EntryDigest,
        entry: &Bytes,
        state: &Mvcc,
    ) -> Result<Option<ReceivedSnapshot>, io::Error> {
        let ComparisonContext { options, clock, .. } = &self.surroundings;
        let (index, mut limit) = (own.index, options.request_timeout);
        let (mut is_reported, mut attempts) = (false, 0_u32);
        loop {
            let Verdict::Follow(member, theirs) = self.verdict(own).await? else { return Ok(None) };
            if bug("raft-writes-an-outvoted-result") {
                return Ok(None);
            }
            if theirs.is_some_and(|theirs| theirs.revision != own.digest().revision) {
                // Readers have seen the wrong state, so only a restart rids their caches of it.
                let reason =
                    format!("before log entry {index}, member {member:x} had another revision");
                return Err(io::Error::other(state.mark_diverged(&reason)));
            }
            if theirs.is_some() && !std::mem::replace(&mut is_reported, true) {
                self.divergences.fetch_add(1, Ordering::Relaxed);
                tracing::error!(
                    "{} in log entry {index} is not deterministic: member {:x} discards its \
                     result, and rebuilds its state from member {member:x}",
                    state.machines().describe(entry),
                    options.id.0
                );
            }
            let begun = clock.now();
            attempts += 1;
            match self.fetch(member, index, limit).await {
                Ok(fetched) => {
                    tracing::info!("member {member:x} has sent its state for log entry {index}");
                    self.exchange.withdraw();
                    self.fetched.store(
                        fetched.meta.last_log_id.map_or(0, |id| id.index),
                        Ordering::Relaxed,
                    );
                    return Ok(Some(fetched));
                }
                // At first, the other member may not have written the entry yet.
                Err(error) if attempts > 2 && attempts.is_power_of_two() => {
                    tracing::warn!(%error, "cannot fetch the state of member {member:x}, retrying");
                }
                Err(_) => {}
            }
            if clock.now() >= begun + limit {
                limit = (2 * limit).min(snapshot::FRAME);
            }
            self.exchange.forget(member);
            clock.sleep(options.timing.heartbeat).await;
        }
    }

    async fn verdict(&self, own: EntryDigest) -> Result<Verdict, io::Error> {
        let ComparisonContext { options: Options { id, .. }, clock, peers, .. } =
            &self.surroundings;
        let timing = peers.timing();
        let mut others = self.exchange.others.subscribe();
        let (mut next_call, mut dispute_ends) = (None, None);
        loop {
            let ((members, leader), now) = (self.view()?, clock.now());
            let leads = leader == Some(id.0);
            let node = self.node.get().filter(|_| leads).and_then(Weak::upgrade);
            let snapshot =
                node.and_then(|it| Some(it.raft.metrics().borrow_watched().snapshot?.index));
            let (reports, has_older) = {
                let others = others.borrow_and_update();
                let report = |voter: u64| match others.get(&voter) {
                    _ if voter == id.0 => (voter, Report::Computed(own.digest())),
                    other => {
                        (voter, other.map_or(Report::Pending, |it| it.report(own.index, snapshot)))
                    }
                };
                let older = leader.and_then(|id| others.get(&id)?.refused);
                (members.voter_ids().map(report).collect(), older.is_some())
            };
            let configs = members.membership().get_joint_config();
            let decide = |wait| tally(own.digest(), &reports, configs, wait);
            let verdict = match self.node.get() {
                None => decide(Wait::Never),
                Some(_) => decide(Wait::ForAgreement).or_else(|| {
                    let verdict = decide(Wait::ForMajority)?;
                    let ends =
                        dispute_ends.get_or_insert(now + DISPUTE_TIMEOUTS * timing.election_max);
                    (now >= *ends).then_some(verdict)
                }),
            };
            // Among three voters, the leader's calls give each member the second digest that it needs.
            let is_told = leader.is_some() && !leads && !has_older && reports.len() <= 3;
            let due = next_call.get_or_insert(if is_told { now + LEADER_DELAY } else { now });
            if now >= *due && (leads || verdict.is_none()) {
                self.call_others(&members, own, leads);
                *due = now + timing.heartbeat;
            }
            if let Some(verdict) = verdict {
                return Ok(verdict);
            }
            tokio::select! {
                biased;
                _ = others.changed() => {}
                () = clock.sleep_until(*due) => {}
            }
        }
    }

    fn call_others(&self, members: &StoredMembership, own: EntryDigest, with_learners: bool) {
        let ComparisonContext { options, incarnation, transport, peers, .. } = &self.surroundings;
        let (member, incarnation) = (options.id.0, *incarnation);
        let request = Digests { member, incarnation, written: 0, entries: vec![own] };
        let request = (own.index, wire::encode_message(&request));
        for (id, node) in members.nodes() {
            if *id != member && (with_learners || members.voter_ids().any(|it| it == *id)) {
                let peer = Peer { id: MemberId(*id), addr: node.addr.clone(), lane: Lane::Control };
                let limit = peers.time_limit(peer.id);
                self.exchange.call(transport, peer, request.clone(), limit);
            }
        }
    }

    /// Fetches a state that contains an entry. A leader steps down first, because it answers nobody
    /// meanwhile.
    async fn fetch(
        &self,
        from: u64,
        index: u64,
        limit: Duration,
    ) -> Result<ReceivedSnapshot, io::Error> {
        let ComparisonContext { options, incarnation, transport, scratch, .. } = &self.surroundings;
        let (member, (members, leader)) = (options.id.0, self.view()?);
        let node = members.get_node(&from).ok_or_else(|| io::Error::other("it was removed"))?;
        if leader == Some(member)
            && let Some(own) = self.node.get().and_then(Weak::upgrade)
        {
            own.raft.trigger().transfer_leader(from).await.map_err(io::Error::other)?;
        }
        let peer = Peer { id: MemberId(from), addr: node.addr.clone(), lane: Lane::Snapshot };
        let request = FetchRequest { member, incarnation: *incarnation, begin: Some(index) };
        snapshot::fetch(&**transport, &peer, request, scratch, limit).await
    }
}
