//! What a workload gets of its machine, and what happens if the machine has trouble.

use futures::TryStreamExt;
use quorate_process::{ProcessExecutor, ProcessOptions};
use quorate_runtime::executor::{FnExecutor, Job};
use quorate_runtime::seams::Seams;
use quorate_runtime::workloads::{
    LogOptions, SupervisorOptions, Workload, WorkloadState, Workloads,
};
use quorate_runtime::{Instance, Policy};
use quorate_test_support::{Need, eventually, require, soon};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

fn with_processes(dir: &Path) -> SupervisorOptions {
    let processes =
        ProcessExecutor::new(ProcessOptions::new(dir.join("run")), Seams::system()).unwrap();
    SupervisorOptions::new(dir.join("supervisor")).executor(processes)
}

async fn output(workloads: &Workloads, workload: Workload) -> String {
    workloads.apply(&workload).await.unwrap();
    let has_ended = |state| matches!(state, WorkloadState::Succeeded | WorkloadState::Failed);
    let status =
        soon(workloads.wait_for(workload.name(), |status| has_ended(status.state))).await.unwrap();
    assert_eq!(status.state, WorkloadState::Succeeded, "{status:?}");
    let log: Vec<_> =
        workloads.logs(&status.allocations[0], LogOptions::default()).try_collect().await.unwrap();
    workloads.remove(workload.name()).await.unwrap();
    eventually("its removal", async || workloads.status(workload.name()).unwrap().is_none()).await;
    String::from_utf8(log.concat()).unwrap()
}

#[tokio::test]
async fn a_workload_with_a_deadline_runs_confined_on_an_instance_in_memory() {
    let dir = tempfile::tempdir().unwrap();
    let instance =
        Instance::in_memory().supervisor(with_processes(dir.path())).start().await.unwrap();
    let workloads = instance.workloads().await.unwrap();
    let job = Job::new("/bin/sh").args([
        "-c",
        "test -e $0 && echo found || echo hidden",
        dir.path().to_str().unwrap(),
    ]);
    for (job, said) in [(job.clone(), "hidden\n"), (job.unconfined(), "found\n")] {
        let workload = Workload::batch("search", job).at_most_once(Duration::from_secs(60));
        assert_eq!(output(&workloads, workload).await, said);
    }
}

#[tokio::test]
async fn cuda_is_told_the_gpus_of_a_workload_and_of_a_job_and_none_if_they_have_none() {
    let dir = tempfile::tempdir().unwrap();
    let builder = Instance::in_memory().offer_devices("gpu", ["GPU-of-this-test"]);
    let instance = builder.supervisor(with_processes(dir.path())).start().await.unwrap();
    let workloads = instance.workloads().await.unwrap();
    let job = Job::new("/bin/sh").args([
        "-c",
        "echo ${CUDA_VISIBLE_DEVICES-unset}/$0",
        "$(QUORATE_DEVICES_GPU)",
    ]);
    let both = "GPU-of-this-test/GPU-of-this-test\n";
    assert_eq!(
        output(&workloads, Workload::batch("with", job.clone()).needs("gpu", 1)).await,
        both
    );
    assert_eq!(output(&workloads, Workload::batch("without", job.clone())).await, "/\n");

    let pool =
        instance.job_pool("training", Policy::new().needs(|_: &_| [("gpu", 1)])).await.unwrap();
    let processes =
        ProcessExecutor::new(ProcessOptions::new(dir.path().join("jobs")), Seams::system())
            .unwrap();
    let _serving = pool.serve(processes);
    assert_eq!(soon(job.output(&pool)).await.unwrap().stdout, both.as_bytes());
}

#[tokio::test]
async fn an_instance_offers_what_it_detects() {
    let dir = tempfile::tempdir().unwrap();
    let functions = FnExecutor::new("function", |_| std::future::pending());
    let supervisor = SupervisorOptions::new(dir.path()).executor(functions);
    let instance =
        Instance::in_memory().offer_detected().supervisor(supervisor).start().await.unwrap();
    let workloads = instance.workloads().await.unwrap();
    for resource in ["cpu", "memory"] {
        workloads
            .apply(&Workload::service(resource, Job::new("app")).needs(resource, 1 << 60))
            .await
            .unwrap();
        let lacks = format!("too little {resource}");
        soon(
            workloads
                .wait_for(resource, |it| it.message.as_ref().is_some_and(|it| it.contains(&lacks))),
        )
        .await
        .unwrap();
    }
}

#[tokio::test]
async fn replicas_avoid_a_machine_whose_disk_is_full_until_it_has_room() {
    const INNER: &str = "FULL_DISK_DIR";
    let Some(dir) = std::env::var_os(INNER) else {
        let may_mount =
            Command::new("unshare").args(["--mount", "true"]).status().is_ok_and(|it| it.success());
        let Some(()) = require(Need::Privilege("CAP_SYS_ADMIN"), may_mount) else { return };
        let dir = tempfile::tempdir().unwrap();
        let script = r#"mkdir "$FULL_DISK_DIR/c" && mount -t tmpfs -o size=1m full "$FULL_DISK_DIR/c" && exec "$0" whose_disk_is_full"#;
        let mut again = Command::new("unshare");
        again
            .args(["--mount", "sh", "-c", script])
            .arg(std::env::current_exe().unwrap())
            .env(INNER, dir.path());
        let output = again.output().unwrap();
        return assert!(String::from_utf8_lossy(&output.stdout).contains("1 passed"), "{output:?}");
    };
    let dir = Path::new(&dir);
    let first = Instance::in_memory().workloads(Policy::new()).start().await.unwrap();
    let mut machines = Vec::new();
    for name in ["a", "b", "c"] {
        let functions = FnExecutor::new("function", |_| std::future::pending());
        let supervisor =
            SupervisorOptions::new(dir.join(name).join("supervisor")).executor(functions);
        let builder = Instance::in_memory().name(name).label("name", name).beside(&first);
        machines.push(builder.supervisor(supervisor).start().await.unwrap());
    }
    let workloads = first.workloads().await.unwrap();
    let is_ready =
        |name| soon(workloads.wait_for(name, |status| status.state == WorkloadState::Ready));
    let on_c = |name| Workload::service(name, Job::new("app").require_label("name", "c"));
    workloads.apply(&on_c("before")).await.unwrap();
    is_ready("before").await.unwrap();

    std::fs::write(dir.join("c/logs"), vec![1; 2 << 20]).unwrap_err();
    workloads.apply(&on_c("waiting")).await.unwrap();
    workloads.apply(&Workload::service("web", Job::new("app")).replicas(6)).await.unwrap();
    assert!(
        is_ready("web")
            .await
            .unwrap()
            .allocations
            .iter()
            .all(|it| it.instance != "c" || it.program.state.has_ended())
    );
    eventually("the status names the disk", async || {
        let problems = format!("{:?}", first.monitor().status().await.problems);
        problems.contains("On c, the disk of the supervisor's directory")
            && problems.contains("No space left")
    })
    .await;

    std::fs::remove_file(dir.join("c/logs")).unwrap();
    is_ready("waiting").await.unwrap();

    // Of d, only the executor's directory is on that disk.
    for (name, disk) in [("d", "c"), ("e", "e")] {
        let options = ProcessOptions::new(dir.join(disk).join("run"));
        let processes = ProcessExecutor::new(options, Seams::system()).unwrap();
        let supervisor =
            SupervisorOptions::new(dir.join(name).join("supervisor")).executor(processes);
        machines.push(
            Instance::in_memory()
                .name(name)
                .beside(&first)
                .supervisor(supervisor)
                .start()
                .await
                .unwrap(),
        );
    }
    let sleep =
        |name| Workload::service(name, Job::new("/bin/sleep").arg("600").runtime_class("process"));
    std::fs::write(dir.join("c/logs"), vec![1; 2 << 20]).unwrap_err();
    workloads.apply(&sleep("processes").replicas(4)).await.unwrap();
    let allocations = is_ready("processes").await.unwrap().allocations;
    assert!(
        allocations.iter().all(|it| it.instance == "e" || it.program.state.has_ended()),
        "{allocations:?}"
    );
}
