//! Hints about changed tasks, from one stream of the engine's events per node.
//!
//! The stream covers all events since the feed was created; after an interruption, it continues
//! where it ended. A restarted engine may have lost events, so the feed then sends a hint about
//! every task.

use crate::calls::Calls;
use crate::names;
use futures::stream::{BoxStream, StreamExt};
use quorate_executor::{Event, Hints};
use quorate_seams::{Task, spawn};
use std::time::Duration;

/// How long to wait before connecting to the engine again.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);

/// The hints of one node.
#[derive(Debug)]
pub(crate) struct Feed {
    hints: Hints,
    _listener: Task<()>,
}

impl Feed {
    /// Starts listening to the engine's events, until the feed is dropped.
    pub(crate) fn start(calls: Calls, node: String) -> Self {
        let hints = Hints::default();
        let labels = vec![(names::NODE.to_owned(), node)];
        let since_secs = calls.clock.wall().as_secs();
        let listener = Listener { calls, labels, since_secs, hints: hints.clone() };
        Self { hints, _listener: spawn(listener.run()) }
    }

    /// The hints from now on.
    pub(crate) fn events(&self) -> BoxStream<'static, Event> {
        self.hints.events()
    }
}

struct Listener {
    calls: Calls,
    labels: Vec<(String, String)>,
    since_secs: i64,
    hints: Hints,
}

impl Listener {
    async fn run(mut self) {
        loop {
            self.listen().await;
            self.calls.clock.sleep(RECONNECT_DELAY).await;
            self.hint_all().await;
        }
    }

    /// Forwards events until the stream breaks.
    async fn listen(&mut self) {
        let mut happenings = self.calls.engine.events(&self.labels, self.since_secs);
        while let Some(Ok(happening)) = happenings.next().await {
            self.since_secs = self.since_secs.max(happening.wall_secs);
            if let Some(task) = names::task(&happening.labels) {
                self.hints.send(&task);
            }
        }
    }

    async fn hint_all(&self) {
        let Ok(names) = self.calls.ask(self.calls.engine.list(&self.labels)).await else { return };
        for name in names {
            if let Ok(Some(container)) = self.calls.ask(self.calls.engine.inspect(&name)).await
                && let Some(task) = names::task(&container.labels)
            {
                self.hints.send(&task);
            }
        }
    }
}
