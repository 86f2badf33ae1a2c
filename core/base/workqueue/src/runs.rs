//! The calls of one reconciler that are in progress.
//!
//! Like `FuturesUnordered`, but woken calls are polled from the oldest to the newest. The order in which they were
//! woken cannot be replayed by a simulation, because tokio's `watch` channel wakes its receivers in random order.

use futures::future::BoxFuture;
use futures::task::AtomicWaker;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// Futures that run within one task.
pub(crate) struct Runs<T> {
    runs: Vec<(Arc<Woken>, BoxFuture<'static, T>)>,
    task: Arc<AtomicWaker>,
}

/// Whether one future has to be polled.
struct Woken {
    is_set: AtomicBool,
    task: Arc<AtomicWaker>,
}

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.is_set.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl<T> Runs<T> {
    pub(crate) fn new() -> Self {
        Self { runs: Vec::new(), task: Arc::default() }
    }

    pub(crate) fn push(&mut self, run: BoxFuture<'static, T>) {
        let woken = Woken { is_set: AtomicBool::new(true), task: Arc::clone(&self.task) };
        self.runs.push((Arc::new(woken), run));
    }

    /// Waits until one of the futures has ended; forever if there is none. Cancel-safe.
    pub(crate) async fn next(&mut self) -> T {
        poll_fn(|cx| {
            self.task.register(cx.waker());
            for (at, (woken, run)) in self.runs.iter_mut().enumerate() {
                if !woken.is_set.swap(false, Ordering::AcqRel) {
                    continue;
                }
                let waker = Waker::from(Arc::clone(woken));
                if let Poll::Ready(output) = run.as_mut().poll(&mut Context::from_waker(&waker)) {
                    drop(self.runs.remove(at));
                    return Poll::Ready(output);
                }
            }
            Poll::Pending
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use tokio::sync::oneshot;

    #[test]
    fn calls_end_by_their_age_in_whatever_order_they_were_woken() {
        let (mut runs, mut senders) = (Runs::new(), Vec::new());
        for number in 0..3 {
            let (sender, receiver) = oneshot::channel::<()>();
            senders.push(sender);
            runs.push(receiver.map(move |_| number).boxed());
        }
        assert_eq!(runs.next().now_or_never(), None);
        senders.into_iter().rev().for_each(drop);
        let ended: Vec<i32> = std::iter::from_fn(|| runs.next().now_or_never()).collect();
        assert_eq!(ended, [0, 1, 2]);
    }
}
