//! The proof of ownership.

use crate::Error;
use crate::calls::Origin;
use crate::context::Context;
use crate::item::StoredGrant;
use crate::keys::Keys;
use crate::lease::Lease;
use crate::signal::Signal;
use bytes::Bytes;
use quorate_coordination::Fence;
use quorate_coordination::unstable::{FenceSource, TaskFence};
use quorate_metrics::guard::Call;
use quorate_types::{ClusterId, Revision};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// What [`Grant::attach`] was given.
pub(crate) type Attached = Arc<dyn Any + Send + Sync>;

/// This instance's ownership of one replica of an item, or of its primary's role. Keeping a
/// clone does not prolong it.
#[derive(Clone)]
pub struct Grant {
    inner: Arc<Inner>,
    /// Only the handler of a call has it, and has to finish before the task does. If set, it asks for that
    /// although the item stays.
    pub(crate) dismissal: Option<Arc<Signal<bool>>>,
}

struct Inner {
    context: Weak<Context>,
    cluster: ClusterId,
    keys: Arc<Keys>,
    subject: Subject,
    stored: StoredGrant,
    lease: Arc<Lease>,
    has_fast_failover: bool,
    state: Signal<GrantState>,
}

/// What a grant is for.
pub(crate) struct Subject {
    pub(crate) key: Bytes,
    /// The create revision of the item's row.
    pub(crate) created: Revision,
    /// The instance's replica, also in a grant of the primary's role.
    pub(crate) replica: u8,
}

#[derive(Default)]
struct GrantState {
    phase: Phase,
    wants_grace: bool,
    /// Those that began while the grant was held.
    open_calls: u32,
    /// Those that other handlers have made since.
    late_calls: u16,
    attached: Option<Attached>,
}

/// The grant is valid in all but the last.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    #[default]
    Held,
    /// The calls finish.
    Closing,
    /// The task finishes.
    Revoked,
    Ended,
}

/// A planned end of the grant waits until this is dropped, for at most the grace period.
pub(crate) struct OpenCall {
    pub(crate) grant: Grant,
    is_late: bool,
}

impl Inner {
    fn fence(&self) -> Fence {
        let Self { keys, subject, stored, .. } = self;
        Fence::new(keys.grant(&subject.key, stored.replica), stored.token.clone())
            .with_subject(keys.item(&subject.key), subject.created)
    }
}

impl FenceSource for Inner {
    fn fence_in(&self, cluster: ClusterId) -> Option<Fence> {
        (self.cluster == cluster).then(|| self.fence())
    }
}

impl Grant {
    pub(crate) fn new(
        context: &Arc<Context>,
        subject: Subject,
        stored: StoredGrant,
        lease: Arc<Lease>,
    ) -> Self {
        let inner = Inner {
            context: Arc::downgrade(context),
            cluster: context.instance.options.cluster,
            keys: context.keys.clone(),
            subject,
            stored,
            lease,
            has_fast_failover: context.item_type.policy.has_fast_failover(),
            state: Signal::default(),
        };
        Self { inner: Arc::new(inner), dismissal: None }
    }

    /// A number above that of every earlier grant of this item. Pass it to other systems, so that
    /// they can refuse a former owner. Epochs are not consecutive, and grants that were made
    /// together share one.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.inner.stored.epoch
    }

    /// The number of the replica, from 0.
    #[must_use]
    pub fn replica(&self) -> usize {
        self.inner.subject.replica.into()
    }

    /// The name of the placement.
    #[must_use]
    pub fn placement(&self) -> &str {
        &self.inner.keys.placement
    }

    /// Whether this instance is still the owner, by its own clock. The process may be paused right
    /// after the check: check *after* reading local state, and fence writes.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.phase() != Phase::Ended && self.inner.lease.is_valid()
    }

    /// Waits until the item is to be given up. A task that has begun to wait for this gets the
    /// policy's grace period to return, during which the grant stays valid. Other tasks are dropped
    /// at once, and so is every task when the lease is lost.
    ///
    /// Calls that are under way finish first, so the grant that their handlers get is revoked earlier.
    /// That of an HTTP request is also revoked when the instance that its client has reached stops.
    pub async fn revoked(&self) {
        if let Some(dismissal) = &self.dismissal {
            // On the heap, since each item's task holds this future.
            let closing = Box::pin(self.reaches(Phase::Closing));
            let dismissed = Box::pin(dismissal.until(|is_dismissed| *is_dismissed));
            futures::future::select(closing, dismissed).await;
            return;
        }
        self.inner.state.lock().wants_grace = true;
        self.reaches(Phase::Revoked).await;
    }

    /// The condition under which the store accepts a write only from this owner. It ends with the
    /// grant, or as soon as the item is removed. The writes of the item's task and handlers carry it by themselves.
    #[must_use]
    pub fn fence(&self) -> Fence {
        self.inner.fence()
    }

    /// What the handlers of this grant carry.
    pub(crate) fn task_fence(&self) -> TaskFence {
        TaskFence::new(self.inner.clone())
    }

    pub(crate) fn fence_in(&self, cluster: ClusterId) -> Option<Fence> {
        self.inner.fence_in(cluster)
    }

    /// Publishes a value that any instance can read with [`crate::Placement::statuses`]. It
    /// replaces this grant's earlier status, and disappears with the grant.
    ///
    /// # Errors
    /// [`Error::Fenced`], the value is too large or cannot be encoded, or the store failed.
    pub async fn set_status<S: Serialize + DeserializeOwned>(&self, value: S) -> Result<(), Error> {
        let Inner { context, keys, subject, stored, .. } = &*self.inner;
        let context = context.upgrade().ok_or(Error::Stopped)?;
        context.set_status(keys.status(&subject.key, stored.replica), self, value).await
    }

    /// Shares the item's in-memory state with request handlers, which get it from
    /// [`crate::Placement::local`]. The grant holds it until it ends, or until the next call.
    pub fn attach<S: Send + Sync + 'static>(&self, state: S) -> Arc<S> {
        let state = Arc::new(state);
        let mut own = self.inner.state.lock();
        if own.phase != Phase::Ended {
            let _replaced = own.attached.replace(state.clone());
            // The destructor of the replaced state must not run under the lock.
            drop(own);
        }
        state
    }

    /// For simulations: whether the next owner may begin before this grant has ended.
    #[doc(hidden)]
    #[must_use]
    pub fn may_overlap(&self) -> bool {
        self.inner.has_fast_failover
    }

    pub(crate) fn attached(&self) -> Option<Attached> {
        self.inner.state.lock().attached.clone()
    }

    /// Panics if the state has another type.
    #[track_caller]
    pub(crate) fn attached_as<S: Send + Sync + 'static>(&self) -> Option<Arc<S>> {
        let Ok(state) = self.attached()?.downcast() else {
            panic!("the state attached to this grant is no `{}`", std::any::type_name::<S>());
        };
        Some(state)
    }

    pub(crate) fn is_held(&self) -> bool {
        self.phase() == Phase::Held && self.inner.lease.is_valid()
    }

    pub(crate) fn stored(&self) -> &StoredGrant {
        &self.inner.stored
    }

    pub(crate) fn wants_grace(&self) -> bool {
        self.inner.state.lock().wants_grace
    }

    /// Counts a call, unless it should wait for the next owner. Also returns the attached state.
    pub(crate) fn begin_call(&self, origin: Origin) -> Option<(OpenCall, Option<Attached>)> {
        let mut state = self.inner.state.lock();
        let may_be_awaited = match origin {
            Origin::Outside => false,
            Origin::Handler => state.open_calls > 0,
            Origin::MovingHandler => state.open_calls > 0 || state.late_calls > 0,
        };
        match state.phase {
            Phase::Held => state.open_calls += 1,
            Phase::Closing if may_be_awaited => {
                state.late_calls = state.late_calls.checked_add(1)?;
            }
            _ => return None,
        }
        let is_late = state.phase == Phase::Closing;
        let attached = state.attached.clone();
        drop(state);
        let grant = Self { inner: self.inner.clone(), dismissal: Some(Arc::default()) };
        let call = OpenCall { grant, is_late };
        self.inner.lease.is_valid().then_some((call, attached))
    }

    /// Refuses new calls from outside, and returns whether any are under way.
    pub(crate) fn close(&self) -> bool {
        self.inner.state.update(|state| {
            state.phase = state.phase.max(Phase::Closing);
            state.open_calls > 0 || state.late_calls > 0
        })
    }

    /// Waits until the calls from before the grant was closed have ended.
    pub(crate) fn calls_ended(&self) -> impl Future<Output = ()> {
        self.inner.state.until(|state| state.open_calls == 0)
    }

    pub(crate) fn late_calls_ended(&self) -> impl Future<Output = ()> {
        self.inner.state.until(|state| state.late_calls == 0)
    }

    pub(crate) fn revoke(&self) {
        self.inner.state.update(|state| state.phase = state.phase.max(Phase::Revoked));
    }

    pub(crate) fn end(&self) {
        let attached = self.inner.state.update(|state| {
            state.phase = Phase::Ended;
            state.attached.take()
        });
        let call = Call::new("placement", self.placement(), "drop").stuck_after(Duration::MAX);
        // The guard has logged and counted a panic.
        let _ = call.run(|| drop(attached));
    }

    pub(crate) fn ended(&self) -> impl Future<Output = ()> {
        self.reaches(Phase::Ended)
    }

    fn reaches(&self, phase: Phase) -> impl Future<Output = ()> {
        self.inner.state.until(move |state| state.phase >= phase)
    }

    fn phase(&self) -> Phase {
        self.inner.state.lock().phase
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        let signal = &self.grant.inner.state;
        let mut state = signal.lock();
        if self.is_late {
            state.late_calls -= 1;
        } else {
            state.open_calls -= 1;
        }
        let is_awaited = state.open_calls == 0 && state.phase == Phase::Closing;
        drop(state);
        if is_awaited {
            signal.notify();
        }
    }
}

impl From<&Grant> for Fence {
    fn from(grant: &Grant) -> Self {
        grant.fence()
    }
}

impl From<Grant> for Fence {
    fn from(grant: Grant) -> Self {
        grant.fence()
    }
}

impl fmt::Debug for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Grant")
            .field("placement", &self.placement())
            .field("replica", &self.replica())
            .field("epoch", &self.epoch())
            .finish_non_exhaustive()
    }
}

/// Lets a simulation check that no replica has two owners.
#[doc(hidden)]
pub trait Observer: Send + Sync + fmt::Debug {
    /// Called before the application gets the grant.
    fn began(&self, grant: &Grant);

    /// Called once its task is gone and the grant is invalid.
    fn ended(&self, grant: &Grant);
}
