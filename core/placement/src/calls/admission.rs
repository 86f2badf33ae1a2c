//! The permission for one call to run here, and what its handler gets with that.

use super::methods::Handler;
use super::wire::Role;
use super::{CallError, CallErrorKind, Origin, origin};
use crate::Grant;
use crate::context::Context;
use crate::grant::{Attached, OpenCall};
use quorate_coordination::unstable::TaskFence;
use quorate_metrics::guard::Call;
use std::fmt;
use std::future::poll_fn;
use std::ops::Deref;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

/// An item that this instance owns, as a handler gets it. It dereferences to the state that the item's
/// task has [attached](crate::Handlers::attach).
pub struct Owned<S> {
    grant: Grant,
    state: Arc<S>,
}

impl<S> Owned<S> {
    pub(super) fn new(grant: Grant, state: Arc<S>) -> Self {
        Self { grant, state }
    }

    /// The grant under which the call has begun. The handler's writes carry its fence.
    #[must_use]
    pub fn grant(&self) -> &Grant {
        &self.grant
    }
}

impl<S> Deref for Owned<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.state
    }
}

impl<S> Clone for Owned<S> {
    fn clone(&self) -> Self {
        Self { grant: self.grant.clone(), state: self.state.clone() }
    }
}

impl<S> fmt::Debug for Owned<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Owned").field(&self.grant).finish()
    }
}

/// A planned move waits while this exists.
pub(super) struct Admission {
    /// `None` for a call to an instance.
    item: Option<(OpenCall, Attached)>,
}

impl Role {
    pub(crate) fn of_owner(context: &Context) -> Self {
        if context.item_type.policy.has_primary() { Self::Primary } else { Self::Replica }
    }
}

impl Context {
    /// This instance's grant for an item, which may have been revoked.
    pub(super) fn own_grant(&self, key: &[u8], role: Role) -> Option<Grant> {
        let grants = if role == Role::Primary { &self.primaries } else { &self.acquired };
        grants.read().get(key).cloned()
    }
}

impl Admission {
    pub(super) const OF_INSTANCE: Self = Self { item: None };

    pub(super) fn of_item(
        grant: &Grant,
        handler: &Handler,
        origin: Origin,
    ) -> Result<Self, CallError> {
        let (call, state) = grant
            .begin_call(origin)
            .ok_or_else(|| CallError::unavailable("it is giving the item up"))?;
        let state = state
            .ok_or_else(|| CallError::unavailable("its task has attached no state to the grant"))?;
        if let Some((wanted, name)) = handler.state
            && (*state).type_id() != wanted
        {
            let reason = format!("the state attached to its grant is no `{name}`");
            return Err(CallError::refused(CallErrorKind::Failed, reason));
        }
        Ok(Self { item: Some((call, state)) })
    }

    /// Lets the handler's grant report itself as revoked once `is_dismissed` is set.
    #[cfg(feature = "http")]
    pub(super) fn dismiss_with(&mut self, is_dismissed: Arc<crate::signal::Signal<bool>>) {
        if let Some((call, _)) = &mut self.item {
            call.grant.dismissal = Some(is_dismissed);
        }
    }

    pub(super) fn owned<S: Send + Sync + 'static>(&self) -> Owned<S> {
        let (call, state) =
            self.item.as_ref().expect("a placement's handler is admitted by a grant");
        let state = state.clone().downcast().expect("the admission has checked the type");
        Owned { grant: call.grant.clone(), state }
    }

    /// What the handler carries: its own grant, and never that of a caller in the same task.
    pub(super) fn task_fence(&self) -> TaskFence {
        self.item.as_ref().map(|(call, _)| call.grant.task_fence()).unwrap_or_default()
    }

    /// Runs a handler for as long as the grant is valid. That is checked after the handler's last step as
    /// well, so an answer from memory is one of the owner.
    pub(super) async fn run<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        handler: impl FnOnce() -> F,
    ) -> Result<T, CallError> {
        let handler = self.task_fence().around(self.task_fence().during(handler));
        let Some((call, _)) = &self.item else { return handler.await };
        let grant = &call.grant;
        let lost = || CallError::begun(CallErrorKind::Lost, "the grant has ended during the call");
        let mut handler = pin!(origin::mark(grant, handler));
        let mut ended = pin!(grant.ended());
        let mut is_first = true;
        poll_fn(|cx| {
            // The admission has made the first check.
            if !std::mem::take(&mut is_first) && !grant.is_valid() {
                return Poll::Ready(Err(lost()));
            }
            match handler.as_mut().poll(cx) {
                Poll::Ready(outcome) if grant.is_valid() => Poll::Ready(outcome),
                Poll::Ready(_) => Poll::Ready(Err(lost())),
                Poll::Pending => ended.as_mut().poll(cx).map(|()| Err(lost())),
            }
        })
        .await
    }

    /// As [`Admission::run`], for a handler that no move waits for.
    pub(super) async fn run_until_revoked<F: Future<Output = Result<(), CallError>>>(
        &self,
        handler: impl FnOnce() -> F,
    ) -> Result<(), CallError> {
        let Some((call, _)) = &self.item else { return self.run(handler).await };
        tokio::select! {
            biased;
            () = call.grant.revoked() => {}
            outcome = self.run(handler) => match outcome {
                Err(error) if error.kind() == CallErrorKind::Lost => {}
                outcome => return outcome,
            },
        }
        Err(CallError::begun(CallErrorKind::Moved, "the owner has given up the item"))
    }
}

/// Turns a panic of a handler into the failure of its call.
pub(super) async fn guarded<T>(
    method: &str,
    call: impl Future<Output = Result<T, CallError>>,
) -> Result<T, CallError> {
    let guard = Call::new("handler", method, "call").stuck_after(Duration::MAX);
    guard.run_async(call).await.unwrap_or_else(|panic| {
        let reason = format!("the handler panicked: {}", panic.message());
        Err(CallError::begun(CallErrorKind::Failed, reason))
    })
}
