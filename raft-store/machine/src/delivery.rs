//! Sends a command until its outcome is known.
//!
//! Invariant: while an attempt may have been applied, every further attempt has the same place in a session or the same
//! request id, and no error is transient.

use crate::cluster_version::{self, CLUSTER_VERSION};
use crate::keys::ACTIVE;
use crate::readiness::Retry;
use crate::sessions::{Sender, Sequence};
use crate::versions::Versions;
use crate::wire::{Envelope, Kind, Mode, Outcome};
use crate::{Client, Error, RequestId, StateMachine, outdated};
use bytes::{Buf, Bytes};
use quorate_coordination::retry::may_pass;
use quorate_seams::sync::Mutex;
use quorate_seams::{Backoff, Monotonic, Seams, timeout};
use quorate_store::{Certainty, Error as StoreError, RangeRequest, Unavailability};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

/// How long a command is repeated before its error is returned.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
const BACKOFF: Backoff = Backoff { base: Duration::from_millis(5), limit: Duration::from_secs(1) };
/// The pauses after refusals because of an overload.
const OVERLOAD_BACKOFF: Backoff =
    Backoff { base: Duration::from_secs(1), limit: Duration::from_secs(1) };
/// A command whose refusal takes this long was accepted at first, as part of a burst.
const QUEUED_TIME: Duration = Duration::from_secs(1);
/// How often a client looks whether the cluster has reached version 7.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// What a client knows of the active versions, which never fall.
#[derive(Default)]
pub(crate) struct Activation {
    of_machine: AtomicU32,
    has_sessions: AtomicBool,
    next_check: Mutex<Monotonic>,
}

/// What tells the machine that several attempts are one command.
enum Identity<'a> {
    Session(Sender<'a>),
    /// The caller's, or one that stands in for a session before cluster version 7.
    Request(RequestId),
}

/// The attempts of one command.
struct Attempts<'a> {
    identity: Option<Identity<'a>>,
    began: Monotonic,
    failures: u32,
    /// The failure of an attempt that may have been applied.
    unknown: Option<StoreError>,
}

impl<M: StateMachine> Client<M> {
    /// Sends a command, and again while the cluster is unavailable or the machine is not ready for it.
    pub(crate) async fn deliver(&self, mut command: Envelope<'_>) -> Result<Outcome, Error> {
        let Seams { clock, random, .. } = self.seams();
        let mode = command.mode;
        let given_id = command.id;
        let mut readiness = Retry::new(&**clock, self.activation_timeout);
        let mut attempts =
            Attempts { identity: None, began: clock.now(), failures: 0, unknown: None };
        loop {
            let sent = match self.admit(command.since, attempts.began).await {
                Ok(()) => {
                    attempts.identity.get_or_insert_with(|| self.identity(given_id));
                    let bytes = attempts.encode(&mut command, mode);
                    self.proposer().propose(M::NAME, bytes).await
                }
                Err(Error::Store(error)) => Err(unsent(error)),
                Err(error) => return Err(error),
            };
            let outcome = match sent {
                Ok((_, answer)) => Outcome(answer),
                Err(error) => {
                    let backoff = attempts.note_failure(error, clock.now())?;
                    clock.sleep(backoff.delay(attempts.failures, random.next_u64())).await;
                    continue;
                }
            };
            if outcome.kind() == Kind::Expired {
                self.machine().senders.expire_before(outcome.body().try_get_u64().unwrap_or(0));
            }
            let is_own_id =
                given_id.is_none() && matches!(attempts.identity, Some(Identity::Request(_)));
            let is_too_old =
                outcome.kind() == Kind::Expired || outcome.kind() == Kind::Forgotten && is_own_id;
            if is_too_old && attempts.unknown.is_none() {
                // No other attempt has this identity, so the command has not run.
                attempts.identity = None;
                attempts.note_failure(
                    StoreError::unavailable("its session has expired"),
                    clock.now(),
                )?;
                continue;
            }
            if outcome.is_provisional() && matches!(attempts.identity, Some(Identity::Session(_))) {
                // The outcome of a repetition is recorded, so the command goes on under another number.
                attempts.identity = None;
                attempts.unknown = None;
            }
            if readiness.pause_after(&outcome).await {
                continue;
            }
            return match attempts.unknown {
                // An earlier attempt may still arrive, and nothing would keep it out.
                Some(error) if outcome.is_provisional() => Err(error.of_write().into()),
                _ => Ok(outdated::explain(&**self.store(), self.machine(), outcome).await),
            };
        }
    }

    /// Whether the cluster is known to have reached version 7.
    pub(crate) fn has_sessions(&self) -> bool {
        self.activation().has_sessions.load(Ordering::Relaxed)
    }

    fn identity(&self, given: Option<RequestId>) -> Identity<'_> {
        match given {
            Some(id) => {
                Identity::Request(RequestId { is_key: id.is_key && self.has_sessions(), ..id })
            }
            None if self.has_sessions() => {
                Identity::Session(self.machine().senders.take(&**self.store(), self.seams()))
            }
            None => Identity::Request(self.request_id()),
        }
    }

    /// Makes sure that every member can apply a command.
    pub(crate) async fn admit(&self, since: u32, now: Monotonic) -> Result<(), Error> {
        let known = self.activation();
        if known.of_machine.load(Ordering::Relaxed) >= since
            && (self.has_sessions() || now < *known.next_check.lock())
        {
            return Ok(());
        }
        *known.next_check.lock() = now + RECHECK_INTERVAL;
        // Boxed, so that the future of most commands stays small.
        Box::pin(self.await_activation(since)).await
    }

    async fn await_activation(&self, needed: u32) -> Result<(), Error> {
        let machine = M::NAME;
        let store = &**self.store();
        let clock = &**self.clock();
        // Active versions never fall, so a stale read is safe, and needs no round trip.
        let stale = store.range(RangeRequest::prefix(ACTIVE).serializable()).await?;
        let mut versions = Versions { revision: stale.revision, kvs: stale.kvs };
        let deadline = clock.now() + self.activation_timeout;
        while versions.active(machine) < needed {
            versions = Versions::read(store).await?;
            let active = versions.active(machine);
            if active < needed {
                let now = clock.now();
                if now >= deadline {
                    if let Some(outdated) = outdated::describe(store, self.machine()).await {
                        tracing::warn!(machine, "a command is refused, because {outdated}");
                    }
                    return Err(Error::Inactive { machine, needed, active });
                }
                // If the watch has failed, the next read reports why.
                timeout(clock, deadline - now, versions.changed(store)).await;
            }
        }
        let known = self.activation();
        known
            .has_sessions
            .fetch_or(versions.active(cluster_version::NAME) >= CLUSTER_VERSION, Ordering::Relaxed);
        known.of_machine.fetch_max(versions.active(machine), Ordering::Relaxed);
        Ok(())
    }
}

impl Attempts<'_> {
    /// The next attempt of a command in this mode.
    fn encode(&self, command: &mut Envelope<'_>, mode: Mode) -> Bytes {
        let is_repetition = self.unknown.is_some();
        // The rejection of a repetition has to be remembered, so that it keeps out the first attempt.
        command.mode = if is_repetition && mode == Mode::Waiting { Mode::Plain } else { mode };
        (command.id, command.sequence) = match &self.identity {
            Some(Identity::Session(sender)) => {
                (None, Some(Sequence { is_repetition, ..sender.sequence }))
            }
            Some(Identity::Request(id)) => (Some(*id), None),
            None => (None, None),
        };
        command.to_bytes()
    }

    /// Returns the pauses before further attempts, or the error with which the command ends.
    fn note_failure(&mut self, error: StoreError, now: Monotonic) -> Result<Backoff, StoreError> {
        if error.certainty() == Certainty::Unknown {
            self.unknown = Some(error.clone());
        }
        let is_overload = Unavailability::of(&error) == Some(Unavailability::TooManyRequests);
        let is_shed = is_overload && self.failures == 0 && now - self.began < QUEUED_TIME;
        if is_shed || !may_pass(&error) || now - self.began >= RETRY_TIMEOUT {
            return Err(self.unknown.take().unwrap_or(error).of_write());
        }
        self.failures += 1;
        Ok(if is_overload { OVERLOAD_BACKOFF } else { BACKOFF })
    }
}

/// The failure of a read before the command was sent, which therefore was not applied.
pub(crate) fn unsent(error: StoreError) -> StoreError {
    match error.is_transient() && error.certainty() == Certainty::Unknown {
        true => StoreError::unavailable(error.to_string()),
        false => error,
    }
}
