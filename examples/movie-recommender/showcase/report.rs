//! The output of the showcase: one line for each completed step, with the time since the start. On a terminal it also
//! shows the current step.

use quorate_metrics::{Progress, ProgressDisplay, draw_progress};
use quorate_seams::{Monotonic, SharedClock, SystemClock};
use std::error::Error;
use std::future::Future;
use std::time::Duration;

/// Why the showcase has failed.
pub(crate) type Failure = Box<dyn Error + Send + Sync>;

/// Prints the steps as they complete.
#[derive(Debug)]
pub(crate) struct Report {
    clock: SharedClock,
    start: Monotonic,
    _progress: ProgressDisplay,
}

impl Report {
    pub(crate) fn new() -> Self {
        let clock = SystemClock::shared();
        Self { start: clock.now(), clock, _progress: draw_progress() }
    }

    pub(crate) fn tell(&self, text: &str) {
        let since = self.clock.now() - self.start;
        println!("{:>6.1} s  {text}", since.as_secs_f32());
    }

    /// Runs a step and prints its result. An error gets the name of the step.
    pub(crate) async fn step(
        &self,
        name: &str,
        step: impl Future<Output = Result<String, Failure>>,
    ) -> Result<(), Failure> {
        let doing = Progress::new(name);
        let outcome = step.await;
        drop(doing);
        match outcome {
            Ok(found) => {
                self.tell(&format!("{name}: {found}"));
                Ok(())
            }
            Err(failure) => Err(format!("{name}: {failure}").into()),
        }
    }

    /// Fails if the whole run has taken longer than promised.
    pub(crate) fn check_time(&self, promised: Duration) -> Result<(), Failure> {
        hold("everything", self.clock.now() - self.start, promised)
    }
}

/// Fails if something has taken longer than promised.
pub(crate) fn hold(what: &str, took: Duration, promised: Duration) -> Result<(), Failure> {
    if took <= promised {
        return Ok(());
    }
    Err(format!("{what} took {}, promised are {}", time(took), time(promised)).into())
}

/// Formats a duration.
pub(crate) fn time(time: Duration) -> String {
    match time.as_millis() {
        0..10 => format!("{:.1} ms", time.as_secs_f32() * 1000.0),
        10..1000 => format!("{} ms", time.as_millis()),
        _ => format!("{:.1} s", time.as_secs_f32()),
    }
}
