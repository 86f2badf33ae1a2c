//! One instance. It reads a [`Request`] from each line of its input, and answers with a number.

use super::{ARGUMENT, PROGRAM};
use crate::Outcome;
use quorate_process::{ProcessExecutor, ProcessOptions};
use quorate_runtime::Instance;
use quorate_runtime::executor::{Executor, Job, Observed, Stop, TaskConfig, TaskId, Uid};
use quorate_runtime::workloads::{SupervisorOptions, Workload, WorkloadState, Workloads};
use quorate_seams::{Seams, entropy, spawn_blocking};
use quorate_store::RangeRequest;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// The variable with the directory of the supervisor and its executor.
pub(super) const DIR: &str = "BENCH_WORKLOADS_DIR";
const NAME: &str = "sleepers";

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// The number of voters if this instance leads, else 0.
    Leads,
    /// Applies a service with so many replicas, and waits until it is ready.
    Apply(u32),
    /// Removes it, and waits until it is gone.
    Remove,
    /// The store's revision.
    Revision,
    /// The milliseconds from `apply` until the status says that one replica runs.
    Single,
    /// The milliseconds for one put, and for the start of a task by the executor alone.
    Bare,
}

#[allow(clippy::cast_precision_loss, reason = "far less than 2^52")]
pub(crate) async fn run() -> Outcome<()> {
    let dir = PathBuf::from(std::env::var(DIR)?);
    let executor =
        ProcessExecutor::new(ProcessOptions::new(dir.join("processes")), Seams::system())?;
    let supervisor = SupervisorOptions::new(dir.join("supervisor")).executor(executor.clone());
    let instance = Instance::from_env()?.supervisor(supervisor).start().await?;
    let workloads = instance.workloads().await?;
    while let Some(line) = spawn_blocking(|| std::io::stdin().lines().next()).await.flatten() {
        let answer = match serde_json::from_str(&line?)? {
            Request::Leads if instance.is_leader() => instance.voters().len() as f64,
            Request::Leads => 0.0,
            Request::Apply(replicas) => apply(&workloads, replicas).await?,
            Request::Remove => remove(workloads.clone()).await.map(|()| 0.0)?,
            Request::Revision => {
                instance.store().range(RangeRequest::key("/")).await?.revision.0 as f64
            }
            Request::Single => {
                let millis = apply(&workloads, 1).await?;
                remove(workloads.clone()).await.map(|()| millis)?
            }
            Request::Bare => bare(&instance, &*executor, &dir).await?,
        };
        println!("{answer}");
    }
    Ok(())
}

async fn apply(workloads: &Workloads, replicas: u32) -> Outcome<f64> {
    let began = Instant::now();
    workloads
        .apply(&Workload::service(NAME, Job::new(PROGRAM).arg(ARGUMENT)).replicas(replicas))
        .await?;
    workloads.wait_for(NAME, |status| status.state == WorkloadState::Ready).await?;
    Ok(began.elapsed().as_secs_f64() * 1e3)
}

async fn remove(mut workloads: Workloads) -> Outcome<()> {
    workloads.remove(NAME).await?;
    while workloads.status(NAME)?.is_some() {
        workloads.changed().await;
    }
    // The supervisors delete the files of the programs only now.
    sleep(Duration::from_millis(200)).await;
    Ok(())
}

async fn bare(instance: &Instance, executor: &dyn Executor, dir: &Path) -> Outcome<f64> {
    let id =
        TaskId { pod: Uid::from_random(entropy().into()), name: "bare".to_owned(), attempt: 0 };
    let mut task =
        TaskConfig::new(id.clone(), format!("file://{PROGRAM}"), dir.join(id.pod.as_str()));
    task.args.push(ARGUMENT.to_owned());
    let began = Instant::now();
    instance.map::<u64>("/bench/").insert("bare", &entropy()).await?;
    executor.create_task(&task).await?;
    executor.start(&id).await?;
    let millis = began.elapsed().as_secs_f64() * 1e3;
    executor.stop(&id, Stop::Kill).await?;
    while let Observed::Running(_) = executor.observe(&id).await {
        sleep(Duration::from_millis(10)).await;
    }
    executor.remove(&id).await?;
    executor.remove_pod(&id.pod).await?;
    Ok(millis)
}
