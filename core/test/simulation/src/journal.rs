//! Collects the report while a run lasts.

use crate::{Counts, Invariant, Report, Violation};
use quorate_seams::sync::Mutex;
use quorate_seams::{Control, Host, World};
use std::fmt::Display;
use std::path::Path;
use tokio::sync::Notify;

#[derive(Debug)]
pub(crate) struct Journal {
    control: Control,
    /// The run's temporary directory. Messages leave it out, since it differs in a replay.
    scratch: String,
    events: Mutex<Vec<String>>,
    violations: Mutex<Vec<Violation>>,
    violated: Notify,
    pub(crate) counts: Mutex<Counts>,
}

impl Journal {
    pub(crate) fn new(control: Control, scratch: &Path) -> Self {
        Self {
            control,
            scratch: scratch.display().to_string(),
            events: Mutex::default(),
            violations: Mutex::default(),
            violated: Notify::new(),
            counts: Mutex::default(),
        }
    }

    pub(crate) fn note(&self, text: impl Display) {
        let event = format!("{:8.3} s  {text}", self.control.now().as_secs_f64());
        tracing::info!("{event}");
        self.events.lock().push(event.replace(&self.scratch, ""));
    }

    pub(crate) fn log(&self, host: Host, text: impl Display) {
        self.note(format_args!("host {}: {text}", host.0));
    }

    pub(crate) fn violation(&self, invariant: Invariant, message: impl Display) {
        self.note(format_args!("{invariant:?} is violated"));
        let message = message.to_string().replace(&self.scratch, "");
        self.violations.lock().push(Violation { invariant, message });
        self.violated.notify_one();
    }

    /// Turns the panics of tasks so far into violations.
    pub(crate) fn collect_panics(&self) {
        for panic in self.control.take_panics() {
            self.violation(Invariant::NoPanic, format!("host {}: {}", panic.host.0, panic.message));
        }
    }

    pub(crate) async fn violated(&self) {
        self.violated.notified().await;
    }

    pub(crate) fn report(&self, seed: u64, world: &World) -> Report {
        self.collect_panics();
        let counts = *self.counts.lock();
        Report {
            seed,
            hash: world.event_hash(),
            violations: self.violations.lock().clone(),
            events: self.events.lock().clone(),
            counts: Counts { seconds: world.now().as_secs(), polls: world.polls(), ..counts },
        }
    }
}
