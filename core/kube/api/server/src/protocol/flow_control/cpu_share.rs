//! Limits how much of the processors one user occupies, so that requests of others are handled in between, however
//! many one user sends.
//!
//! It wraps the handling of a request and the production of its response. Both take a permit for each
//! poll, except for the one after a watch event. A streamed response, and a request that has had to wait for a permit,
//! are polled only if something has [woken](crate::protocol::flow_control::wakeups) them.
//!
//! Invariants: a permit is held only during a poll, never while a request waits for something; users do not wait for
//! each other here.

use super::wakeups::Wakeups;
use futures::future::{BoxFuture, FutureExt};
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use tokio::sync::{MutexGuard, OwnedSemaphorePermit, Semaphore};

/// When this many users are known, those without requests are forgotten.
const MIN_CLEANUP_USERS: usize = 64;

/// The shares of all users.
#[derive(Debug)]
pub(crate) struct CpuShares {
    /// How many futures of one user are polled at once.
    most: usize,
    known: Mutex<Accounts>,
}

#[derive(Debug)]
struct Accounts {
    users: BTreeMap<Arc<str>, Weak<UserPermits>>,
    /// Users without requests are forgotten when this many are known. The cost for each user is constant.
    tidy_at: usize,
}

#[derive(Debug)]
struct UserPermits {
    user: Arc<str>,
    semaphore: Arc<Semaphore>,
    /// Held by the request that is first in line for memory.
    line: tokio::sync::Mutex<()>,
}

/// One user's share of the processors. Clones are the same share.
#[derive(Clone, Debug)]
pub(crate) struct CpuShare(Arc<UserPermits>);

/// The wait for a permit, if there is one.
#[derive(Default)]
pub(crate) struct PermitWait(Option<BoxFuture<'static, Option<OwnedSemaphorePermit>>>);

impl PermitWait {
    /// Whether there is such a wait.
    pub(crate) fn is_some(&self) -> bool {
        self.0.is_some()
    }
}

impl CpuShares {
    /// Gives each user all processors but one, which stays free to receive requests of others.
    pub(crate) fn new() -> Self {
        Self::with_permits(super::processors().max(2) - 1)
    }

    fn with_permits(most: usize) -> Self {
        Self {
            most,
            known: Mutex::new(Accounts { users: BTreeMap::new(), tidy_at: MIN_CLEANUP_USERS }),
        }
    }

    /// A user's share.
    pub(crate) fn of(&self, user: &str) -> CpuShare {
        let mut known = self.known.lock();
        if let Some(permits) = known.users.get(user).and_then(Weak::upgrade) {
            return CpuShare(permits);
        }
        if known.users.len() >= known.tidy_at {
            known.users.retain(|_, permits| permits.strong_count() > 0);
            known.tidy_at = (2 * known.users.len()).max(MIN_CLEANUP_USERS);
        }
        let semaphore = Arc::new(Semaphore::new(self.most));
        let permits = Arc::new(UserPermits {
            user: user.into(),
            semaphore,
            line: tokio::sync::Mutex::new(()),
        });
        known.users.insert(Arc::clone(&permits.user), Arc::downgrade(&permits));
        CpuShare(permits)
    }
}

impl CpuShare {
    pub(super) fn user(&self) -> &Arc<str> {
        &self.0.user
    }

    /// Takes a permit; hold it only during a poll.
    pub(crate) fn poll_acquire(
        &self,
        waits: &mut PermitWait,
        context: &mut Context<'_>,
    ) -> Poll<Option<OwnedSemaphorePermit>> {
        if waits.0.is_none()
            && let Ok(taken) = Arc::clone(&self.0.semaphore).try_acquire_owned()
        {
            return Poll::Ready(Some(taken));
        }
        let next = || Arc::clone(&self.0.semaphore).acquire_owned().map(Result::ok).boxed();
        let taken = ready!(waits.0.get_or_insert_with(next).poll_unpin(context));
        waits.0 = None;
        Poll::Ready(taken)
    }

    /// Drives a future with a permit for each poll.
    pub(crate) async fn pace<F: Future + Unpin>(&self, mut work: F) -> F::Output {
        // Spurious polls do no harm as long as permits are free.
        let (mut waits, mut wakeups) = (PermitWait::default(), None::<Wakeups>);
        poll_fn(|context| {
            if wakeups.as_ref().is_some_and(|it| !it.is_due(context)) {
                return Poll::Pending;
            }
            let Poll::Ready(_taken) = self.poll_acquire(&mut waits, context) else {
                wakeups.get_or_insert_default();
                return Poll::Pending;
            };
            match &wakeups {
                Some(wakeups) => wakeups.poll(|context| work.poll_unpin(context)),
                None => work.poll_unpin(context),
            }
        })
        .await
    }

    /// Waits until no other request of the user checks repeatedly for free memory: one at a time is enough.
    pub(crate) async fn first_in_line(&self) -> MutexGuard<'_, ()> {
        self.0.line.lock().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};
    use std::task::Waker;

    #[test]
    fn shares_are_per_user_and_pending_futures_hold_no_permit() {
        let shares = CpuShares::with_permits(1);
        let [mallory, again, alice] = ["mallory", "mallory", "alice"].map(|it| shares.of(it));
        let mut idle = mallory.pace(pending::<()>()).boxed();
        assert!((&mut idle).now_or_never().is_none());
        assert_eq!(again.pace(ready(7)).now_or_never(), Some(7), "whoever waits leaves the place");

        let context = &mut Context::from_waker(Waker::noop());
        let held = mallory.poll_acquire(&mut PermitWait::default(), context);
        let mut next = again.pace(ready(8)).boxed();
        assert!(held.is_ready() && (&mut next).now_or_never().is_none(), "one at a time");
        assert_eq!(alice.pace(ready(9)).now_or_never(), Some(9));
        drop(held);
        assert_eq!((&mut next).now_or_never(), Some(8));
    }

    /// As hyper does with a connection.
    #[test]
    fn a_spurious_poll_takes_no_permit_once_there_was_a_queue() {
        let share = CpuShares::with_permits(1).of("mallory");
        let mut idle = share.pace(pending::<()>()).boxed();
        let first = share.0.semaphore.try_acquire();
        assert!((&mut idle).now_or_never().is_none());
        drop(first);
        assert!((&mut idle).now_or_never().is_none());
        let held =
            share.poll_acquire(&mut PermitWait::default(), &mut Context::from_waker(Waker::noop()));
        assert!(held.is_ready() && (&mut idle).now_or_never().is_none());
        drop(held);
        assert_eq!(share.0.semaphore.available_permits(), 1, "it waits for none");
    }

    #[test]
    fn inactive_users_are_evicted() {
        let shares = CpuShares::with_permits(1);
        let stays = shares.of("alice");
        for number in 0..10 * MIN_CLEANUP_USERS {
            shares.of(&number.to_string());
        }
        assert!(shares.known.lock().users.len() <= MIN_CLEANUP_USERS);
        assert!(Arc::ptr_eq(&stays.0, &shares.of("alice").0));
    }
}
