//! The store of one member without sockets or a data directory.
//!
//! [`crate::Member`] wraps it and supplies a log and a state from a data directory and a gRPC
//! transport. Simulations run the same code on a disk that loses unsynced writes and a network that
//! drops messages.

use crate::events::Events;
use crate::leader_contact::LeaderContact;
use crate::leases::{Leases, drive};
use crate::log_scrub::LogScrub;
use crate::maintenance::StateMaintenance;
use crate::metrics::Counters;
use crate::request_limit::RequestLimit;
use crate::service::Service;
use crate::space::{Quota, WhenFull};
use crate::space_recovery::{SpaceRecovery, SpaceRecoveryTask};
use crate::status::follow;
use crate::version::VersionMonitor;
use crate::watching::Watches;
use crate::{idle_flush, sweep};
use quorate_auth::SimpleTokens;
use quorate_log::RaftLog;
use quorate_mvcc::{
    AuthGate, HashKv, History, Mvcc, OLDEST_VERSION, ReadBudget, supported_version,
};
use quorate_raft::{Consensus, Flow, Follower, Inbound, Options, Parts};
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, TaskSet, spawn_blocking, timeout};
use quorate_store::{Error, Status, Store, Unavailability};
use quorate_types::{MemberId, Revision};
use std::cmp::Reverse;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tracing::Instrument;

/// The store of one member; implements [`Store`]. Clones share it.
#[derive(Clone, Debug)]
pub struct MemberStore {
    pub(crate) inner: Arc<Inner>,
    /// That of its transactions and commands.
    pub(crate) flow: Flow,
}

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) options: Options,
    pub(crate) quota: Quota,
    /// The highest cluster version that this member commits by itself.
    pub(crate) automatic_version: u8,
    pub(crate) space_recovery: Arc<SpaceRecovery>,
    pub(crate) maintenance: StateMaintenance,
    /// Held while this member's alarm is being raised, so that only one request does it.
    pub(crate) raising: tokio::sync::Mutex<()>,
    pub(crate) request_limit: RequestLimit,
    /// See [`MemberStore::election_timeout`].
    election_timeout: OnceLock<Duration>,
    pub(crate) seams: Seams,
    pub(crate) consensus: Consensus,
    pub(crate) contact: Arc<LeaderContact>,
    pub(crate) leases: Arc<Leases>,
    pub(crate) tokens: Arc<SimpleTokens>,
    pub(crate) gate: AuthGate,
    pub(crate) watches: Watches,
    pub(crate) budget: ReadBudget,
    pub(crate) counters: Counters,
    pub(crate) status: watch::Receiver<Status>,
    /// Why the member has ended, unless it was stopped.
    pub(crate) failure: OnceLock<String>,
    log: RaftLog,
    tasks: TaskSet,
    /// `None` once the member has stopped.
    state: Mutex<Option<Arc<Mvcc>>>,
}

impl MemberStore {
    /// Starts consensus and the background tasks. Returns before there is a leader; see
    /// [`MemberStore::wait_ready`].
    ///
    /// # Errors
    /// As [`Consensus::start`].
    pub async fn start(options: Options, parts: Parts) -> Result<Self, quorate_raft::Error> {
        Self::start_within(options, parts, Quota::default()).await
    }

    /// As [`MemberStore::start`], with a quota and what happens when it is reached.
    ///
    /// # Errors
    /// As [`Consensus::start`].
    pub async fn start_within(
        options: Options,
        parts: Parts,
        quota: Quota,
    ) -> Result<Self, quorate_raft::Error> {
        Self::start_up_to(options, parts, quota, supported_version()).await
    }

    /// As [`MemberStore::start_within`]. As the leader, the member raises the cluster version only as far as given.
    #[quorate_macros::boxed]
    pub(crate) async fn start_up_to(
        options: Options,
        parts: Parts,
        quota: Quota,
        automatic_version: u8,
    ) -> Result<Self, quorate_raft::Error> {
        let span = tracing::debug_span!("member", id = %options.id);
        Self::assemble(options, parts, quota, automatic_version).instrument(span).await
    }

    async fn assemble(
        options: Options,
        parts: Parts,
        quota: Quota,
        automatic_version: u8,
    ) -> Result<Self, quorate_raft::Error> {
        let (log, state, seams) =
            (parts.log.clone(), Arc::clone(&parts.state), parts.seams.clone());
        // Subscribed before any entry is applied, so that no token is missed.
        let tokens = Arc::new(SimpleTokens::new(Arc::clone(&seams.clock), Duration::ZERO));
        state.follow_tokens(Arc::clone(&tokens) as _);
        let gate = state.follow_auth_gate();
        let consensus = Consensus::start(options.clone(), parts).await?;
        let clock = Arc::clone(&seams.clock);
        let leases = Arc::new(Leases::new(clock, &state, log.clone(), &options));
        let tasks = TaskSet::new();
        let clock = Arc::clone(&seams.clock);
        let contact = Arc::new(LeaderContact::new(options.id, clock));
        let (known, status) =
            follow(options.id, &consensus, Arc::clone(&contact), Arc::clone(&state));
        tasks.spawn(known.in_current_span());
        tasks.spawn(drive(Arc::clone(&leases), consensus.clone()).in_current_span());
        let clock = Arc::clone(&seams.clock);
        let events = Events::new(&options, consensus.clone(), Arc::clone(&contact), &state, clock);
        tasks.spawn(events.run().in_current_span());
        let (space_recovery, maintenance) =
            (Arc::new(SpaceRecovery::new(quota.bytes)), StateMaintenance::default());
        let weak = Arc::downgrade(&state);
        tasks.spawn(
            sweep::drive(weak.clone(), Arc::clone(&seams.clock), maintenance.clone())
                .in_current_span(),
        );
        if quota.when_full == WhenFull::Recover {
            let recovery_task = SpaceRecoveryTask {
                member: options.id,
                space_recovery: Arc::clone(&space_recovery),
                maintenance: maintenance.clone(),
                consensus: consensus.clone(),
                clock: Arc::clone(&seams.clock),
            };
            tasks.spawn(recovery_task.run(weak).in_current_span());
        }
        let version_monitor = VersionMonitor {
            target: automatic_version,
            member: options.id,
            consensus: consensus.clone(),
            clock: Arc::clone(&seams.clock),
            every: options.timing.election_max,
        };
        tasks.spawn(version_monitor.run(Arc::downgrade(&state)).in_current_span());
        let clock = Arc::clone(&seams.clock);
        let scrub = LogScrub { log: log.clone(), consensus: consensus.clone(), clock };
        tasks.spawn(scrub.run().in_current_span());
        let flush =
            idle_flush::run(Arc::downgrade(&state), consensus.clone(), Arc::clone(&seams.clock));
        tasks.spawn(flush.in_current_span());
        tasks.spawn(state.serve_watchers(Arc::clone(&seams.clock)));
        let (watches, budget) = (Watches::default(), state.read_budget().clone());
        let state = Mutex::new(Some(state));
        let raising = tokio::sync::Mutex::new(());
        let inner = Inner {
            options,
            quota,
            space_recovery,
            maintenance,
            raising,
            request_limit: RequestLimit::default(),
            election_timeout: OnceLock::new(),
            seams,
            consensus,
            contact,
            leases,
            tokens,
            gate,
            watches,
            budget,
            automatic_version,
            counters: Counters::default(),
            status,
            failure: OnceLock::new(),
            log,
            tasks,
            state,
        };
        Ok(Self { inner: Arc::new(inner), flow: Flow::default() })
    }

    /// Waits until this member finds that it was removed from its cluster. Stop it then: it
    /// receives no updates any more, so what it serves becomes stale.
    pub async fn removed(&self) {
        self.inner.consensus.removed().await;
    }

    /// The handler for calls from other members.
    #[must_use]
    pub fn service(&self) -> Arc<dyn Inbound> {
        let inner = &self.inner;
        let (leases, contact) = (Arc::clone(&inner.leases), Arc::clone(&inner.contact));
        let state = inner.state().map(|state| Arc::downgrade(&state)).unwrap_or_default();
        Arc::new(Service { consensus: inner.consensus.clone(), leases, contact, state })
    }

    /// Whenever this member becomes the leader from now on, it adds a fifth of the shortest election
    /// timeout to each lease, instead of a whole timeout as etcd does. No lease ends early for that,
    /// unless another member's election timeout is more than twice as long.
    pub fn shorten_lease_extension(&self) {
        self.inner.leases.shorten_extension();
    }

    /// The id of this member.
    #[must_use]
    pub fn id(&self) -> MemberId {
        self.inner.options.id
    }

    /// The revision of the last change that this member has applied; cheaper than a whole
    /// [`Status`].
    #[must_use]
    pub fn revision(&self) -> Revision {
        let state = self.inner.state.lock();
        let revision = state.as_ref().map(|state| state.revision());
        revision.unwrap_or_else(|| self.inner.status.borrow().revision)
    }

    /// This member's consensus handle.
    #[must_use]
    pub fn consensus(&self) -> &Consensus {
        &self.inner.consensus
    }

    /// What all readers of this member share. A server charges it with responses that its clients
    /// have not read yet.
    #[must_use]
    pub fn read_budget(&self) -> &ReadBudget {
        &self.inner.budget
    }

    /// The raft log, for reading only.
    #[must_use]
    pub fn log(&self) -> &RaftLog {
        &self.inner.log
    }

    /// Waits until there is a leader and this member has applied everything committed before the
    /// call.
    ///
    /// # Errors
    /// The time limit passed, or the member has stopped.
    pub async fn wait_ready(&self, limit: Duration) -> Result<Status, Error> {
        let clock = &*self.inner.seams.clock;
        let ready = async {
            self.inner.consensus.read_barrier().await?;
            // So that a new cluster has its version by the time that its leader is ready.
            if self.cluster_version() < OLDEST_VERSION {
                self.update_cluster_version().await;
            }
            Ok(())
        };
        timeout(clock, limit, ready).await.unwrap_or(Err(Error::Timeout))?;
        Ok(self.status())
    }

    /// The hash of all keys and their history at a revision. It is equal on all members that have
    /// applied the revision, and comparable with etcd's.
    ///
    /// # Errors
    /// The revision is compacted or not yet applied here, or the member has stopped.
    pub async fn hash_kv(&self, revision: Revision) -> Result<HashKv, Error> {
        let state = self.inner.state()?;
        let hash = self.inner.budget.scan(move || state.hash_kv(revision)).await;
        hash.unwrap_or_else(|| Err(Error::Fatal { reason: "hashing the state panicked".into() }))
    }

    /// Calls `visit` on a blocking thread with a consistent view of everything that this member has
    /// applied; the member keeps serving meanwhile.
    ///
    /// # Errors
    /// The state cannot be read, `visit` failed, or the member has stopped.
    pub async fn history<T: Send + 'static>(
        &self,
        visit: impl FnOnce(&History<'_>) -> Result<T, quorate_mvcc::Error> + Send + 'static,
    ) -> Result<T, Error> {
        let state = self.inner.state()?;
        let visited = spawn_blocking(move || state.history(visit)).await;
        let visited =
            visited.ok_or_else(|| Error::Fatal { reason: "reading the state panicked".into() });
        Ok(visited??)
    }

    /// Makes this member stand aside. If it leads, it hands over to a voter that has caught up and does not stand aside.
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn decline_leadership(&self) {
        self.inner.consensus.stand_aside();
        self.pass_leadership_on().await;
    }

    /// As [`Self::decline_leadership`], for a limited time.
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn decline_leadership_for(&self, time: Duration) {
        self.inner.consensus.stand_aside_for(time);
        self.pass_leadership_on().await;
    }

    /// How far this member has come with the snapshot that it installs, if it does.
    #[doc(hidden)]
    #[must_use]
    pub fn installation(&self) -> Option<quorate_mvcc::Installation> {
        self.inner.state().ok()?.installation()
    }

    async fn pass_leadership_on(&self) {
        let consensus = &self.inner.consensus;
        let silent = self.silent_followers();
        let is_voter = |id| {
            self.members().iter().any(|it| it.id == id && it.role == quorate_raft::Role::Voter)
        };
        let fit = consensus.followers().into_iter().filter(|it| {
            it.id != self.id()
                && is_voter(it.id)
                && !silent.contains(&it.id)
                && !consensus.is_poor_heir(it.id)
        });
        if let Some(heir) = fit.max_by_key(|it| it.matched)
            && consensus.is_leading()
        {
            self.transfer_leadership(heir.id).await;
        }
    }

    /// Checkpoints the leases and hands leadership to another voter. Does nothing if this member
    /// does not lead.
    pub async fn transfer_leadership(&self, to: MemberId) {
        let Inner { leases, consensus, .. } = &*self.inner;
        let mut leadership = consensus.leadership();
        tokio::select! {
            biased;
            () = leases.hand_over(consensus) => {}
            // Without a majority, the checkpoint is never committed.
            _ = leadership.wait_for(|view| view.leader != Some(self.id())) => return,
        }
        consensus.transfer_leadership(to).await;
    }

    /// If this member leads, hands leadership to another voter and waits until one has taken over,
    /// at most one election timeout.
    #[quorate_macros::boxed]
    pub async fn hand_over(&self) {
        let voters: Vec<_> = self.inner.consensus.voters().into_keys().collect();
        self.hand_over_to(&voters).await;
    }

    /// As [`MemberStore::hand_over`], to one of these voters.
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn hand_over_to(&self, voters: &[MemberId]) {
        let inner = &self.inner;
        if self.status().leading().is_none() {
            return;
        }
        let own = self.id();
        let others = voters.iter().copied().filter(|id| *id != own);
        let followers = inner.consensus.followers();
        let silent = self.silent_followers();
        let fit =
            others.clone().filter(|id| !silent.contains(id) && !inner.consensus.is_poor_heir(*id));
        let best = transferee(fit, &followers).or_else(|| transferee(others, &followers));
        let Some(transferee) = best else { return };
        self.transfer_leadership(transferee).await;
        let mut leadership = inner.consensus.leadership();
        let moved = leadership.wait_for(|view| view.leader.is_some() && view.leader != Some(own));
        let limit = inner.consensus.timing().election_max;
        if timeout(&*inner.seams.clock, limit, moved).await.is_none() {
            tracing::info!(
                "no other member took over leadership in time; the others will elect a leader"
            );
        }
    }

    /// The election timeout to which etcd's rules refer: the shortest one, unless another was set.
    #[doc(hidden)]
    #[must_use]
    pub fn election_timeout(&self) -> Duration {
        self.inner.election_timeout()
    }

    /// Sets it, once, to the one that was given to `Timing::with_election_timeout`.
    #[doc(hidden)]
    pub fn set_election_timeout(&self, election: Duration) {
        self.inner.election_timeout.get_or_init(|| election);
    }

    /// Takes the state out, so that every later request is refused.
    pub(crate) fn refuse(&self) {
        let state = self.inner.state.lock().take();
        if let Some(state) = state {
            state.stop_defragmenting();
            state.stop_watching();
        }
    }

    /// Stops all tasks and closes the log; requests are refused from now on. The caller still owns
    /// the state and has to close it. Call this only once.
    #[quorate_macros::boxed]
    pub async fn stop(&self) {
        self.refuse();
        self.inner.tasks.stop().await;
        self.inner.maintenance.end().await;
        self.inner.budget.drain().await;
        self.inner.watches.end();
        self.inner.consensus.shutdown().await;
        let log = self.inner.log.clone();
        let closed = spawn_blocking(move || log.close()).await;
        if closed.is_none() {
            tracing::error!("closing the raft log panicked");
        }
    }
}

/// The voter that can take over soonest: writes pause while one that is down or behind is waited
/// for.
fn transferee(voters: impl Iterator<Item = MemberId>, followers: &[Follower]) -> Option<MemberId> {
    voters.max_by_key(|id| {
        let follower = followers.iter().find(|follower| follower.id == *id)?;
        Some((follower.matched, Reverse(follower.silent.unwrap_or(Duration::MAX))))
    })
}

impl Drop for Inner {
    /// Stops a defragmentation in progress, which would keep the state open.
    fn drop(&mut self) {
        if let Some(state) = self.state.get_mut() {
            state.stop_defragmenting();
        }
    }
}

impl Inner {
    /// The state, while the member runs.
    pub(crate) fn state(&self) -> Result<Arc<Mvcc>, Error> {
        let state = self.state.lock();
        match &*state {
            Some(state) => Ok(Arc::clone(state)),
            None => Err(match self.failure.get() {
                Some(reason) => Error::Fatal { reason: reason.clone() },
                None => Unavailability::Stopped.error(),
            }),
        }
    }

    fn election_timeout(&self) -> Duration {
        self.election_timeout.get().copied().unwrap_or(self.options.timing.election_min)
    }

    /// The shortest TTL of a lease in seconds: one and a half election timeouts, so that no lease
    /// expires merely because there is no leader (etcd's rule).
    pub(crate) fn min_lease_seconds(&self) -> i64 {
        let millis = self.election_timeout().as_millis() * 3 / 2;
        i64::try_from(millis.div_ceil(1000)).unwrap_or(i64::MAX).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leadership_goes_to_a_voter_that_is_up_and_has_the_whole_log() {
        let follower = |id, matched, silent: Option<u64>| Follower {
            id: MemberId(id),
            matched: Some(matched),
            silent: silent.map(Duration::from_millis),
        };
        let followers = [
            follower(1, 90, Some(10)),
            follower(2, 100, Some(9000)),
            follower(3, 100, Some(20)),
            follower(4, 100, None),
            follower(5, 100, Some(10)),
        ];
        let transferee =
            |voters: &[u64]| transferee(voters.iter().copied().map(MemberId), &followers);
        assert_eq!(transferee(&[1, 2, 3, 4]), Some(MemberId(3)), "the last one has no vote");
        assert_eq!(transferee(&[6, 1]), Some(MemberId(1)), "nothing is known of the first");
        assert_eq!(transferee(&[]), None);
    }
}
