//! Logs and exports that a machine's time is ahead of the leader's clock.

use super::Forecast;
use crate::Machines;
use crate::pace::MachineTime;
use quorate_metrics::{Page, Type};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The warning is repeated this often.
const WARNING_INTERVAL: Duration = Duration::from_hours(1);

/// The monitors of the machines that this process maintains, by name. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Monitors(Arc<Mutex<BTreeMap<&'static str, Weak<Monitor>>>>);

/// Follows the time of one machine during one term.
#[derive(Debug)]
pub(super) struct Monitor {
    machine: &'static str,
    clock: SharedClock,
    forecast: Mutex<Forecast>,
    /// When it last warned, unless the difference has ended since.
    warned: Mutex<Option<Monotonic>>,
}

impl Machines {
    /// Writes nothing unless this process leads and has machines.
    #[doc(hidden)]
    pub fn write_metrics(&self, page: &mut Page) {
        let all: Vec<_> = self.monitors.0.lock().values().filter_map(Weak::upgrade).collect();
        if all.is_empty() {
            return;
        }
        let name = "quorate_machine_time_ahead_seconds";
        page.head(
            name,
            Type::Gauge,
            "How far a state machine's time is ahead of the leader's clock.",
        );
        for monitor in all {
            page.value(name, &[("machine", monitor.machine)], monitor.difference().as_secs_f64());
        }
    }
}

impl Monitors {
    /// A monitor that is exported until it is dropped.
    pub(super) fn add(&self, machine: &'static str, clock: SharedClock) -> Arc<Monitor> {
        let monitor =
            Monitor { machine, clock, forecast: Mutex::default(), warned: Mutex::default() };
        let monitor = Arc::new(monitor);
        self.0.lock().insert(machine, Arc::downgrade(&monitor));
        monitor
    }
}

impl Monitor {
    /// Takes note of the time that a step has reported.
    pub(super) fn after_step(&self, forecast: Forecast) {
        *self.forecast.lock() = forecast;
        let machine = self.machine;
        let now = self.clock.now();
        let mut warned = self.warned.lock();
        if forecast.stored.ahead.is_none() {
            if warned.take().is_some() {
                tracing::info!(machine, "the machine's time follows the leader's clock again");
            }
        } else if warned.is_none_or(|at| now - at >= WARNING_INTERVAL) {
            *warned = Some(now);
            tracing::warn!(
                machine,
                ahead_seconds = self.difference().as_secs(),
                "the machine's time is ahead of the leader's clock, and runs a little slower until \
                 they agree. If this clock is behind, set it. If it is right, an earlier one was \
                 wrong, and `Client::reset_time` ends the difference at once"
            );
        }
    }

    /// Takes note of the time that a command has stored.
    pub(super) fn after_write(&self, stored: MachineTime) {
        self.forecast.lock().stored = stored;
    }

    fn difference(&self) -> Duration {
        self.forecast.lock().difference(self.clock.wall(), self.clock.now())
    }
}
