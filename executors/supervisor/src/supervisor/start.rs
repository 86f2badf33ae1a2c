//! Starts one run of a program.
//!
//! Each step succeeds if it was done before, so a start that a crash has interrupted is repeated under the same
//! identity. The preparation may take long, and can be dropped. The launch runs to its end, because its outcome must be
//! known.

use super::node::Node;
use super::slot::{Desired, Slot};
use crate::journal::Launch;
use crate::logs::on_disk;
use crate::program::Assigned;
use quorate_executor::unstable::{MIN_DEADLINE, start_postponing};
use quorate_executor::{Error, Pull, SharedExecutor, Started, TaskConfig, TaskId};
use std::future::pending;
use std::sync::Arc;

/// Waits for the secrets, fetches and compiles the image, and waits for a deadline if the program needs one.
pub(super) async fn prepare(
    node: Arc<Node>,
    slot: Arc<Slot>,
    executor: SharedExecutor,
    id: TaskId,
) -> Result<TaskConfig, Error> {
    let record = &slot.record;
    let mut desired = slot.desired.subscribe();
    let program =
        desired.wait_for(|it| it.program.is_some()).await.ok().and_then(|it| it.program.clone());
    let Some(program) = program else { return pending().await };
    let ports = slot.ports.lock().clone();
    let assigned = Assigned {
        host: node.host,
        ports: &ports,
        extras: &record.extras,
        can: executor.capabilities(),
    };
    let mut task = program.to_task(id.clone(), node.directory.pod_dir(&id.pod), &assigned);
    task.pod_name.clone_from(&record.name);
    task.log_path = node.directory.log_path(&id.pod, id.attempt);

    executor
        .pull(&task.image, &Pull { logins: program.job().logins.clone(), ..Pull::default() })
        .await?;
    let own = Arc::clone(&node);
    let prepared = on_disk(move || own.directory.prepare(&id)).await;
    prepared.map_err(|error| Error::io("creating the program's directory", error))?;
    executor.compile(&task).await;
    drop(desired.wait_for(|desired| may_run(&node, &slot, desired)).await);
    Ok(task)
}

/// Whether the program needs no deadline, or has one that has not passed.
pub(super) fn may_run(node: &Node, slot: &Slot, desired: &Desired) -> bool {
    !slot.record.extras.has_deadline || desired.deadline > Some(node.clock.boot_time())
}

/// Creates and starts the task. `once` is set if the run must not be repeated after a power failure.
pub(super) async fn launch(
    node: &Node,
    slot: &Slot,
    executor: &SharedExecutor,
    task: &TaskConfig,
    once: Option<Launch>,
) -> Result<Started, Error> {
    executor.create_task(task).await?;
    if let Some(launch) = once {
        let written = node.journal.write_launch(&launch).await;
        written.map_err(|error| Error::io("writing the journal", error))?;
    }
    let has_deadline = slot.record.extras.has_deadline;
    let timeout = slot.record.program.job().timeout;
    if !has_deadline && (timeout.is_none() || !executor.capabilities().deadlines) {
        return executor.start(&task.id).await;
    }
    // The worker enforces the timeout. This deadline ends the program if the worker is gone.
    let deadline = || {
        let granted = has_deadline.then(|| slot.desired.borrow().deadline.unwrap_or_default());
        let expiry = timeout.map(|limit| node.clock.boot_time() + limit.max(MIN_DEADLINE));
        node.on_clock_of(executor, granted.into_iter().chain(expiry).min().unwrap_or_default())
    };
    match start_postponing(&**executor, &task.id, &*node.clock, deadline).await {
        Err(Error::Unsupported { .. }) if !has_deadline => executor.start(&task.id).await,
        started => started,
    }
}
