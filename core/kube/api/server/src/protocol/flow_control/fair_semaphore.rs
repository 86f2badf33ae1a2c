//! A semaphore that is fair among users: a limit of concurrent requests. When more arrive than can be handled at once,
//! users take turns, so nobody waits for a user who sends very many requests, or whose requests hang.
//!
//! It corresponds to a priority level in Kubernetes' API Priority and Fairness. Each user is a flow, and each permit a
//! seat.
//!
//! Invariants: a user gets another permit only while more are free than it holds; a permit is never lost, whatever
//! happens to the request that holds it or waits for it; requests of one user stay in order.

use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, timeout};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// How many requests of one user may wait. Further ones are refused.
const MAX_QUEUE_LENGTH: usize = 2000;
/// How long a request waits, as in Kubernetes: it is refused with status 429 before the client gives up.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(15);

/// A limited number of permits for one class of requests. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct FairSemaphore(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    most: usize,
    taken: usize,
    /// How many permits each user holds.
    users: BTreeMap<Arc<str>, usize>,
    /// Waiting requests by user. The next permit goes to the first user who may have another one.
    waiting: VecDeque<(Arc<str>, VecDeque<oneshot::Sender<Permit>>)>,
    /// Refused requests: because too many of the same user were waiting, and because they had waited too long.
    refused: [u64; 2],
}

/// The numbers of requests of one class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Count {
    pub(crate) handled: usize,
    pub(crate) waiting: usize,
    /// Since the start: because too many of the same user were waiting, and because they had waited too long.
    pub(crate) refused: [u64; 2],
}

/// A permit, released on drop.
#[derive(Debug)]
pub(crate) struct Permit {
    /// `None` once it is released.
    semaphore: Option<FairSemaphore>,
    user: Arc<str>,
}

impl State {
    /// Whether a user may have another permit: more must be free than it holds.
    fn has_one_for(&self, user: &str) -> bool {
        let own = self.users.get(user).copied().unwrap_or(0);
        self.taken == 0 || own + self.taken < self.most
    }

    fn take(&mut self, user: &Arc<str>) {
        self.taken += 1;
        *self.users.entry(Arc::clone(user)).or_default() += 1;
    }

    fn give_back(&mut self, user: &str) {
        self.taken -= 1;
        if let Some(own) = self.users.get_mut(user) {
            *own -= 1;
            if *own == 0 {
                self.users.remove(user);
            }
        }
    }

    /// The request that gets the next permit, if one is free.
    fn next(&mut self) -> Option<(Arc<str>, oneshot::Sender<Permit>)> {
        let at = self.waiting.iter().position(|(user, _)| self.has_one_for(user))?;
        let (user, mut own) = self.waiting.remove(at)?;
        let next = own.pop_front()?;
        if !own.is_empty() {
            self.waiting.push_back((user.clone(), own));
        }
        Some((user, next))
    }
}

impl FairSemaphore {
    pub(crate) fn new(permits: usize) -> Self {
        let (users, waiting) = (BTreeMap::new(), VecDeque::new());
        let state = State { most: permits, taken: 0, users, waiting, refused: [0; 2] };
        Self(Arc::new(Mutex::new(state)))
    }

    fn permit(&self, user: &Arc<str>) -> Permit {
        Permit { semaphore: Some(self.clone()), user: Arc::clone(user) }
    }

    pub(crate) fn count(&self) -> Count {
        let state = self.0.lock();
        let waiting = state.waiting.iter().flat_map(|(_, own)| own);
        let waiting = waiting.filter(|one| !one.is_closed()).count();
        Count { handled: state.taken, waiting, refused: state.refused }
    }

    /// Like [`FairSemaphore::acquire`], but gives up before clients do.
    pub(crate) async fn acquire_in_time(
        &self,
        clock: &dyn Clock,
        user: Arc<str>,
    ) -> Option<Permit> {
        let next = timeout(clock, QUEUE_TIMEOUT, self.acquire(user)).await;
        if next.is_none() {
            self.0.lock().refused[1] += 1;
        }
        next.flatten()
    }

    /// Waits for a permit; `None` if too many requests of the user are already waiting.
    pub(crate) async fn acquire(&self, user: Arc<str>) -> Option<Permit> {
        self.acquire_limited(user, MAX_QUEUE_LENGTH).await
    }

    /// The same, with this limit of waiting requests of the user.
    pub(crate) async fn acquire_limited(&self, user: Arc<str>, most: usize) -> Option<Permit> {
        let user = &user;
        let waits = {
            let mut state = self.0.lock();
            let own = state.waiting.iter().position(|(name, _)| name == user);
            if own.is_none() && state.has_one_for(user) {
                state.take(user);
                return Some(self.permit(user));
            }
            let (given, waits) = oneshot::channel();
            match own {
                Some(at) => {
                    let own = &mut state.waiting[at].1;
                    if own.len() >= most {
                        // Some requests may have been cancelled.
                        own.retain(|one| !one.is_closed());
                    }
                    if own.len() >= most {
                        state.refused[0] += 1;
                        return None;
                    }
                    own.push_back(given);
                }
                None => state.waiting.push_back((Arc::clone(user), VecDeque::from([given]))),
            }
            waits
        };
        waits.await.ok()
    }

    /// Releases a user's permit and passes it on to the next request that still waits.
    fn release(&self, user: &str) {
        let mut state = self.0.lock();
        state.give_back(user);
        while let Some((user, next)) = state.next() {
            state.take(&user);
            if let Err(mut gone) = next.send(self.permit(&user)) {
                // Dropping this permit must not release it a second time.
                gone.semaphore = None;
                state.give_back(&user);
            }
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some(semaphore) = self.semaphore.take() {
            semaphore.release(&self.user);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use futures::future::BoxFuture;
    use quorate_seams::ManualClock;

    fn ready(request: &mut BoxFuture<'_, Option<Permit>>) -> Option<Permit> {
        request.now_or_never().map(|permit| permit.expect("few wait"))
    }

    #[test]
    fn users_are_served_round_robin_and_no_permit_leaks() {
        let semaphore = FairSemaphore::new(2);
        let first =
            semaphore.acquire("mallory".into()).now_or_never().flatten().expect("a free place");
        let mut many: Vec<_> =
            (0..3).map(|_| semaphore.acquire("mallory".into()).boxed()).collect();
        assert!(many.iter_mut().all(|request| ready(request).is_none()), "one stays free");
        let alice =
            semaphore.acquire("alice".into()).now_or_never().flatten().expect("the one for others");
        let mut bob = semaphore.acquire("bob".into()).boxed();
        assert!(ready(&mut bob).is_none());

        drop(first);
        let second = ready(&mut many[0]).expect("hers came first");
        // A cancelled request is skipped.
        drop(many.remove(1));
        drop(second);
        let third = ready(&mut bob).expect("it is Bob's turn");
        assert!(ready(&mut many[1]).is_none());
        drop((third, alice));
        drop(ready(&mut many[1]).expect("the last one"));
        // A permit that was passed to a cancelled request is free again.
        let hold = [semaphore.acquire("a".into()), semaphore.acquire("b".into())]
            .map(|one| one.now_or_never().flatten());
        let mut gone = semaphore.acquire("c".into()).boxed();
        assert!(ready(&mut gone).is_none());
        drop(hold);
        drop(gone);
        let state = semaphore.0.lock();
        assert!(state.taken == 0 && state.users.is_empty() && state.waiting.is_empty());
    }

    #[test]
    fn a_full_queue_rejects_requests() {
        let semaphore = FairSemaphore::new(1);
        let held = semaphore.acquire("carol".into()).now_or_never().flatten();
        let mut waiting: Vec<_> =
            (0..MAX_QUEUE_LENGTH).map(|_| semaphore.acquire("mallory".into()).boxed()).collect();
        assert!(waiting.iter_mut().all(|request| request.now_or_never().is_none()));
        assert!(matches!(semaphore.acquire("mallory".into()).now_or_never(), Some(None)));
        drop(waiting.pop());
        assert!(semaphore.acquire("mallory".into()).now_or_never().is_none(), "one has given up");
        assert!(semaphore.acquire("alice".into()).now_or_never().is_none());
        assert_eq!(semaphore.count().refused, [1, 0]);
        drop(held);
        assert!(ready(&mut waiting[0]).is_some());
    }

    #[test]
    fn queued_requests_time_out() {
        let (semaphore, clock) = (FairSemaphore::new(1), ManualClock::new());
        let _held = semaphore.acquire("carol".into()).now_or_never().flatten();
        let mut late = semaphore.acquire_in_time(&*clock, "alice".into()).boxed();
        assert!((&mut late).now_or_never().is_none());
        assert_eq!(semaphore.count(), Count { handled: 1, waiting: 1, refused: [0, 0] });
        clock.advance(QUEUE_TIMEOUT);
        assert!(matches!((&mut late).now_or_never(), Some(None)));
        assert_eq!(semaphore.count(), Count { handled: 1, waiting: 0, refused: [0, 1] });
    }
}
