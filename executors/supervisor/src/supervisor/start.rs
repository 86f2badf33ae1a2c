//! Starts one run of a program.
//!
//! Each step succeeds if it was done before, so a start that a crash has interrupted is repeated under the same
//! identity. The preparation may take long, and can be dropped. The launch runs to its end, because its outcome must be
//! known.

use super::node::Node;
use super::slot::{Desired, Slot};
use crate::journal::Launch;
use crate::logs::on_disk;
use crate::program::add_variables;
use quorate_executor::{Error, Pull, SharedExecutor, Started, TaskConfig, TaskId};
use quorate_seams::Monotonic;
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
    let mut task = program.to_task(id.clone(), node.directory.pod_dir(&id.pod), node.host, &ports);
    add_variables(&mut task, record.extras.env.clone());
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
    executor: &SharedExecutor,
    task: &TaskConfig,
    once: Option<Launch>,
    deadline: impl FnOnce() -> Option<Monotonic>,
) -> Result<Started, Error> {
    executor.create_task(task).await?;
    if let Some(launch) = once {
        let written = node.journal.write_launch(&launch).await;
        written.map_err(|error| Error::io("writing the journal", error))?;
    }
    match deadline() {
        Some(deadline) => executor.start_until(&task.id, deadline.0).await,
        None => executor.start(&task.id).await,
    }
}
