//! Broadcasts hints about changed tasks to any number of listeners.
//!
//! Invariant: sending never blocks. A listener that falls behind loses hints, which the contract
//! allows.

use crate::{Event, TaskId};
use futures::channel::mpsc;
use futures::stream::{BoxStream, StreamExt};
use quorate_seams::sync::Mutex;
use std::sync::Arc;

/// Hints that are buffered for a listener.
const CAPACITY: usize = 1024;

/// The source of the streams that [`Executor::events`](crate::Executor::events) returns. Clones
/// share their listeners.
///
/// ```
/// use futures::{FutureExt, StreamExt};
/// use quorate_executor::{Hints, TaskId};
/// use quorate_types::Uid;
///
/// let task = TaskId { pod: Uid::from_random(7), name: "web".into(), attempt: 0 };
/// let hints = Hints::default();
/// let mut events = hints.events();
/// hints.send(&task);
/// assert_eq!(events.next().now_or_never().flatten().unwrap().task, task);
/// ```
#[derive(Clone, Debug, Default)]
pub struct Hints {
    listeners: Arc<Mutex<Vec<mpsc::Sender<Event>>>>,
}

impl Hints {
    /// The hints from now on. The stream ends when the last clone is dropped.
    #[must_use]
    pub fn events(&self) -> BoxStream<'static, Event> {
        let (sender, receiver) = mpsc::channel(CAPACITY);
        self.listeners.lock().push(sender);
        receiver.boxed()
    }

    /// Tells all listeners that a task may have changed.
    pub fn send(&self, task: &TaskId) {
        let mut listeners = self.listeners.lock();
        listeners.retain_mut(|listener| {
            let sent = listener.try_send(Event { task: task.clone() });
            !sent.is_err_and(|error| error.is_disconnected())
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use quorate_types::Uid;

    #[test]
    fn a_lagging_listener_loses_hints_and_blocks_no_sender() {
        let task = |attempt| TaskId { pod: Uid::from_random(7), name: "web".into(), attempt };
        let hints = Hints::default();
        let (mut slow, mut quick) = (hints.events(), hints.events());
        for attempt in 0..5000 {
            hints.send(&task(attempt));
            assert_eq!(quick.next().now_or_never().flatten().unwrap().task, task(attempt));
        }
        let waiting = std::iter::from_fn(|| slow.next().now_or_never().flatten()).count();
        assert!((CAPACITY..CAPACITY + 2).contains(&waiting), "{waiting}");
        hints.send(&task(5000));
        assert!(slow.next().now_or_never().flatten().is_some(), "it hears of what comes then");
        drop(slow);
        hints.send(&task(5001));
        assert_eq!(hints.listeners.lock().len(), 1, "who is gone is forgotten");
        drop(hints);
        let rest = quick.map(|event| event.task).collect::<Vec<_>>().now_or_never();
        assert_eq!(rest, Some(vec![task(5000), task(5001)]), "with the executor hints end");
    }
}
