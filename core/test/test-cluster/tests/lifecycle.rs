//! Clusters of the real `mini-kube`: they are separate, and end with their test.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use quorate_test_cluster::{Error, TestCluster};
use quorate_test_support::process::{Process, Signal, kill_all, processes};
use quorate_test_support::{built, installed, until};
use rustix::process::{Pid, kill_process_group};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, io};
use tempfile::TempDir;

/// A directory with a link to `mini-kube`, by which its processes can be told from those of other tests.
fn linked_program() -> Option<TempDir> {
    let dir = TempDir::new().unwrap();
    symlink(built("mini-kube")?, dir.path().join("mini-kube")).unwrap();
    Some(dir)
}

#[test]
fn clusters_are_separate_and_end_when_dropped() {
    let Some(kubectl) = installed("kubectl") else { return };
    let Some(dir) = linked_program() else { return };
    let nodes = |cluster: &TestCluster| {
        let mut get = Command::new(&kubectl);
        get.env("KUBECONFIG", cluster.kubeconfig()).env("HOME", dir.path());
        let output = get.args(["get", "nodes", "-o", "name"]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().lines().count()
    };
    let builder = TestCluster::builder().program(dir.path().join("mini-kube"));
    let whole = builder.clone().simulated_nodes(2).start().unwrap();
    let bare = builder.bare().start().unwrap();
    until("both nodes exist", || nodes(&whole) == 2);

    let files = whole.kubeconfig().parent().unwrap().to_owned();
    drop(whole);
    assert!(!files.exists());
    assert_eq!(processes(dir.path()).len(), 1);
    assert_eq!(nodes(&bare), 0);
}

/// Runs itself again, as the test that is killed.
#[test]
fn a_killed_test_leaves_nothing() {
    if env::var_os("TO_BE_KILLED").is_some() {
        let _cluster = TestCluster::start().unwrap();
        println!("ready");
        io::read_to_string(io::stdin()).unwrap();
        return;
    }
    let Some(dir) = linked_program() else { return };
    let temporary = TempDir::new().unwrap();
    let files = || temporary.path().read_dir().unwrap().count();
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--nocapture", "a_killed_test_leaves_nothing"]).env("TO_BE_KILLED", "1");
    command.env("MINI_KUBE", dir.path().join("mini-kube")).env("TMPDIR", temporary.path());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
    let mut test = Process::spawn(&mut command);
    assert!(test.lines().any(|line| line.ends_with("ready")));
    assert_eq!(processes(dir.path()).len(), 1);
    assert_eq!(files(), 1);

    kill_process_group(Pid::from_child(&test.0), Signal::KILL).unwrap();
    until("mini-kube ends", || processes(dir.path()).is_empty());
    assert_eq!(files(), 0);
}

#[test]
fn a_killed_cluster_leaves_no_files() {
    let Some(dir) = linked_program() else { return };
    let cluster = TestCluster::builder().program(dir.path().join("mini-kube")).start().unwrap();
    let files = cluster.kubeconfig().parent().unwrap().to_owned();
    kill_all(dir.path());
    until("mini-kube ends", || processes(dir.path()).is_empty());
    drop(cluster);
    assert!(!files.exists());
}

#[test]
fn a_failed_start_says_why() {
    let missing = TestCluster::builder().program("/missing").start().unwrap_err();
    assert!(missing.to_string().starts_with("cannot run /missing: install"), "{missing}");
    let failed = TestCluster::builder().program("false").start().unwrap_err();
    assert!(matches!(failed, Error::Exited(status) if status.code() == Some(1)), "{failed}");

    let Some(dir) = linked_program() else { return };
    let builder = TestCluster::builder().program(dir.path().join("mini-kube"));
    let late = builder.timeout(Duration::ZERO).start().unwrap_err();
    assert!(matches!(late, Error::Timeout(_)), "{late}");
    assert!(processes(dir.path()).is_empty());
}
