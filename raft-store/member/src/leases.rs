//! Leases on the leader: kept and renewed in memory, without the log; one log entry revokes many
//! expired leases, each in a revision of its own.
//!
//! Invariants: only a leader whose leadership a quorum has confirmed in this term answers for
//! leases. A new leader gives every lease the remaining time of its last checkpoint, or its full
//! TTL if there is none, plus one election timeout (or a fifth of one, on request).
//! A lease expires only through an entry of the
//! term in which the leader found it expired, and only if a majority has answered since: without
//! one, nobody could have renewed it.
//!
//! One confirmation covers the renewals of a tenth of an election timeout. Whoever leads next takes
//! over after that confirmation began and adds more time than that, so it keeps their promise.
//!
//! Checkpoints: the leader records the remaining time of long leases every five minutes, and of all
//! leases when it hands leadership over. A lease with a checkpoint can be renewed only after the
//! checkpoint has been cleared through the log, so that no later leader starts from an outdated
//! remaining time.

use bytes::{Buf, Bytes};
use quorate_log::RaftLog;
use quorate_mvcc::lease::LeaseKeeper;
use quorate_mvcc::{Command, LeaseChange, LeaseChanges, LeaseUpdate, Mvcc};
use quorate_raft::{Attempt, Consensus, Method, Options};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock, bug, timeout};
use quorate_store::Unavailability;
use quorate_types::{ContextError, LeaseId, LogIndex, MemberId, Term};
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Most leases that one log entry revokes.
const REVOKE_BATCH: usize = 1000;
/// Most leases that one log entry checkpoints.
const CHECKPOINT_BATCH: usize = 1000;
/// Longest time between two looks at leadership and deadlines.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The leases of one member; active only while it leads.
#[derive(Debug)]
pub(crate) struct Leases {
    clock: SharedClock,
    /// Dropped once the member has stopped.
    state: Weak<Mvcc>,
    member: MemberId,
    /// Time that a new leader adds to every lease.
    extend: Mutex<Duration>,
    /// How long a confirmation of leadership is good for.
    trust: Duration,
    log: RaftLog,
    leading: Mutex<Option<LeaderState>>,
    /// Held from the moment that checkpoints are computed until they are applied, so that the
    /// checkpoints of one lease reach the log in the right order.
    checkpointing: tokio::sync::Mutex<()>,
}

/// State of one term of leadership.
#[derive(Debug)]
struct LeaderState {
    term: Term,
    keeper: LeaseKeeper,
    changes: LeaseChanges,
    /// Leases whose renewal waits for their checkpoint to be cleared.
    waiting: BTreeSet<LeaseId>,
    /// Until when the last confirmation is good. `None` once leadership is being handed over, which
    /// takes no election timeout.
    trusted_until: Option<Monotonic>,
}

impl LeaderState {
    /// Applies the grants and revocations since the last call.
    fn catch_up(&mut self, state: &Mvcc, now: Monotonic) -> Result<(), quorate_mvcc::Error> {
        while let Some(update) = self.changes.try_next() {
            match update {
                LeaseUpdate::Changes(changes) => {
                    for change in changes {
                        self.take(change, now);
                    }
                }
                LeaseUpdate::Reload => self.keeper.reload(state.leases()?, now),
            }
        }
        Ok(())
    }

    fn take(&mut self, change: LeaseChange, now: Monotonic) {
        match change {
            LeaseChange::Granted { id, ttl_seconds } => self.keeper.grant(id, ttl_seconds, now),
            LeaseChange::Revoked { id } => self.keeper.revoke(id),
        }
    }
}

/// The id of a lease, and one more byte to ask for the leader's applied index.
pub(crate) fn encode_request(id: LeaseId, wants_applied: bool) -> Bytes {
    id.0.to_le_bytes().into_iter().chain(wants_applied.then_some(1)).collect()
}

/// The remaining time of a lease in milliseconds, then the applied index if it was asked for; no
/// bytes if the lease does not exist.
fn encode_reply(left: Option<Duration>, applied: Option<LogIndex>) -> Bytes {
    let Some(left) = left else { return Bytes::new() };
    let millis = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
    [millis].into_iter().chain(applied.map(|index| index.0)).flat_map(u64::to_le_bytes).collect()
}

pub(crate) fn decode_reply(mut bytes: Bytes) -> Option<(Duration, Option<LogIndex>)> {
    let left = Duration::from_millis(bytes.try_get_u64_le().ok()?);
    Some((left, bytes.try_get_u64_le().ok().map(LogIndex)))
}

impl Leases {
    pub(crate) fn new(
        clock: SharedClock,
        state: &Arc<Mvcc>,
        log: RaftLog,
        options: &Options,
    ) -> Self {
        Self {
            clock,
            state: Arc::downgrade(state),
            member: options.id,
            extend: Mutex::new(options.timing.election_max),
            trust: options.timing.election_min / 10,
            log,
            leading: Mutex::default(),
            checkpointing: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) fn shorten_extension(&self) {
        *self.extend.lock() = 2 * self.trust;
    }

    /// Renews a lease or returns its remaining time, if this member leads.
    pub(crate) async fn serve(
        &self,
        consensus: &Consensus,
        method: Method,
        body: &Bytes,
    ) -> Attempt<Bytes> {
        let Some((id, wants_applied @ ([] | [1]))) = body.split_first_chunk() else {
            return Attempt::Unknown("a lease id has 8 bytes".to_owned());
        };
        let id = LeaseId(i64::from_le_bytes(*id));
        let reply = |left| {
            let state = self.state.upgrade().filter(|_| !wants_applied.is_empty());
            Attempt::Done(encode_reply(left, state.and_then(|state| state.applied().index)))
        };
        if let Some(left) = self.serve_trusted(consensus, method, id).await {
            return reply(Some(left));
        }
        let Some(term) = self.confirm(consensus).await else {
            return Attempt::Refused(format!("member {:x} does not lead", self.member.0));
        };
        if method == Method::LeaseKeepAlive
            && let Err(reason) = self.clear_checkpoint(consensus, id, term).await
        {
            return Attempt::Unknown(reason.to_string());
        }
        self.answer(method, id, term).map(reply)
    }

    /// As [`Leases::serve`], for callers on this member; needs no log entry. Returns `None`,
    /// without any effect, if this member does not lead or a checkpoint has to be cleared first.
    pub(crate) async fn serve_here(
        &self,
        consensus: &Consensus,
        method: Method,
        id: LeaseId,
    ) -> Option<Option<Duration>> {
        if let Some(term) = consensus.leads_alone() {
            return self.try_answer(method, id, term);
        }
        if !consensus.is_leading() {
            return None;
        }
        if let Some(left) = self.serve_trusted(consensus, method, id).await {
            return Some(Some(left));
        }
        self.try_answer(method, id, self.confirm(consensus).await?)
    }

    /// Renews a lease if that needs no waiting. Otherwise returns `None`, without any effect.
    pub(crate) fn renew_now(&self, consensus: &Consensus, id: LeaseId) -> Option<Option<Duration>> {
        if let Some(term) = consensus.leads_alone() {
            return self.try_answer(Method::LeaseKeepAlive, id, term);
        }
        let term = self.trusted(consensus).filter(|_| self.unapplied(consensus).is_none())?;
        self.try_answer(Method::LeaseKeepAlive, id, term).filter(Option::is_some)
    }

    /// Answers for a lease that exists, without asking other members, if they have just confirmed
    /// that this one leads.
    async fn serve_trusted(
        &self,
        consensus: &Consensus,
        method: Method,
        id: LeaseId,
    ) -> Option<Duration> {
        let term = self.trusted(consensus)?;
        if let Some(last) = self.unapplied(consensus) {
            let mut applied = consensus.applied();
            let reached =
                async move { applied.wait_for(|at| *at >= Some(last)).await.ok().map(drop) };
            Box::pin(timeout(&*self.clock, self.trust, reached)).await??;
        }
        self.try_answer(method, id, term)?
    }

    /// The last entry of the log, unless it is applied. A follower may have applied it already,
    /// and told a watcher that it revokes a lease.
    fn unapplied(&self, consensus: &Consensus) -> Option<LogIndex> {
        let last = self.log.state().last?.index;
        (*consensus.applied().borrow() < Some(last)).then_some(last)
    }

    /// The term, while the last confirmation is good.
    fn trusted(&self, consensus: &Consensus) -> Option<Term> {
        let (term, until) = self.leading.lock().as_ref().map(|it| (it.term, it.trusted_until))?;
        (consensus.is_leading() && self.clock.now() < until?).then_some(term)
    }

    async fn confirm(&self, consensus: &Consensus) -> Option<Term> {
        let until = self.clock.now() + self.trust;
        let term = consensus.confirm_leadership().await?;
        self.with_leading(term, |it| it.trusted_until = it.trusted_until.map(|old| old.max(until)));
        Some(term)
    }

    fn try_answer(&self, method: Method, id: LeaseId, term: Term) -> Option<Option<Duration>> {
        match self.answer(method, id, term) {
            Attempt::Done(left) => Some(left),
            _ => None,
        }
    }

    /// Clears the checkpoint of a lease in the replicated state, if it has one. Concurrent callers
    /// share a log entry.
    async fn clear_checkpoint(
        &self,
        consensus: &Consensus,
        id: LeaseId,
        term: Term,
    ) -> Result<(), ContextError> {
        if !self.queue_for_clearing(id, term) {
            return Ok(());
        }
        let _one = self.checkpointing.lock().await;
        let waiting = self.with_leading(term, |leading| std::mem::take(&mut leading.waiting));
        let waiting: Vec<LeaseId> = waiting.unwrap_or_default().into_iter().collect();
        for ids in waiting.chunks(CHECKPOINT_BATCH) {
            let remaining = ids.iter().map(|id| (*id, 0)).collect();
            self.record(consensus, remaining, term).await?;
            self.with_leading(term, |leading| {
                ids.iter().for_each(|id| leading.keeper.checkpoint_cleared(*id));
            });
        }
        // Another caller may have cleared it, or tried and failed.
        match self.with_leading(term, |leading| leading.keeper.is_checkpointed(id)) {
            Some(false) | None => Ok(()),
            Some(true) => Err("cannot clear the checkpoint of the lease".into()),
        }
    }

    /// Queues a lease for clearing if it has a checkpoint.
    fn queue_for_clearing(&self, id: LeaseId, term: Term) -> bool {
        let waits = self.with_leading(term, |leading| {
            let waits = leading.keeper.is_checkpointed(id);
            if waits {
                leading.waiting.insert(id);
            }
            waits
        });
        waits.unwrap_or(false)
    }

    /// Proposes a checkpoint in `term` and waits until it is applied.
    async fn record(
        &self,
        consensus: &Consensus,
        remaining: Vec<(LeaseId, i64)>,
        term: Term,
    ) -> Result<(), ContextError> {
        let command = Command::LeaseCheckpoint { remaining };
        let command = command.encode().map_err(ContextError::wrap)?;
        match consensus.propose_in_term(command, term).await {
            Attempt::Done(Ok(_)) => Ok(()),
            Attempt::Done(Err(error)) => Err(ContextError::wrap(error)),
            Attempt::Refused(reason) | Attempt::Unknown(reason) => Err(reason.into()),
        }
    }

    /// Checkpoints the remaining time of every lease for the next leader. If that fails, the next
    /// leader starts as after a crash of this one.
    pub(crate) async fn hand_over(&self, consensus: &Consensus) {
        if let Some(leading) = &mut *self.leading.lock() {
            leading.trusted_until = None;
        }
        let Some(term) = consensus.confirm_leadership().await else { return };
        let now = self.clock.now();
        let _one = self.checkpointing.lock().await;
        let Some(state) = self.state.upgrade() else { return };
        let left = self.with_leading(term, |leading| {
            // A lease granted since then still has its full TTL.
            let known = leading.catch_up(&state, now);
            known.map(|()| leading.keeper.hand_over(now)).unwrap_or_default()
        });
        for remaining in left.unwrap_or_default().chunks(CHECKPOINT_BATCH) {
            if let Err(reason) = self.record(consensus, remaining.to_vec(), term).await {
                tracing::info!(
                    %reason,
                    "cannot checkpoint the leases; the next leader starts them with their full TTL"
                );
                return;
            }
        }
    }

    /// Checkpoints the leases that are due for it.
    async fn checkpoint(&self, consensus: &Consensus, term: Term) {
        let _one = self.checkpointing.lock().await;
        loop {
            let now = self.clock.now();
            let due = self.with_leading(term, |leading| {
                leading.keeper.due_checkpoints(now, CHECKPOINT_BATCH)
            });
            let due = due.filter(|due| !due.is_empty());
            let Some(due) = due else { return };
            let count = due.len();
            if let Err(reason) = self.record(consensus, due, term).await {
                tracing::debug!(%reason, count, "cannot checkpoint leases; trying again later");
                return;
            }
        }
    }

    fn with_leading<T>(&self, term: Term, step: impl FnOnce(&mut LeaderState) -> T) -> Option<T> {
        let mut leading = self.leading.lock();
        leading.as_mut().filter(|leading| leading.term == term).map(step)
    }

    /// Renews a lease, or only reads its remaining time; `None` if the lease does not exist.
    fn answer(&self, method: Method, id: LeaseId, term: Term) -> Attempt<Option<Duration>> {
        let now = self.now();
        let mut leading = self.leading.lock();
        let Some(leading) = leading.as_mut().filter(|leading| leading.term == term) else {
            return Attempt::Refused("the new leader has not taken over the leases yet".to_owned());
        };
        let Some(state) = self.state.upgrade() else {
            return Attempt::Refused(Unavailability::Stopped.reason().to_owned());
        };
        if let Err(error) = leading.catch_up(&state, now) {
            return Attempt::Unknown(error.to_string());
        }
        let left = match method {
            // Checkpointed again since it was cleared: the caller has to retry.
            Method::LeaseKeepAlive if leading.keeper.is_checkpointed(id) => {
                return Attempt::Refused("the lease is being checkpointed".to_owned());
            }
            Method::LeaseKeepAlive => leading.keeper.renew(id, now),
            _ => leading.keeper.remaining(id, now),
        };
        Attempt::Done(left)
    }

    async fn promote(&self, term: Term) -> Result<(), quorate_mvcc::Error> {
        // Subscribed before the leases are read: a change may be seen twice, but none is missed.
        let Some(state) = self.state.upgrade() else { return Ok(()) };
        let changes = state.lease_changes();
        let budget = state.read_budget().clone();
        let now = self.now();
        let extend = *self.extend.lock();
        let keeper = budget.read(0, move || {
            let mut keeper = LeaseKeeper::new();
            keeper.promote(state.leases()?, now, extend);
            Ok(keeper)
        });
        let keeper =
            keeper.await.unwrap_or_else(|| Err(crate::space::panicked("read the leases")))?;
        *self.leading.lock() = Some(LeaderState {
            term,
            keeper,
            changes,
            waiting: BTreeSet::new(),
            trusted_until: Some(self.clock.now()),
        });
        Ok(())
    }

    fn now(&self) -> Monotonic {
        if bug("lease-by-wall-clock") {
            return Monotonic(self.clock.wall().0);
        }
        self.clock.now()
    }

    fn demote(&self) {
        *self.leading.lock() = None;
    }

    /// The expired leases, and when to look again.
    fn due(&self) -> Result<(Vec<LeaseId>, Monotonic), quorate_mvcc::Error> {
        let now = self.now();
        let latest = now + POLL_INTERVAL;
        let mut leading = self.leading.lock();
        let (Some(leading), Some(state)) = (leading.as_mut(), self.state.upgrade()) else {
            return Ok((Vec::new(), latest));
        };
        leading.catch_up(&state, now)?;
        let expired = leading.keeper.expired(now);
        let next = [leading.keeper.next_deadline(), leading.keeper.next_checkpoint()];
        let next = next.into_iter().flatten().fold(latest, Monotonic::min);
        Ok((expired, next))
    }

    /// Revokes expired leases while this member leads in `term`; returns when it no longer does.
    async fn lead(&self, consensus: &Consensus, term: Term) -> Result<(), quorate_mvcc::Error> {
        let mut leadership = consensus.leadership();
        loop {
            let (expired, next) = self.due()?;
            // An entry that is appended without a majority would be committed when that returns.
            if !expired.is_empty()
                && (bug("lease-revoked-without-a-majority")
                    || consensus.confirm_leadership().await == Some(term))
            {
                for ids in expired.chunks(REVOKE_BATCH) {
                    self.revoke(consensus, ids.to_vec(), term).await;
                }
            }
            self.checkpoint(consensus, term).await;
            let view = leadership.borrow_and_update().clone();
            if view.leader != Some(self.member) || view.term != term {
                return Ok(());
            }
            tokio::select! {
                biased;
                () = self.clock.sleep_until(next) => {}
                changed = leadership.changed() => {
                    if changed.is_err() {
                        return Ok(());
                    }
                }
            }
        }
    }

    async fn revoke(&self, consensus: &Consensus, ids: Vec<LeaseId>, term: Term) {
        let count = ids.len();
        if bug("lease-never-ends") {
            return;
        }
        let together = if bug("lease-expires-with-others") { count } else { 1 };
        let revocations =
            ids.chunks(together).map(|ids| Command::LeaseRevoke { ids: ids.to_vec() });
        let command = match Command::Batch(revocations.collect()).encode() {
            Ok(command) => command,
            Err(error) => {
                tracing::error!(%error, count, "cannot revoke expired leases");
                return;
            }
        };
        // Leases that were not revoked now are reported again.
        let attempt = consensus.propose_in_term(command, term).await;
        let attempt = attempt.map(|outcome| Attempt::Done(outcome.map(drop)));
        tracing::debug!(count, ?attempt, "leases have expired");
    }
}

/// Runs for the life of a member: takes over the leases whenever it becomes leader.
pub(crate) async fn drive(leases: Arc<Leases>, consensus: Consensus) {
    let mut leadership = consensus.leadership();
    loop {
        let leader = leadership.borrow_and_update().leader;
        if leader == Some(leases.member)
            && let Some(term) = consensus.confirm_leadership().await
        {
            let led = match leases.promote(term).await {
                Ok(()) => leases.lead(&consensus, term).await,
                failed => failed,
            };
            leases.demote();
            if let Err(error) = led {
                tracing::error!(%error, "cannot manage leases: failed to read the state");
            }
        }
        tokio::select! {
            biased;
            () = leases.clock.sleep(POLL_INTERVAL) => {}
            changed = leadership.changed() => {
                if changed.is_err() {
                    return;
                }
            }
        }
    }
}
