//! What has happened lately, in sentences for operators.

use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, WallTime};
use std::collections::VecDeque;
use std::sync::Arc;

const MAX_EVENTS: usize = 100;

/// The latest events that an instance has seen. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct EventLog(Arc<Mutex<VecDeque<(WallTime, String)>>>);

impl EventLog {
    /// Keeps an event that is logged elsewhere.
    pub fn keep(&self, clock: &dyn Clock, text: String) {
        let mut events = self.0.lock();
        events.truncate(MAX_EVENTS - 1);
        events.push_front((clock.wall(), text));
    }

    /// The events, the latest first.
    #[must_use]
    pub fn events(&self) -> Vec<(WallTime, String)> {
        self.0.lock().iter().cloned().collect()
    }

    /// Logs an event, and keeps it.
    pub fn log(&self, clock: &dyn Clock, text: String) {
        tracing::info!("{}", quorate_metrics::printable(&text));
        self.keep(clock, text);
    }
}
