//! What needs a disk, a port or real processes.

use crate::cluster::{says, web};
use futures::TryStreamExt;
use quorate_process::{ProcessExecutor, ProcessOptions};
use quorate_runtime::executor::{FnExecutor, Job, Observed};
use quorate_runtime::seams::{Seams, unused_loopback};
use quorate_runtime::workloads::{
    Check, LogOptions, Program, SupervisorOptions, Workload, WorkloadState,
};
use quorate_runtime::{Instance, Policy, Secret};
use quorate_test_support::busy_runtime::BusyRuntime;
use quorate_test_support::fake_executor::FakeExecutor;
use quorate_test_support::{eventually, soon};
use std::time::Duration;
use tokio::runtime::Handle;

#[tokio::test]
async fn another_instance_follows_the_log_of_a_process() {
    let dir = tempfile::tempdir().unwrap();
    let processes =
        ProcessExecutor::new(ProcessOptions::new(dir.path().join("run")), Seams::system()).unwrap();
    let supervisor = SupervisorOptions::new(dir.path().join("supervisor")).executor(processes);
    let worker = Instance::in_memory().name("worker").supervisor(supervisor).start().await.unwrap();
    let reader =
        Instance::in_memory().beside(&worker).workloads(Policy::new()).start().await.unwrap();
    let workloads = reader.workloads().await.unwrap();
    let go = dir.path().join("go");
    let script = format!(
        "echo on $QUORATE_INSTANCE; until [ -e {} ]; do /bin/sleep 0.02; done; echo done",
        go.display()
    );
    workloads
        .apply(&Workload::batch("report", Job::new("/bin/sh").args(["-c", &script]).unconfined()))
        .await
        .unwrap();
    let runs = workloads
        .wait_for("report", |status| status.allocations.iter().any(|it| it.program.is_healthy));
    let allocation = soon(runs).await.unwrap().allocations.remove(0);

    let mut log = workloads.follow_logs(&allocation, LogOptions::default());
    assert_eq!(soon(log.try_next()).await.unwrap().unwrap(), "on worker\n");
    let mut chunks = workloads.follow_log_chunks(&allocation, None, LogOptions::default());
    let first = soon(chunks.try_next()).await.unwrap().unwrap();
    std::fs::write(go, "").unwrap();
    assert_eq!(soon(log.try_collect::<Vec<_>>()).await.unwrap(), ["done\n"]);
    let last =
        workloads.logs(&allocation, LogOptions { tail_lines: Some(1), ..LogOptions::default() });
    assert_eq!(soon(last.try_collect::<Vec<_>>()).await.unwrap(), ["done\n"]);
    let rest = workloads.log_chunks(&allocation, Some(first.position), LogOptions::default());
    assert_eq!(
        soon(rest.map_ok(|chunk| chunk.bytes).try_collect::<Vec<_>>()).await.unwrap(),
        ["done\n"]
    );
}

#[tokio::test]
async fn an_instance_that_waits_for_a_leader_restarts_its_programs() {
    let dir = tempfile::tempdir().unwrap();
    let executor = FakeExecutor::new();
    let supervisor =
        SupervisorOptions::new(dir.path().join("supervisor")).executor(executor.clone());
    let instance = Instance::in_memory().supervisor(supervisor.clone()).start().await.unwrap();
    let workloads = instance.workloads().await.unwrap();
    workloads.apply(&web("one")).await.unwrap();
    soon(workloads.wait_for("web", |status| status.state == WorkloadState::Ready)).await.unwrap();
    instance.shutdown().await.unwrap();
    let task = executor.state().tasks.keys().next().unwrap().clone();
    executor.exit(&task, Some(1), None);

    let seeds = Vec::from_iter(unused_loopback(3).unwrap().iter().map(ToString::to_string));
    let alone = Instance::builder(dir.path().join("data"))
        .address(&seeds[0])
        .seeds(seeds)
        .secret(Secret::generate());
    tokio::select! {
        started = alone.supervisor(supervisor).start() => panic!("it has no majority: {started:?}"),
        () = eventually("a restart", async || executor.state().starts.len() == 2) => {}
    }
}

#[tokio::test]
async fn after_a_restore_at_most_once_waits_even_if_the_backup_does_not_know_it() {
    let dir = tempfile::tempdir().unwrap();
    let builder = |name: &str| {
        let executor = FakeExecutor::new();
        executor.state().has_deadlines = true;
        let supervisor = SupervisorOptions::new(dir.path().join(format!("{name}.supervisor")));
        (
            Instance::builder(dir.path().join(name))
                .name(name)
                .supervisor(supervisor.executor(executor.clone())),
            executor,
        )
    };
    let db = Workload::service("db", Job::new("db")).at_most_once(Duration::from_secs(60));
    let backup = dir.path().join("backup");
    let old = builder("old").0.start().await.unwrap();
    old.backup(&backup).await.unwrap();
    let workloads = old.workloads().await.unwrap();
    workloads.apply(&db).await.unwrap();
    soon(workloads.wait_for("db", |status| status.state == WorkloadState::Ready)).await.unwrap();
    old.kill().await;

    let (new, executor) = builder("new");
    let new = new.offline().restore(&backup).await.unwrap().start().await.unwrap();
    let workloads = new.workloads().await.unwrap();
    assert_eq!(workloads.status("db").unwrap(), None);
    workloads.apply(&db).await.unwrap();
    workloads.apply(&web("one")).await.unwrap();
    soon(workloads.wait_for("db", says("the cluster was restored"))).await.unwrap();
    soon(workloads.wait_for("web", |status| status.state == WorkloadState::Ready)).await.unwrap();
    assert_eq!(
        executor.state().tasks.values().filter(|it| matches!(it, Observed::Running(_))).count(),
        1
    );
    new.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_busy_application_costs_no_program_its_deadline_and_holds_up_no_check() {
    let dir = tempfile::tempdir().unwrap();
    let processes =
        ProcessExecutor::new(ProcessOptions::new(dir.path().join("run")), Seams::system()).unwrap();
    let supervisor = SupervisorOptions::new(dir.path().join("supervisor")).executor(processes);
    let application = BusyRuntime::start();
    let start = Instance::builder(dir.path().join("data")).supervisor(supervisor).start();
    let instance = application.run(start).await.unwrap();
    let workloads = instance.workloads().await.unwrap();
    let checks = dir.path().join("checks");
    let check = Check::command(["/bin/sh", "-c", "echo >>$0", checks.to_str().unwrap()]);
    let program = Program::new(Job::new("/bin/sleep").arg("600").unconfined())
        .restart_unless(check.interval(Duration::from_secs(1)));
    let db = Workload::service("db", program).at_most_once(Duration::from_secs(10));
    workloads.apply(&db).await.unwrap();
    let ready = workloads.wait_for("db", |status| status.state == WorkloadState::Ready);
    let before = soon(ready).await.unwrap();

    let busy = application.block().await;
    let count = || std::fs::read(&checks).unwrap_or_default().len();
    let beyond_deadline = count() + 15;
    eventually("checks", async || count() >= beyond_deadline).await;
    assert_eq!(workloads.status("db").unwrap(), Some(before));
    drop(busy);
    workloads.remove("db").await.unwrap();
    eventually("its removal", async || workloads.status("db").unwrap().is_none()).await;
}

#[tokio::test]
async fn a_function_runs_on_the_runtime_of_the_application() {
    let dir = tempfile::tempdir().unwrap();
    let own = Handle::current().id();
    let functions = FnExecutor::new("function", move |_| async move {
        Ok(i32::from(Handle::current().id() != own))
    });
    let supervisor = SupervisorOptions::new(dir.path().join("supervisor")).executor(functions);
    let instance =
        Instance::builder(dir.path().join("data")).supervisor(supervisor).start().await.unwrap();
    let workloads = instance.workloads().await.unwrap();
    workloads.apply(&Workload::batch("check", Job::new("function"))).await.unwrap();
    let has_ended = |state| matches!(state, WorkloadState::Succeeded | WorkloadState::Failed);
    let status = soon(workloads.wait_for("check", |status| has_ended(status.state))).await.unwrap();
    assert_eq!(status.state, WorkloadState::Succeeded);
}
