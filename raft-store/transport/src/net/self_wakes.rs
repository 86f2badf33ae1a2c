//! Futures that wake themselves while they run.
//!
//! A connection and its calls share one task. When a call passes something to its connection, it
//! wakes that same task. The runtime takes this for new work: it schedules the task again and wakes
//! another thread for it. This module polls the future again instead.

use futures::task::AtomicWaker;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use tokio::task::coop::has_budget_remaining;

/// How often a future is polled before other tasks may run. Answering a call takes two polls; only
/// connections with much to send need more.
const ROUNDS: usize = 4;

/// Not woken since the last poll.
const WAITS: u8 = 0;
const RUNS: u8 = 1;
/// To be polled, and the task has been woken or is running.
const WOKEN: u8 = 2;

struct Wakes {
    state: AtomicU8,
    task: AtomicWaker,
}

impl Wakes {
    /// Whether there is nothing left to do after a poll.
    fn wait(&self) -> bool {
        self.state.compare_exchange(RUNS, WAITS, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }
}

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.swap(WOKEN, Ordering::AcqRel) == WAITS {
            self.task.wake();
        }
    }
}

/// Runs a future and polls it again at once if it has woken itself.
pub(super) async fn absorb_self_wakes<F: Future>(future: F) -> F::Output {
    let wakes = Arc::new(Wakes { state: AtomicU8::new(WOKEN), task: AtomicWaker::new() });
    let waker = Waker::from(Arc::clone(&wakes));
    let mut future = pin!(future);
    poll_fn(|task| {
        wakes.task.register(task.waker());
        for _ in 0..ROUNDS {
            wakes.state.swap(RUNS, Ordering::AcqRel);
            let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
            if polled.is_ready() || wakes.wait() {
                return polled;
            }
            if !has_budget_remaining() {
                break;
            }
        }
        task.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicUsize;

    /// Counts how often a task is woken.
    #[derive(Default)]
    struct Task(AtomicUsize);

    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn a_task_is_rescheduled_for_outside_wakes_and_not_for_its_own() {
        let task = Arc::new(Task::default());
        let waker = Waker::from(Arc::clone(&task));
        let (mut polls, other) = (0, AtomicWaker::new());
        let mut future = pin!(absorb_self_wakes(poll_fn(|cx| {
            polls += 1;
            match polls {
                1 | 2 => cx.waker().wake_by_ref(),
                3 => other.register(cx.waker()),
                _ => return Poll::Ready(polls),
            }
            Poll::Pending
        })));
        let mut poll = || future.as_mut().poll(&mut Context::from_waker(&waker));
        assert_eq!(poll(), Poll::Pending);
        assert_eq!(task.0.load(Ordering::Relaxed), 0);
        other.wake();
        assert_eq!(task.0.load(Ordering::Relaxed), 1);
        assert_eq!(poll(), Poll::Ready(4));
    }

    #[test]
    fn others_have_their_turn_beside_a_task_that_always_wakes_itself() {
        let task = Arc::new(Task::default());
        let waker = Waker::from(Arc::clone(&task));
        let mut future = pin!(absorb_self_wakes(poll_fn(|cx| {
            cx.waker().wake_by_ref();
            Poll::<()>::Pending
        })));
        for turns in 1..4 {
            assert!(future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
            assert_eq!(task.0.load(Ordering::Relaxed), turns);
        }
    }
}
