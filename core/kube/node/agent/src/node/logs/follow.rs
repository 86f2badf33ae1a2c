//! Follows the output of a container: existing output first, then new output.

use super::{LogOptions, run};
use crate::Error;
use crate::context::NodeContext;
use crate::context::pod_manager::PodManager;
use bytes::Bytes;
use futures::stream::BoxStream;
use quorate_executor::TaskId;
use quorate_supervisor::logs::{self, Runs};
use quorate_types::ObjectKey;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// Follows a container's output from the position that the options specify. If reading fails, the
/// last item is the error.
pub(crate) fn follow(
    node: Arc<NodeContext>,
    pods: Arc<PodManager>,
    pod: &ObjectKey,
    container: &str,
    options: LogOptions,
) -> Result<BoxStream<'static, io::Result<Bytes>>, Error> {
    let task = run(&node, &pods, pod, Some(container), options.previous)?;
    let clock = node.seams.clock.clone();
    let attempt = task.attempt;
    let runs = ContainerRuns { node, pods, pod: pod.clone(), task };
    Ok(logs::follow(Box::new(runs), attempt, &options, clock))
}

struct ContainerRuns {
    node: Arc<NodeContext>,
    pods: Arc<PodManager>,
    pod: ObjectKey,
    /// The run that is read.
    task: TaskId,
}

impl Runs for ContainerRuns {
    fn latest(&self, attempt: u32) -> Option<u32> {
        let (_, runs) = self.pods.runs(&self.pod).filter(|(uid, _)| *uid == self.task.pod)?;
        let latest = *runs.attempts.get(&self.task.name)?;
        let has_restarted = latest > attempt;
        let goes_on = !runs.over && !has_restarted && !runs.ended.contains(&self.task.name);
        goes_on.then_some(latest)
    }

    fn log_path(&self, attempt: u32) -> PathBuf {
        self.node.log_path(&TaskId { attempt, ..self.task.clone() })
    }
}
