//! Tasks for an executor without an agent.

use crate::Outcome;
use crate::figure::{Figure, quantile};
use quorate::executor::{Executor, Observed, Stop, TaskId, TaskSpec};
use quorate::seams::{OsRandom, Random};
use quorate::types::Uid;
use std::path::Path;
use std::time::Duration;
use tokio::time::sleep;

/// A task in its own pod, with all its files in one directory.
pub(super) fn task(dir: &Path, image: &str) -> TaskSpec {
    let pod = Uid::from_random(OsRandom.next_u128());
    let id = TaskId { pod, name: "main".to_owned(), attempt: 0 };
    TaskSpec::new(id, image, dir)
}

/// Prepares, creates and starts a task.
pub(super) async fn start(executor: &dyn Executor, spec: &TaskSpec) -> Outcome<()> {
    executor.prepare(&spec.image).await?;
    executor.create(spec).await?;
    executor.start(&spec.id).await?;
    Ok(())
}

/// Stops and removes a task.
pub(super) async fn end(executor: &dyn Executor, spec: &TaskSpec) -> Outcome<()> {
    executor.stop(&spec.id, Stop::Kill).await?;
    while !matches!(executor.observe(&spec.id).await, Observed::Exited(_)) {
        sleep(Duration::from_millis(1)).await;
    }
    executor.remove(&spec.id).await?;
    Ok(executor.remove_pod(&spec.id.pod).await?)
}

/// A figure, and its 99th percentile.
pub(super) fn with_p99(
    names: [&'static str; 2],
    unit: &'static str,
    targets: [&'static str; 2],
    mut values: Vec<f64>,
) -> [Figure; 2] {
    values.sort_by(f64::total_cmp);
    let p99 = vec![quantile(&values, 0.99)];
    let figure = |at: usize, values| Figure { name: names[at], unit, target: targets[at], values };
    [figure(0, values), figure(1, p99)]
}
