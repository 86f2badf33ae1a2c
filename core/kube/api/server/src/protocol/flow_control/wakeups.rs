//! Skips polls that cannot change anything, because nothing has woken the future since the last one.
//!
//! Used by [`cpu_share`](crate::protocol::flow_control::cpu_share), where polls take permits.
//!
//! hyper polls the response of a connection whenever anything happens to the connection, and often twice in a row. If
//! each of these polls took a permit, connections whose clients do not read would pass it around forever: whoever
//! releases it wakes the next one, which takes it once and waits for it again.

use futures::task::AtomicWaker;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// Whether a future or stream has been woken since its last poll.
#[derive(Debug)]
pub(crate) struct Wakeups {
    signal: Arc<Signal>,
    waker: Waker,
}

#[derive(Debug)]
struct Signal {
    is_woken: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl Default for Wakeups {
    fn default() -> Self {
        // The first poll is always due.
        let signal = Arc::new(Signal { is_woken: AtomicBool::new(true), task: AtomicWaker::new() });
        Self { waker: Waker::from(Arc::clone(&signal)), signal }
    }
}

impl Wakeups {
    /// Whether a poll is due. If not, the current task will be woken once it is.
    pub(crate) fn is_due(&self, context: &Context<'_>) -> bool {
        self.signal.task.register(context.waker());
        self.signal.is_woken.load(Ordering::Acquire)
    }

    /// Polls a future or stream, which is due again once it is woken or, after a result, at once.
    pub(crate) fn poll<T>(&self, poll: impl FnOnce(&mut Context<'_>) -> Poll<T>) -> Poll<T> {
        // Not a store: the poll must see what was written before the last wake-up.
        self.signal.is_woken.swap(false, Ordering::AcqRel);
        let polled = poll(&mut Context::from_waker(&self.waker));
        if polled.is_ready() {
            self.signal.is_woken.store(true, Ordering::Release);
        }
        polled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::channel::mpsc::unbounded;
    use futures::stream::StreamExt;

    #[test]
    fn a_poll_is_due_only_after_a_wakeup() {
        let (send, mut stream) = unbounded();
        let (wakeups, task) = (Wakeups::default(), Context::from_waker(Waker::noop()));
        let mut next = || wakeups.poll(|context| stream.poll_next_unpin(context));
        assert!(wakeups.is_due(&task));
        assert!(next().is_pending());
        assert!(!wakeups.is_due(&task) && !wakeups.is_due(&task));
        send.unbounded_send(1).unwrap();
        send.unbounded_send(2).unwrap();
        for number in [1, 2] {
            assert!(wakeups.is_due(&task));
            assert_eq!(next(), Poll::Ready(Some(number)));
        }
        assert!(wakeups.is_due(&task));
        assert!(next().is_pending());
        assert!(!wakeups.is_due(&task));
    }
}
