//! What the scenarios of one part share: their options, output and time limits.

use super::Options;
use crate::Outcome;
use futures::FutureExt;
use quorate::seams::{Seams, timeout};
use quorate_metrics::Progress;
use std::cell::RefCell;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use tempfile::TempDir;

/// What a part prints after each scenario, between the figures.
pub(crate) const MEASURED: &str = "measured";
pub(crate) const FAILED: &str = "failed";

/// One part of a run.
pub(crate) struct Bench {
    pub(crate) options: Options,
    /// The current scenario and its current step.
    scenario: RefCell<String>,
    step: RefCell<String>,
    progress: Progress,
}

impl Bench {
    pub(crate) fn new(options: Options) -> Self {
        let (scenario, step) = Default::default();
        Self { options, scenario, step, progress: Progress::new("starting") }
    }

    /// A temporary directory, which is deleted when it is dropped.
    pub(crate) fn dir(&self) -> Outcome<TempDir> {
        Ok(tempfile::tempdir_in(&self.options.dir)?)
    }

    /// Sets the progress that a terminal shows.
    pub(crate) fn say(&self, step: impl Into<String>) {
        self.step.replace(step.into());
        self.progress.set_name(format!("{}: {}", self.scenario.borrow(), self.step.borrow()));
    }

    /// Runs a scenario to its end or its time limit. Prints whether it was measured.
    pub(crate) async fn attempt(&self, name: &str, scenario: impl Future<Output = Outcome<()>>) {
        self.scenario.replace(name.to_owned());
        self.say("starting");
        let (limit, scenario) = (self.options.time_limit(name), AssertUnwindSafe(scenario));
        let reason = match timeout(&*Seams::system().clock, limit, scenario.catch_unwind()).await {
            Some(Ok(Ok(()))) => return println!("{MEASURED}"),
            Some(Ok(Err(error))) => error.to_string(),
            Some(Err(_)) => "it panicked".to_owned(),
            None => format!("given up after {} s: {}", limit.as_secs(), self.step.borrow()),
        };
        println!("{name}: not measured, {reason}\n{FAILED}");
    }
}
