//! Commands, queries and watches of one machine.

use crate::apply::Registered;
use crate::readiness::Retry;
use crate::versions::{self, Versions};
use crate::wire::{self, Envelope, Outcome};
use crate::{Error, Event, Fence, Proposer, RequestId, RuntimeMetrics, StateMachine, outdated};
use bytes::{Buf, Bytes};
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use quorate_coordination::Map;
use quorate_coordination::retry::may_pass;
use quorate_seams::{Backoff, Seams, SharedClock, timeout};
use quorate_store::{Certainty, Consistency, RangeRequest, SharedStore, Unavailability};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// How long a command waits for its version by default: members that start together publish theirs
/// at slightly different times.
const ACTIVATION_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a command with a request id is repeated before its error is returned.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
const BACKOFF: Backoff = Backoff { base: Duration::from_millis(5), limit: Duration::from_secs(1) };
/// The pauses after refusals because of an overload.
const OVERLOAD_BACKOFF: Backoff =
    Backoff { base: Duration::from_secs(1), limit: Duration::from_secs(1) };
/// A command whose refusal takes this long was accepted at first, as part of a burst.
const QUEUED_TIME: Duration = Duration::from_secs(1);

/// The client of a machine. It works on any member, and is cheap to clone.
///
/// Queries are linearizable: they see every command that was answered before they began.
pub struct Client<M: StateMachine> {
    inner: Arc<Inner>,
    proposer: Arc<dyn Proposer>,
    pub(crate) fences: Vec<Fence>,
    state: Map<M::Value>,
    consistency: Consistency,
    pub(crate) under_lease: bool,
    pub(crate) activation_timeout: Duration,
}

/// The part of a client that does not depend on the machine's types.
struct Inner {
    machine: Arc<Registered>,
    store: SharedStore,
    seams: Seams,
    metrics: RuntimeMetrics,
    /// The active version is at least this.
    active: AtomicU32,
}

impl<M: StateMachine> Client<M> {
    /// Applies a command atomically, at most once, and returns the machine's response or rejection.
    /// Dropping the future does not take the command back: it may still be applied, even after later ones.
    ///
    /// # Errors
    /// [`Error::Encode`], [`Error::Fenced`], [`Error::Inactive`], [`Error::Panicked`], [`Error::Refused`], or the store failed.
    /// [`Error::certainty`] says whether the command may have been applied; if that must not stay
    /// open, use [`Client::execute_once`].
    pub async fn execute(
        &self,
        command: M::Command,
    ) -> Result<Result<M::Response, M::Rejection>, Error> {
        let since = wire::since::<M>(&command);
        let command = Envelope::encode::<M>(&command, None, &self.fences)?;
        self.admit(since).await?;
        self.propose(command).await?.decode::<M>()
    }

    /// A new id for [`Client::execute_once`]. Take it just before the first attempt.
    #[must_use]
    pub fn request_id(&self) -> RequestId {
        let Inner { seams, store, .. } = &*self.inner;
        RequestId { random: seams.random.next_u128(), created: store.status().revision }
    }

    /// The id for a key that the application's own client has chosen, such as HTTP's `Idempotency-Key`. Equal keys are the
    /// same request on every member, whatever their commands are, so include the user in the key.
    ///
    /// A key does not tell its age: after [`StateMachine::REMEMBERED_REQUESTS`] later requests it counts as new, instead of failing with [`Error::Forgotten`].
    #[must_use]
    pub fn idempotency_key(&self, key: impl AsRef<[u8]>) -> RequestId {
        let hash = ring::digest::digest(&ring::digest::SHA256, key.as_ref());
        RequestId { random: hash.as_ref().get_u128(), created: self.inner.store.status().revision }
    }

    /// As [`Client::execute`], but safe to repeat: all calls with one id, on any member, apply the
    /// command once and get the same answer. It retries by itself for up to 15 seconds, which
    /// covers the election of a leader. If an overloaded cluster refuses the first attempt at once,
    /// that error is returned, because retries would add to the load.
    ///
    /// A machine remembers the last [`StateMachine::REMEMBERED_REQUESTS`] ids with their responses or
    /// rejections, at three more puts in the command's transaction. The answers of all machines take
    /// at most a quarter of the quota. Beyond that the oldest large ones are dropped, and their ids stay.
    ///
    /// # Errors
    /// As [`Client::execute`], and [`Error::Forgotten`].
    pub async fn execute_once(
        &self,
        id: RequestId,
        command: M::Command,
    ) -> Result<Result<M::Response, M::Rejection>, Error> {
        let since = wire::since::<M>(&command);
        let command = Envelope::encode::<M>(&command, Some(id), &self.fences)?;
        self.send_once(since, &command, &command).await?.decode::<M>()
    }

    /// Sends a command with a request id until its outcome is known. Once an attempt may have been
    /// applied, it sends `repeat` instead of `first`.
    pub(crate) async fn send_once(
        &self,
        since: u32,
        first: &Bytes,
        repeat: &Bytes,
    ) -> Result<Outcome, Error> {
        let Seams { clock, random, .. } = &self.inner.seams;
        let began = clock.now();
        let deadline = began + RETRY_TIMEOUT;
        let (mut failures, mut unknown) = (0, None);
        loop {
            let error = match self.admit(since).await {
                Ok(()) => {
                    let command = if unknown.is_some() { repeat } else { first };
                    match self.propose(command.clone()).await {
                        Ok(outcome) => match unknown {
                            // An earlier attempt may still arrive, and nothing would keep it out.
                            Some(error) if outcome.is_provisional() => {
                                return Err(Error::Store(error));
                            }
                            _ => return Ok(outcome),
                        },
                        Err(error) if error.certainty() == Certainty::Unknown => {
                            unknown.insert(error).clone()
                        }
                        Err(error) => error,
                    }
                }
                Err(Error::Store(error)) => error,
                Err(error) => return Err(error),
            };
            let is_overload = Unavailability::of(&error) == Some(Unavailability::TooManyRequests);
            let is_shed = is_overload && failures == 0 && clock.now() - began < QUEUED_TIME;
            if is_shed || !may_pass(&error) || clock.now() >= deadline {
                return Err(unknown.unwrap_or(error).into());
            }
            failures += 1;
            let backoff = if is_overload { OVERLOAD_BACKOFF } else { BACKOFF };
            clock.sleep(backoff.delay(failures, random.next_u64())).await;
        }
    }

    /// The same client, whose commands are applied only while a fence holds, such as that of a grant. Otherwise they fail with
    /// [`Error::Fenced`]. The check is atomic with the command. Fences add up; queries are not fenced.
    ///
    /// With [`Client::execute_once`], a request that was applied gets its answer even after the fence has ended. One that fails
    /// with [`Error::Fenced`] was not applied by any attempt, and the next owner can use its id.
    #[must_use]
    pub fn fenced(&self, fence: impl Into<Fence>) -> Self {
        let mut client = self.clone();
        client.fences.push(fence.into());
        client
    }

    /// The same client with [serializable reads](Map::serializable), which work without a majority and may be stale.
    #[must_use]
    pub fn serializable(&self) -> Self {
        Self {
            state: self.state.serializable(),
            consistency: Consistency::Serializable,
            ..self.clone()
        }
    }

    /// The same client, whose queries of tables and indexes the leader answers without asking the other voters, as long as
    /// a majority has confirmed it within the last 150 ms. Commands and their fences never rely on that.
    ///
    /// The queries stay linearizable unless the leader's monotonic clock runs a quarter slower than a follower's, or
    /// stands still, as it may while a virtual machine is suspended. Then one can miss the commands of a newer leader.
    #[must_use]
    pub fn under_leader_lease(&self) -> Self {
        Self { under_lease: true, ..self.clone() }
    }

    /// The value of a key.
    ///
    /// # Errors
    /// [`Error::Value`], or the store failed.
    pub async fn get(&self, key: &str) -> Result<Option<M::Value>, Error> {
        Ok(self.state.get(key).await?.map(|entry| entry.value))
    }

    /// The values of several keys between the same two commands, in the order of `keys`.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn get_many(&self, keys: &[&str]) -> Result<Vec<Option<M::Value>>, Error> {
        let found = self.state.get_many(keys).await?;
        Ok(found.into_iter().map(|entry| entry.map(|entry| entry.value)).collect())
    }

    /// All keys that begin with `prefix`, between the same two commands.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn list(&self, prefix: &str) -> Result<BTreeMap<String, M::Value>, Error> {
        let found = self.state.list(prefix).await?;
        Ok(found.into_iter().map(|entry| (entry.key, entry.value)).collect())
    }

    /// Reports the keys that begin with `prefix`, and then their changes, as [`Map::watch_batches`] does: an
    /// [`Event::Batch`] precedes the changes of a command that has several. For a local copy, use [`Client::mirror`].
    #[must_use]
    pub fn watch(&self, prefix: &str) -> BoxStream<'static, Result<Event<M::Value>, Error>> {
        self.state.watch_batches(prefix).map_err(Error::from).boxed()
    }

    /// The active version of the machine; 0 until all members have it.
    ///
    /// # Errors
    /// The store failed.
    pub async fn version(&self) -> Result<u32, Error> {
        Ok(Versions::read(&*self.inner.store).await?.active(M::NAME))
    }

    /// Sets how long a command waits for its version to become active before it fails with
    /// [`Error::Inactive`]; 5 seconds by default. Commands and queries wait as long for an index or a
    /// migration before they fail with [`Error::NotReady`].
    #[must_use]
    pub fn activation_timeout(mut self, limit: Duration) -> Self {
        self.activation_timeout = limit;
        self
    }

    pub(crate) fn new(
        machine: Arc<Registered>,
        store: SharedStore,
        proposer: Arc<dyn Proposer>,
        seams: &Seams,
        metrics: RuntimeMetrics,
    ) -> Self {
        let state = Map::new(Arc::clone(&store), &*machine.keys.state);
        let inner =
            Inner { machine, store, seams: seams.clone(), metrics, active: AtomicU32::new(0) };
        Self {
            inner: Arc::new(inner),
            proposer,
            fences: Vec::new(),
            state,
            consistency: Consistency::Linearizable,
            under_lease: false,
            activation_timeout: ACTIVATION_TIMEOUT,
        }
    }

    pub(crate) fn machine(&self) -> &Arc<Registered> {
        &self.inner.machine
    }

    pub(crate) fn store(&self) -> &SharedStore {
        &self.inner.store
    }

    pub(crate) fn consistency(&self) -> Consistency {
        self.consistency
    }

    pub(crate) fn clock(&self) -> &SharedClock {
        &self.inner.seams.clock
    }

    pub(crate) fn seams(&self) -> &Seams {
        &self.inner.seams
    }

    pub(crate) fn metrics(&self) -> &RuntimeMetrics {
        &self.inner.metrics
    }

    pub(crate) fn proposer(&self) -> &Arc<dyn Proposer> {
        &self.proposer
    }

    pub(crate) fn with_proposer(self, proposer: Arc<dyn Proposer>) -> Self {
        Self { proposer, ..self }
    }

    /// Sends a command, and again while the machine is not ready for it.
    async fn propose(&self, command: Bytes) -> Result<Outcome, quorate_store::Error> {
        let mut retry = Retry::new(&**self.clock(), self.activation_timeout);
        loop {
            let outcome = Outcome(self.proposer.propose(M::NAME, command.clone()).await?.1);
            if !retry.pause_after(&outcome).await {
                return Ok(outdated::explain(&**self.store(), self.machine(), outcome).await);
            }
        }
    }

    /// Makes sure that every member can apply a command.
    async fn admit(&self, since: u32) -> Result<(), Error> {
        if self.inner.active.load(Ordering::Relaxed) >= since {
            return Ok(());
        }
        // Boxed, so that the future of most commands stays small.
        Box::pin(self.inner.activation(since, self.activation_timeout)).await?;
        Ok(())
    }
}

impl Inner {
    /// Waits until a version is active.
    async fn activation(&self, needed: u32, limit: Duration) -> Result<(), Error> {
        let (machine, store) = (self.machine.name, &*self.store);
        // The active version never falls, so a stale read is safe, and needs no round trip.
        let stale = RangeRequest::key(self.machine.keys.active.clone()).serializable();
        let stale = store.range(stale).await.map_err(unsent)?;
        let mut active = stale.kvs.first().map_or(0, |kv| versions::parse(&kv.value));
        let deadline = self.seams.clock.now() + limit;
        while active < needed {
            let versions = Versions::read(store).await.map_err(unsent)?;
            active = versions.active(machine);
            if active < needed {
                let now = self.seams.clock.now();
                if now >= deadline {
                    if let Some(outdated) = outdated::describe(store, &self.machine).await {
                        tracing::warn!(machine, "a command is refused, because {outdated}");
                    }
                    return Err(Error::Inactive { machine, needed, active });
                }
                // If the watch has failed, the next read reports why.
                timeout(&*self.seams.clock, deadline - now, versions.changed(store)).await;
            }
        }
        self.active.fetch_max(active, Ordering::Relaxed);
        Ok(())
    }
}

/// The failure of a read before the command was sent, which therefore was not applied.
fn unsent(error: quorate_store::Error) -> quorate_store::Error {
    match error.is_transient() && error.certainty() == Certainty::Unknown {
        true => quorate_store::Error::unavailable(error.to_string()),
        false => error,
    }
}

impl<M: StateMachine> Clone for Client<M> {
    fn clone(&self) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            proposer: Arc::clone(&self.proposer),
            fences: self.fences.clone(),
            state: self.state.clone(),
            ..*self
        }
    }
}

impl<M: StateMachine> fmt::Debug for Client<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("machine", &M::NAME).finish_non_exhaustive()
    }
}
