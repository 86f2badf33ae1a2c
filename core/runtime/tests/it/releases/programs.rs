//! The workloads that are recorded. This module compiles with release 0.5.0 and with today's code.

use quorate_process::{ProcessExecutor, ProcessOptions};
use quorate_runtime::InstanceBuilder;
use quorate_runtime::executor::Job;
use quorate_runtime::seams::Seams;
use quorate_runtime::workloads::{Program, Rollout, SupervisorOptions, Workload, WorkloadStatus};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;

/// What the recorded instances have chosen for a workload. The file `workloads.json` has this for each name.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Recorded {
    pub(crate) version: u64,
    /// The ids of the allocations that run this version.
    pub(crate) allocations: Vec<u64>,
}

impl Recorded {
    pub(crate) fn of(status: &WorkloadStatus) -> Self {
        let all = status.allocations.iter();
        let current = all.filter(|allocation| allocation.version == status.version);
        Self { version: status.version, allocations: current.map(|current| current.id).collect() }
    }
}

/// Gives the instance with this number a supervisor of processes.
pub(crate) fn supervised(builder: InstanceBuilder, dir: &Path, number: usize) -> InstanceBuilder {
    let options = ProcessOptions::new(dir.join(format!("{number}.run")));
    let processes = ProcessExecutor::new(options, Seams::system()).unwrap();
    let supervisor = SupervisorOptions::new(dir.join(format!("{number}.supervisor")));
    builder.supervisor(supervisor.executor(processes))
}

/// A service whose replicas stay on their instances, however slowly those start.
pub(crate) fn web(greeting: &str) -> Workload {
    let job = shell("echo $GREETING $QUORATE_REPLICA; exec /bin/sleep 600");
    Workload::service("web", Program::new(job.env("GREETING", greeting)).port("http"))
        .replicas(2)
        .rollout(Rollout::new().min_healthy(Duration::ZERO))
        .replace_after(Duration::from_secs(3600))
}

/// A service that runs at most once. Its secret needs a cluster that encrypts.
pub(crate) fn database() -> Workload {
    let program = Program::new(shell("echo $PASSWORD; exec /bin/sleep 600"));
    Workload::service("database", program.secret("PASSWORD", "sesame"))
        .at_most_once(Duration::from_secs(10))
}

pub(crate) fn report() -> Workload {
    Workload::batch("report", shell("echo done")).tries(3)
}

pub(crate) fn leap_day() -> Workload {
    Workload::cron("leap-day", "0 0 29 2 *", shell("echo leap"))
}

fn shell(script: &str) -> Job {
    Job::new("/bin/sh").args(["-c", script])
}
