//! Runs a job as an ordinary task: creates it, attaches, starts it, and removes it afterwards.

use super::removal::Removal;
use super::{JobControl, JobEvent, JobSession, detach_job};
use crate::{Error, ExecSession, Executor, Pull, Started, Stop, TaskConfig, TaskId};
use futures::channel::oneshot;
use futures::future::ready;
use futures::stream::{self, StreamExt, TryStreamExt};
use quorate_seams::{Clock, RuntimeClock};
use std::sync::Arc;
use std::time::Duration;

/// The nearest deadline that a job gets, so that it cannot pass during a slow start.
pub const MIN_DEADLINE: Duration = Duration::from_secs(10);
/// How often the deadline is postponed during the start.
const EXTENSION_INTERVAL: Duration = Duration::from_secs(2);
/// A timeout beyond ten years gets no deadline, which a timer might not take.
const MAX_DEADLINE: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

pub(crate) async fn start_as_task<E: Executor + ?Sized>(
    executor: Arc<E>,
    task: TaskConfig,
    pull: &Pull,
) -> Result<JobSession, Error> {
    let kind = executor.kind();
    if !executor.capabilities().attach_before_start {
        return Err(Error::Unsupported { executor: kind, what: "jobs".to_owned() });
    }
    executor.pull(&task.image, pull).await?;
    run_as_task(executor, task).await
}

/// The default [`Executor::start_job`], for an image that has been pulled.
pub async fn run_as_task<E: Executor + ?Sized>(
    executor: Arc<E>,
    task: TaskConfig,
) -> Result<JobSession, Error> {
    detach_job(task, |task, reply| async move {
        let removal = Removal::new(Arc::clone(&executor), task.id.clone());
        let outcome = run(&executor, &task, reply).await;
        removal.finish().await;
        outcome
    })
    .await
}

/// Returns when the caller has left. After an error, the job has not run.
async fn run<E: Executor + ?Sized>(
    executor: &Arc<E>,
    task: &TaskConfig,
    reply: oneshot::Sender<JobSession>,
) -> Result<(), Error> {
    executor.create_task(task).await?;
    let ExecSession { input, events, .. } = executor.attach(&task.id, task.console.stdin).await?;
    if reply.is_canceled() {
        return Ok(());
    }
    let output = match start(&**executor, task).await {
        Ok(_) => events.try_filter_map(|event| ready(Ok(JobEvent::output_of(event)))).boxed(),
        // The backend may have started it all the same.
        Err(error) if error.is_transient() => stream::iter([Err(error)]).boxed(),
        Err(error) => return Err(error),
    };
    let (in_use, left) = oneshot::channel::<()>();
    let job = (Arc::clone(executor), task.id.clone());
    let (executor, id) = job.clone();
    let exit = stream::once(async move {
        let _in_use = in_use;
        executor.wait(&id).await.map(JobEvent::Exited)
    });
    let control = move |control| {
        let (executor, id) = job.clone();
        async move {
            match control {
                JobControl::Stop { grace } => executor.stop(&id, Stop::Graceful { grace }).await,
                JobControl::Signal(signal) => executor.signal(&id, signal).await,
            }
        }
    };
    drop(reply.send(JobSession::new(input, output.chain(exit).boxed()).with_control(control)));
    let _ = left.await;
    Ok(())
}

/// Starts a task, with its timeout as a deadline if the executor can hold one.
async fn start<E: Executor + ?Sized>(executor: &E, task: &TaskConfig) -> Result<Started, Error> {
    let limit = match task.job_timeout {
        Some(limit) if limit <= MAX_DEADLINE && executor.capabilities().deadlines => limit,
        _ => return executor.start(&task.id).await,
    };
    let deadline = || executor.boot_time() + limit.max(MIN_DEADLINE);
    match start_postponing(executor, &task.id, &*RuntimeClock::shared(), deadline).await {
        Err(Error::Unsupported { .. }) => executor.start(&task.id).await,
        started => started,
    }
}

/// Starts a task with a deadline that is computed again during the start and after it, so that a timeout counts from
/// the moment at which the program runs.
pub async fn start_postponing<E: Executor + ?Sized>(
    executor: &E,
    task: &TaskId,
    clock: &dyn Clock,
    deadline: impl Fn() -> Duration,
) -> Result<Started, Error> {
    let extend = || async {
        if let Err(error) = executor.extend_deadline(&task.pod, deadline()).await {
            tracing::debug!(%task, %error, "cannot postpone the deadline of a task");
        }
    };
    let extending = async {
        loop {
            clock.sleep(EXTENSION_INTERVAL).await;
            extend().await;
        }
    };
    let started = tokio::select! {
        biased;
        started = executor.start_until(task, deadline()) => started?,
        never = extending => never,
    };
    extend().await;
    Ok(started)
}
