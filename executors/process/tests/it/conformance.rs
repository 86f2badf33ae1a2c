//! Runs the conformance suite for executors.

use crate::support::{open_with, shims_and_reapers_below};
use quorate_conformance::{Cut, Probe, Subject, cases, run_side_by_side};
use quorate_executor::SharedExecutor;
use rustix::process::{Pid, Signal, kill_process};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Timeout of calls to a shim. One case waits for it.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of concurrent cases, each on an executor with its own directory.
const CONCURRENCY: usize = 4;

/// Stops the shims below a directory, so that they do not respond.
#[derive(Debug)]
struct StoppedShims {
    runtime: PathBuf,
}

impl StoppedShims {
    fn send(&self, signal: Signal) {
        for shim in shims_and_reapers_below(&self.runtime) {
            // A shim that is gone needs no signal.
            let _ = kill_process(Pid::from_raw(shim).unwrap(), signal);
        }
    }
}

impl Cut for StoppedShims {
    fn cut(&self) {
        self.send(Signal::STOP);
    }

    fn restore(&self) {
        self.send(Signal::CONT);
    }
}

impl Drop for StoppedShims {
    fn drop(&mut self) {
        self.send(Signal::KILL);
    }
}

fn subject(dir: &Path, probe: &Probe) -> Subject {
    let runtime = dir.join("run");
    let node = dir.to_owned();
    let open = Subject::opener(move || {
        let executor = open_with(&node, |it| (it.call_timeout, it.images) = (CALL_TIMEOUT, None));
        std::future::ready(Ok(executor as SharedExecutor))
    });
    let image = format!("file://{}", probe.path().display());
    let mut subject = Subject::new(open, image, probe.path(), dir.join("kit"));
    subject.cut = Some(Arc::new(StoppedShims { runtime }));
    subject
}

#[tokio::test(flavor = "multi_thread")]
async fn the_process_executor_holds_to_the_contract() {
    let dir = tempfile::tempdir().unwrap();
    let probe = Probe::build(dir.path()).unwrap();
    let subjects = (0..CONCURRENCY).map(|at| subject(&dir.path().join(at.to_string()), &probe));
    let report = run_side_by_side(&subjects.collect::<Vec<Subject>>(), &cases()).await;
    println!("{report}");
    assert!(report.failures().next().is_none(), "{report}");
    assert!(report.passed() > 80, "{report}");
}
