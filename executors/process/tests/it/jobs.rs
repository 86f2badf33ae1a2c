//! Jobs whose supervisors die, and sessions that outlast their pod. The conformance suite has the rest.

use crate::support::{Node, kill, pod, processes, shims_and_reapers_below, shims_below, token};
use futures::StreamExt;
use futures::future::try_join_all;
use quorate_executor::procfs::Process;
use quorate_executor::{ExecEvent, Executor, Job, JobErrorKind};
use quorate_test_support::eventually;
use quorate_test_support::process::Process as Spawned;
use rustix::process::{Pid, Signal, kill_process};
use std::process::Command;
use std::time::Duration;

fn shell(script: &str) -> Job {
    Job::new("/bin/sh").args(["-c", script])
}

#[tokio::test]
async fn concurrent_jobs_have_directories_of_their_own_and_leave_nothing() {
    let mut node = Node::new();
    let job = shell("mkdir made && pwd").unconfined();
    for output in try_join_all((0..30).map(|_| job.output(&node.executor))).await.unwrap() {
        assert!(output.status.success(), "{output:?}");
        assert!(!std::fs::exists(str::from_utf8(&output.stdout).unwrap().trim()).unwrap());
    }
    node.restart_agent();
    eventually("the shim ends", async || shims_and_reapers_below(&node.runtime()).is_empty()).await;
}

#[tokio::test]
async fn a_dead_shim_ends_no_job_and_is_replaced() {
    let node = Node::new();
    let mut running = Job::new("/bin/cat").piped_stdin().spawn(&node.executor).await.unwrap();
    let shim = shims_below(&node.runtime())[0];
    let ticks = Process::read(shim).unwrap().ticks;
    kill(shim);
    eventually("it dies", async || !Process::lives(shim, ticks)).await;
    assert!(shell("true").output(&node.executor).await.unwrap().status.success());
    assert!(running.wait().await.unwrap().success());
}

#[tokio::test]
async fn a_job_whose_reaper_dies_is_lost_with_all_its_descendants() {
    let node = Node::new();
    let token = token();
    let job = shell("(sleep 600; :) & kill -9 $PPID; wait").arg(&token).unconfined();
    assert_eq!(job.output(&node.executor).await.unwrap_err().kind(), JobErrorKind::Lost);
    eventually("they end", async || processes(&token).is_empty()).await;
}

#[tokio::test]
async fn a_job_ends_when_its_caller_crashes() {
    if let Ok(token) = std::env::var("JOB_TOKEN") {
        let node = Node::new();
        let _running = shell("sleep 600; :").arg(token).spawn(&node.executor).await.unwrap();
        std::process::exit(42);
    }
    let dir = tempfile::tempdir().unwrap();
    let token = token();
    let mut caller = Command::new(std::env::current_exe().unwrap());
    caller
        .arg("a_job_ends_when_its_caller_crashes")
        .env("JOB_TOKEN", &token)
        .env("TMPDIR", dir.path());
    assert_eq!(caller.output().unwrap().status.code(), Some(42));
    eventually("it ends", async || {
        processes(&token).is_empty() && shims_below(dir.path()).is_empty()
    })
    .await;
}

#[tokio::test]
async fn a_job_ends_at_its_timeout_while_its_caller_is_paused() {
    if let Ok(token) = std::env::var("JOB_TOKEN") {
        let node = Node::new();
        let script = format!("touch $1/began; kill -STOP {}; sleep 600; :", std::process::id());
        let job = shell(&script).arg(token).arg(std::env::var("TMPDIR").unwrap()).unconfined();
        let output = job.timeout(Duration::from_secs(2)).output(&node.executor).await.unwrap();
        assert!(output.status.timed_out(), "{output:?}");
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let token = token();
    let mut caller = Command::new(std::env::current_exe().unwrap());
    caller.arg("while_its_caller_is_paused").env("JOB_TOKEN", &token).env("TMPDIR", dir.path());
    let mut caller = Spawned::spawn(&mut caller);
    eventually("it begins", async || dir.path().join("began").exists()).await;
    eventually("it ends", async || processes(&token).is_empty()).await;
    kill_process(Pid::from_child(&caller.0), Signal::CONT).unwrap();
    assert!(caller.0.wait().unwrap().success());
}

#[tokio::test]
async fn a_job_without_a_network_has_a_loopback_interface_that_is_up() {
    let node = Node::new();
    let job = shell("tail -n +3 /proc/net/dev | cut -d: -f1; grep -c 127.0.0.1 /proc/net/fib_trie");
    match job.no_network().output(&node.executor).await {
        Ok(output) => {
            let text = String::from_utf8_lossy(&output.stdout);
            assert!(output.status.success() && text.trim().starts_with("lo\n"), "{output:?}");
        }
        Err(error) => {
            assert!(!node.executor.capabilities().no_network, "{error}");
            assert_eq!(error.kind(), JobErrorKind::Refused);
        }
    }
}

#[tokio::test]
async fn a_session_from_before_the_start_gets_all_output_even_after_its_pod_is_gone() {
    let node = Node::new();
    // Encoded for the session, this is more than a socket holds.
    let spec = node.shell(&pod(), "main", "head -c 65000 /dev/zero");
    node.executor.create_task(&spec).await.unwrap();
    let mut session = node.executor.attach(&spec.id, false).await.unwrap();
    node.run_out(&spec).await;
    node.executor.remove_pod(&spec.id.pod).await.unwrap();
    let mut length = 0;
    while let Some(event) = session.events.next().await {
        let ExecEvent::Stdout(bytes) = event.unwrap() else {
            panic!("it has only standard output")
        };
        length += bytes.len();
    }
    assert_eq!(length, 65_000);
}
