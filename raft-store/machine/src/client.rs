//! Commands, queries and watches of one machine.

use crate::apply::Registered;
use crate::delivery::Activation;
use crate::versions::Versions;
use crate::wire::{self, Envelope};
use crate::{Error, Event, Fence, Proposer, RequestId, RuntimeMetrics, StateMachine};
use bytes::Buf;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use quorate_coordination::Map;
use quorate_coordination::unstable::TaskFence;
use quorate_seams::{Seams, SharedClock};
use quorate_store::{Consistency, SharedStore};
use quorate_types::ClusterId;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// How long a command waits for its version by default: members that start together publish theirs
/// at slightly different times.
const ACTIVATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The client of a machine. It works on any member, and is cheap to clone.
///
/// Queries are linearizable: they see every command that was answered before they began.
pub struct Client<M: StateMachine> {
    inner: Arc<Inner>,
    proposer: Arc<dyn Proposer>,
    fences: Vec<Fence>,
    /// The cluster, if it is known. The fence of a task counts only there.
    pub(crate) cluster: Option<ClusterId>,
    ignores_task_fence: bool,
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
    activation: Activation,
}

impl<M: StateMachine> Client<M> {
    /// Applies a command atomically and once, and returns the machine's response or rejection.
    ///
    /// It retries by itself for up to 15 seconds, which covers the election of a leader. If an overloaded cluster refuses the
    /// first attempt at once, that error is returned, because retries would add to the load. After an error that
    /// [is transient](Error::is_transient), the command has not been applied, and can be sent again.
    ///
    /// In the task of an owner or a leader, the command carries the fence of that task.
    /// Dropping the future does not take the command back: it may still be applied, even after later ones.
    ///
    /// # Errors
    /// [`Error::Encode`], [`Error::Fenced`], [`Error::Inactive`], [`Error::Panicked`], [`Error::Refused`], or the store failed.
    /// If the cluster stays out of reach after the command was sent, [`Error::certainty`] says that it may have been applied.
    pub async fn execute(
        &self,
        command: M::Command,
    ) -> Result<Result<M::Response, M::Rejection>, Error> {
        self.execute_as(None, command).await
    }

    /// A new id for [`Client::execute_once`], for a command that another process may have to repeat. Take it just before the
    /// first attempt.
    #[must_use]
    pub fn request_id(&self) -> RequestId {
        let Inner { seams, store, .. } = &*self.inner;
        RequestId {
            random: seams.random.next_u128(),
            created: store.status().revision,
            is_key: false,
        }
    }

    /// The id for a key that the application's own client has chosen, such as HTTP's `Idempotency-Key`. Equal keys are the
    /// same request on every member, and another command under a used key fails with [`Error::InvalidInput`].
    ///
    /// A key is kept for [`StateMachine::IDEMPOTENCY_KEY_RETENTION`], and beyond that while it is among the last
    /// [`StateMachine::REMEMBERED_REQUESTS`]. After that it counts as new.
    #[must_use]
    pub fn idempotency_key(&self, key: impl AsRef<[u8]>) -> RequestId {
        let hash = ring::digest::digest(&ring::digest::SHA256, key.as_ref());
        RequestId {
            random: hash.as_ref().get_u128(),
            created: self.inner.store.status().revision,
            is_key: true,
        }
    }

    /// As [`Client::execute`], for a command that is repeated from outside: all calls with one id, on any member, apply the
    /// command once and get the same answer.
    ///
    /// A machine remembers the ids with their responses or rejections, at three more puts in the command's transaction. The
    /// answers of all machines take at most a quarter of the quota. Beyond that the oldest large ones are dropped, and their
    /// ids stay.
    ///
    /// # Errors
    /// As [`Client::execute`], [`Error::Forgotten`], [`Error::TooManyKeys`], and [`Error::InvalidInput`] if the id has served
    /// another command.
    pub async fn execute_once(
        &self,
        id: RequestId,
        command: M::Command,
    ) -> Result<Result<M::Response, M::Rejection>, Error> {
        self.execute_as(Some(id), command).await
    }

    async fn execute_as(
        &self,
        id: Option<RequestId>,
        command: M::Command,
    ) -> Result<Result<M::Response, M::Rejection>, Error> {
        let since = wire::since::<M>(&command);
        let body = wire::body::<M>(&command)?;
        drop(command);
        let fences = self.fences();
        self.deliver(Envelope { id, ..Envelope::new::<M>(since, &fences, &body) })
            .await?
            .decode::<M>()
    }

    /// The same client, whose commands are applied only while a fence holds, such as that of a lock. Otherwise they fail with
    /// [`Error::Fenced`]. The check is atomic with the command. Fences add up, also with that of the task; queries are not fenced.
    ///
    /// A command that was applied gets its answer even after the fence has ended. One that fails with [`Error::Fenced`] was
    /// not applied by any attempt, and the next owner can use its request id.
    #[must_use]
    pub fn fenced(&self, fence: impl Into<Fence>) -> Self {
        let mut client = self.clone();
        client.fences.push(fence.into());
        client
    }

    /// The same client without any fence. Its commands are applied even after the grant or the term of their task has ended.
    #[must_use]
    pub fn unfenced(&self) -> Self {
        Self { fences: Vec::new(), ignores_task_fence: true, ..self.clone() }
    }

    /// Says which cluster the client belongs to.
    #[doc(hidden)]
    #[must_use]
    pub fn in_cluster(self, cluster: ClusterId) -> Self {
        Self { cluster: Some(cluster), ..self }
    }

    /// The fences of a command that the calling task sends now.
    pub(crate) fn fences(&self) -> Cow<'_, [Fence]> {
        let mut fences = Cow::from(&self.fences);
        if let Some(carried) =
            if self.ignores_task_fence { None } else { self.cluster.and_then(TaskFence::current) }
            && !fences.contains(&carried)
            && !quorate_seams::bug("forget-task-fence")
        {
            fences.to_mut().push(carried);
        }
        fences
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
        let inner = Inner {
            machine,
            store,
            seams: seams.clone(),
            metrics,
            activation: Activation::default(),
        };
        Self {
            inner: Arc::new(inner),
            proposer,
            fences: Vec::new(),
            cluster: None,
            ignores_task_fence: false,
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

    pub(crate) fn activation(&self) -> &Activation {
        &self.inner.activation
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
