//! Executors that do not answer, and machines that lose power.

use crate::machine::{Machine, says, wait};
use quorate_executor::Job;
use quorate_seams::{Crash, Seams, SimDisk};
use quorate_supervisor::unstable::Extras;
use quorate_supervisor::{Program, ProgramState, RestartPolicy, Supervisor};
use quorate_test_support::fake_executor::FakeExecutor;
use quorate_test_support::soon;
use std::time::Duration;

#[tokio::test]
async fn a_program_that_cannot_be_observed_is_neither_restarted_nor_ended() {
    let machine = Machine::new();
    let executor = FakeExecutor::new();
    let supervisor = machine.start_with(executor.clone()).await;
    supervisor.run("web", Job::new("web")).await.unwrap();
    wait(&supervisor, "web", |status| status.is_healthy).await;
    executor.cut(true);
    wait(&supervisor, "web", |status| status.state == ProgramState::Unknown).await;
    supervisor.entries()["web"].stop();
    wait(&supervisor, "web", |status| status.state == ProgramState::Stopping).await;
    executor.cut(false);
    assert_eq!(soon(supervisor.stop("web")).await.unwrap().state, ProgramState::Stopped);
    assert_eq!(executor.state().starts.values().sum::<u32>(), 1);
    assert!(executor.state().tasks.is_empty());
}

#[tokio::test]
async fn an_image_that_never_arrives_holds_up_neither_a_stop_nor_a_failure() {
    let machine = Machine::new();
    let supervisor = machine.start_with(FakeExecutor::new()).await;
    supervisor.run("service", Job::new("endless")).await.unwrap();
    let batch = Program::new(Job::new("endless").start_timeout(Duration::from_millis(50)));
    supervisor.run("batch", batch.restart(RestartPolicy::Never)).await.unwrap();
    let status = wait(&supervisor, "batch", |status| status.state == ProgramState::Failed).await;
    assert!(says("has not started within 50ms")(&status), "{status:?}");
    assert_eq!(soon(supervisor.stop("service")).await.unwrap().state, ProgramState::Stopped);

    let extras = Extras { has_deadline: true, ..Extras::default() };
    let refused = supervisor.submit("db", &Job::new("db").into(), extras).unwrap_err();
    assert!(refused.to_string().contains("does not support deadlines"), "{refused}");
}

#[tokio::test]
async fn a_power_failure_restarts_a_service_and_repeats_no_single_run() {
    let machine = Machine::new();
    let start = async |disk: &SimDisk, boot: &str| {
        let executor = FakeExecutor::new();
        let options = machine.options(executor.clone()).simulated(disk.shared(), boot);
        (Supervisor::start(options, Seams::system()).await.unwrap(), executor)
    };
    let disk = SimDisk::new();
    let (supervisor, _) = start(&disk, "first").await;
    supervisor.run("web", Job::new("web")).await.unwrap();
    supervisor
        .run("once", Program::new(Job::new("once")).restart(RestartPolicy::Never))
        .await
        .unwrap();
    wait(&supervisor, "once", |status| status.is_healthy).await;
    let disk = disk.crash(Crash::LoseAll, 1);
    drop(supervisor);

    let (supervisor, executor) = start(&disk, "second").await;
    wait(&supervisor, "web", |status| status.is_healthy).await;
    wait(&supervisor, "once", |status| status.state == ProgramState::Failed).await;
    assert_eq!(executor.state().starts.len(), 1);
    assert!(machine.files().is_empty());
}
