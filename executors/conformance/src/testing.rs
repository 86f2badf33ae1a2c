//! Steps for the other tests of Quorate's own executors. They panic if a call fails.

use quorate_executor::{Executor, ExitRecord, Observed, Started, Stop, TaskConfig, TaskId};
use quorate_seams::{OsRandom, Random, SystemClock};
use quorate_types::Uid;
use std::time::Duration;

const EXIT_TIMEOUT: Duration = Duration::from_secs(120);

/// A pod that no other test has.
#[must_use]
pub fn pod() -> Uid {
    Uid::from_random(OsRandom.next_u128())
}

/// The first attempt of a task.
#[must_use]
pub fn task_id(pod: &Uid, name: &str) -> TaskId {
    TaskId { pod: pod.clone(), name: name.to_owned(), attempt: 0 }
}

/// Creates and starts a task.
pub async fn run_task(executor: &dyn Executor, spec: &TaskConfig) -> Started {
    executor.create_task(spec).await.expect("the task is created");
    executor.start(&spec.id).await.expect("the task starts")
}

/// Runs a task and waits for its exit.
pub async fn run_out(executor: &dyn Executor, spec: &TaskConfig) -> ExitRecord {
    run_task(executor, spec).await;
    exit(executor, &spec.id).await
}

/// Kills a task and waits for its exit.
pub async fn kill_task(executor: &dyn Executor, task: &TaskId) -> ExitRecord {
    executor.stop(task, Stop::Kill).await.expect("the task is killed");
    exit(executor, task).await
}

/// Waits for the exit of a task.
pub async fn exit(executor: &dyn Executor, task: &TaskId) -> ExitRecord {
    let clock = SystemClock::shared();
    let end = clock.now() + EXIT_TIMEOUT;
    loop {
        match executor.observe(task).await {
            Observed::Exited(record) => return record,
            other => assert!(clock.now() < end, "{task} does not exit: {other:?}"),
        }
        clock.sleep(Duration::from_millis(5)).await;
    }
}
