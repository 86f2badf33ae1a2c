//! Follows the output of a container: existing output first, then new output.
//!
//! While there is no new output, each check costs only a few system calls on the current file.

use super::lines::Unframer;
use super::reader::Reader;
use super::{LogOptions, Part, on_disk, run};
use crate::Error;
use crate::context::NodeContext;
use crate::context::pod_manager::PodManager;
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, try_unfold};
use quorate_executor::TaskId;
use quorate_types::ObjectKey;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Time between two checks for new output.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// With what a followed log ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Until {
    RunEnds,
    /// The log continues across restarts of the container.
    PodEnds,
}

/// Follows a container's output from the position that the options specify. If reading fails, the
/// last item is the error.
pub(crate) fn follow(
    node: Arc<NodeContext>,
    pods: Arc<PodManager>,
    pod: &ObjectKey,
    container: &str,
    options: LogOptions,
    until: Until,
) -> Result<BoxStream<'static, io::Result<Bytes>>, Error> {
    let task = run(&node, &pods, pod, Some(container), options.previous)?;
    let unframer = Unframer::new(options.timestamps, options.since_ms);
    let reader = Reader::new(node.log_path(&task), unframer);
    let part = Part { reader, left: options.limit_bytes };
    let follower =
        Follower { node, pods, pod: pod.clone(), task, part, tail: options.tail_lines, until };
    Ok(try_unfold(follower, Follower::next).boxed())
}

struct Follower {
    node: Arc<NodeContext>,
    pods: Arc<PodManager>,
    pod: ObjectKey,
    task: TaskId,
    part: Part,
    /// How many of the existing lines to return; `None` once their start has been found.
    tail: Option<usize>,
    until: Until,
}

impl Follower {
    async fn next(mut self) -> io::Result<Option<(Bytes, Self)>> {
        while self.part.left > 0 {
            // This has to come before the read: if the run has ended by now, the read gets the
            // rest of its output.
            let latest = self.latest();
            if let Some(output) = self.read().await? {
                return Ok(Some((output.into(), self)));
            }
            match latest {
                None => break,
                Some(attempt) if attempt > self.task.attempt => {
                    self.switch_to(self.task.attempt + 1);
                }
                Some(_) => self.node.seams.clock.sleep(POLL_INTERVAL).await,
            }
        }
        Ok(None)
    }

    /// The number of the container's latest run; `None` if no more output is to come.
    fn latest(&self) -> Option<u32> {
        let (_, runs) = self.pods.runs(&self.pod).filter(|(uid, _)| *uid == self.task.pod)?;
        let latest = *runs.attempts.get(&self.task.name)?;
        let has_restarted = latest > self.task.attempt;
        let goes_on = match self.until {
            Until::RunEnds => !runs.over && !has_restarted && !runs.ended.contains(&self.task.name),
            Until::PodEnds => !runs.over || has_restarted,
        };
        goes_on.then_some(latest)
    }

    fn switch_to(&mut self, attempt: u32) {
        self.task.attempt = attempt;
        self.part.reader.switch_to(self.node.log_path(&self.task));
    }

    async fn read(&mut self) -> io::Result<Option<Vec<u8>>> {
        let (mut part, tail) = (std::mem::take(&mut self.part), self.tail.take());
        let read = on_disk(move || {
            if let Some(lines) = tail {
                part.reader.skip_to_last(lines)?;
            }
            Ok((part.next()?, part))
        });
        let (output, part) = read.await?;
        self.part = part;
        Ok(output)
    }
}
