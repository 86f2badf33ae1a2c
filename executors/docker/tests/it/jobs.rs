//! Jobs and deadlines whose caller, engine or connection goes away. The conformance suite has the rest.

use crate::bench::{Bench, socket};
use quorate_conformance::testing::pod;
use quorate_docker::{DockerExecutor, DockerOptions, PullPolicy};
use quorate_executor::unstable::JobOwner;
use quorate_executor::{Error, Executor, Job, JobErrorKind, Observed, SharedExecutor};
use quorate_seams::{Seams, SystemClock, Task, TaskSet, spawn};
use quorate_test_support::{Need, eventually, require};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::watch;

async fn connect(options: DockerOptions) -> SharedExecutor {
    DockerExecutor::connect(options, Seams::system()).await.unwrap()
}

/// Passes connections on to the engine, and closes all of them at each signal.
fn proxy(path: &Path, engine: PathBuf, cut: watch::Sender<()>) -> Task<()> {
    let listener = UnixListener::bind(path).unwrap();
    spawn(async move {
        let connections = TaskSet::new();
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = UnixStream::connect(&engine).await.unwrap();
            let mut cut = cut.subscribe();
            connections.spawn(async move {
                tokio::select! {
                    _ = copy_bidirectional(&mut client, &mut server) => {}
                    _ = cut.changed() => {}
                }
            });
        }
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_whose_stream_is_cut_is_lost_and_a_proxy_holds_no_deadline() {
    let dir = tempfile::tempdir().unwrap();
    let Some(bench) = Bench::open(dir.path()).await else { return };
    let cut = watch::Sender::new(());
    let options = DockerOptions { socket: dir.path().join("proxy.sock"), ..bench.options.clone() };
    let _proxy = proxy(&options.socket, socket().into(), cut.clone());
    let executor = connect(options).await;
    let job = Job::new(&bench.image).timeout(Duration::from_secs(600));
    let whole =
        job.clone().args(["bytes", "flood=50000", "err=oh", "lines=100"]).output(&executor).await;

    // The cut ends the input, so the first job exits at once with more output. The second runs on.
    let mut outcomes = Vec::new();
    for last in ["echo", "hang"] {
        let mut child =
            job.clone().args(["out=first", last]).piped_stdin().spawn(&executor).await.unwrap();
        let mut stdout = BufReader::new(child.stdout.take().unwrap());
        stdout.read_line(&mut String::new()).await.unwrap();
        cut.send_replace(());
        stdout.read_to_end(&mut Vec::new()).await.unwrap();
        outcomes.push(child.wait().await.map_err(|error| error.kind()));
    }
    let task = bench.task(&pod(), "main", &["hang"]);
    executor.create_task(&task).await.unwrap();
    let started = executor.start_until(&task.id, Duration::MAX).await;
    bench.clean().await;
    assert!(whole.unwrap().status.success());
    assert_eq!(outcomes, [Err(JobErrorKind::Lost), Err(JobErrorKind::Lost)]);
    assert!(
        !executor.capabilities().deadlines && matches!(started, Err(Error::Unsupported { .. }))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_output_of_a_job_is_not_copied_to_a_log() {
    let dir = tempfile::tempdir().unwrap();
    let Some(bench) = Bench::open(dir.path()).await else { return };
    let job = Job::new(&bench.image).args(["lines=20000", "out=last", "hang"]);
    let mut child = job.spawn(&bench.executor).await.unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    while lines.next_line().await.unwrap().unwrap() != "last" {}
    let pod = bench.executor.adopt().await.unwrap().remove(0).task.pod;
    let files =
        std::fs::read_dir(std::env::temp_dir().join(format!("quorate-job-{pod}"))).unwrap().count();
    child.kill().await.unwrap();
    bench.clean().await;
    assert_eq!(files, 0);
}

/// Runs a test of this program again as the caller of jobs, which gets the bench from [`caller`].
fn run_caller(test: &str, bench: &Bench, dir: &Path) -> Option<i32> {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .arg(test)
        .env("TMPDIR", dir)
        .env("JOB_NODE", &bench.options.node)
        .env("JOB_IMAGE", &bench.image);
    command.output().unwrap().status.code()
}

/// An executor and a job that hangs, if this process is a caller.
async fn caller() -> Option<(SharedExecutor, Job)> {
    let options =
        DockerOptions::new(std::env::var("JOB_NODE").ok()?, std::env::temp_dir().join("notes"));
    let options = DockerOptions { socket: socket().into(), pull: PullPolicy::Never, ..options };
    Some((connect(options).await, Job::new(std::env::var("JOB_IMAGE").ok()?).arg("hang")))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_is_dropped_just_before_the_program_returns_is_removed() {
    if let Some((executor, job)) = caller().await {
        return drop(job.spawn(&executor).await.unwrap());
    }
    let dir = tempfile::tempdir().unwrap();
    let Some(bench) = Bench::open(dir.path()).await else { return };
    let code = run_caller("just_before_the_program_returns", &bench, dir.path());
    let left = bench.executor.adopt().await.unwrap();
    bench.clean().await;
    assert_eq!((code, left), (Some(0), vec![]));
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_crash_a_job_ends_at_its_timeout_and_an_owner_removes_only_its_own() {
    if let Some((executor, job)) = caller().await {
        let _own = JobOwner::new("own").launch(&executor, job.spec()).await.unwrap();
        let _foreign = JobOwner::new("foreign").launch(&executor, job.spec()).await.unwrap();
        let _plain = job.spawn(&executor).await.unwrap();
        let _limited = job.timeout(Duration::from_secs(5)).spawn(&executor).await.unwrap();
        std::process::exit(42);
    }
    let dir = tempfile::tempdir().unwrap();
    if require(Need::Privilege("root"), rustix::process::geteuid().is_root()).is_none() {
        return;
    }
    let Some(bench) = Bench::open(dir.path()).await else { return };
    let executor: SharedExecutor = bench.executor.clone();
    assert_eq!(run_caller("after_a_crash_a_job_ends", &bench, dir.path()), Some(42));
    let task = bench.task(&pod(), "job", &["hang"]);
    executor.create_task(&task).await.unwrap();
    executor
        .start_until(&task.id, (SystemClock::shared().boot_time() + Duration::from_secs(3600)).0)
        .await
        .unwrap();
    let signals = async || {
        let signal =
            |observed| if let Observed::Exited(record) = observed { record.signal } else { None };
        let mut all: Vec<_> =
            executor.adopt().await.unwrap().into_iter().map(|it| signal(it.observed)).collect();
        all.sort_unstable();
        all
    };
    eventually("one is killed", async || signals().await == [None, None, None, None, Some(9)])
        .await;
    JobOwner::new("own").remove_abandoned(std::slice::from_ref(&executor)).await.unwrap();
    let left = signals().await;
    JobOwner::new("foreign").remove_abandoned(std::slice::from_ref(&executor)).await.unwrap();
    let last = signals().await;
    bench.clean().await;
    assert_eq!(
        (&left[..], &last[..]),
        (&[None, None, None, Some(9)][..], &[None, None, Some(9)][..])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watchdog_leaves_the_unit_of_its_program() {
    let unit_of = |node: &str| {
        let roots =
            ["/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"].map(Path::new);
        let root = roots.into_iter().find(|root| root.join("cgroup.procs").exists())?;
        Some(root.join(format!("{node}.service")))
    };
    if let Some((executor, job)) = caller().await {
        let unit = unit_of(&std::env::var("JOB_NODE").unwrap()).unwrap();
        std::fs::write(unit.join("cgroup.procs"), "0").unwrap();
        let _child = job.timeout(Duration::from_secs(3600)).spawn(&executor).await.unwrap();
        std::process::exit(42);
    }
    let dir = tempfile::tempdir().unwrap();
    let Some(bench) = Bench::open(dir.path()).await else { return };
    let unit = unit_of(&bench.options.node).filter(|unit| std::fs::create_dir(unit).is_ok());
    let Some(unit) = require(Need::Privilege("to create control groups"), unit) else {
        return bench.clean().await;
    };
    let code = run_caller("leaves_the_unit", &bench, dir.path());
    let has_deadline = bench.options.dir.join("deadlines").exists();
    let left = std::fs::read_to_string(unit.join("cgroup.procs")).unwrap();
    bench.clean().await;
    eventually("the unit is removed", async || std::fs::remove_dir(&unit).is_ok()).await;
    assert_eq!((code, has_deadline, left.as_str()), (Some(42), true, ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_does_not_outlive_the_record_of_its_deadline() {
    let dir = tempfile::tempdir().unwrap();
    if require(Need::Privilege("root"), rustix::process::geteuid().is_root()).is_none() {
        return;
    }
    let Some(bench) = Bench::open(dir.path()).await else { return };
    let task = bench.task(&pod(), "main", &["hang"]);
    bench.executor.create_task(&task).await.unwrap();
    bench.executor.start_until(&task.id, Duration::MAX).await.unwrap();
    std::fs::remove_dir_all(bench.options.dir.join("deadlines")).unwrap();
    let has_exited = async || matches!(bench.executor.observe(&task.id).await, Observed::Exited(_));
    eventually("it is killed", has_exited).await;
    bench.clean().await;
}

/// An engine without images. It notes the paths that it understands, and takes only the version of the API in `version`.
fn engine_without_images(
    path: &Path,
    version: watch::Receiver<&'static str>,
    paths: Arc<watch::Sender<String>>,
) -> Task<()> {
    let listener = UnixListener::bind(path).unwrap();
    spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut lines = BufReader::new(stream).lines();
            let Ok(Some(first)) = lines.next_line().await else { continue };
            while lines
                .next_line()
                .await
                .is_ok_and(|line| line.is_some_and(|line| !line.is_empty()))
            {}
            let version = *version.borrow();
            let (status, body) = if first.contains("/version") {
                (200, format!(r#"{{"Version": "29.0.0", "ApiVersion": "{version}"}}"#))
            } else if !first.contains(&format!("/v{version}/")) {
                (
                    400,
                    format!(
                        r#"{{"message": "too old. Minimum supported API version is {version}"}}"#
                    ),
                )
            } else if first.contains("/info") {
                (200, "{}".to_owned())
            } else {
                paths.send_modify(|paths| paths.push_str(&first));
                (404, r#"{"message": "no such image"}"#.to_owned())
            };
            // The client may have left.
            let _ = lines
                .get_mut()
                .write_all(format!("HTTP/1.0 {status} X\r\n\r\n{body}").as_bytes())
                .await;
        }
    })
}

#[tokio::test]
async fn jobs_follow_the_pull_policy_and_an_upgrade_of_the_engine() {
    for (pull, is_pulled) in [(PullPolicy::Never, false), (PullPolicy::IfMissing, true)] {
        let dir = tempfile::tempdir().unwrap();
        let options = DockerOptions::new("node", dir.path().join("notes"));
        let options = DockerOptions { socket: dir.path().join("engine.sock"), pull, ..options };
        let (version, current) = watch::channel("1.43");
        let paths = Arc::new(watch::Sender::new(String::new()));
        let _engine = engine_without_images(&options.socket, current, Arc::clone(&paths));
        let executor = connect(options).await;
        version.send_replace("1.44");
        let error = Job::new("localhost/app:1").output(&executor).await.unwrap_err();
        let paths = paths.borrow().clone();
        assert!(
            error.kind() == JobErrorKind::Image && paths.contains("/v1.44/images/"),
            "{error}: {paths}"
        );
        assert_eq!(paths.contains("/images/create"), is_pulled, "{paths}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_gets_the_device_of_a_cdi_spec() {
    let dir = tempfile::tempdir().unwrap();
    let Some(()) = require(Need::Privilege("root"), rustix::process::geteuid().is_root()) else {
        return;
    };
    let Some(bench) = Bench::open(dir.path()).await else { return };
    let executor = connect(bench.options.clone()).await;
    quorate_conformance::cdi::assert_job_gets_its_device(&executor, Job::new(&bench.image)).await;
    bench.clean().await;
}
