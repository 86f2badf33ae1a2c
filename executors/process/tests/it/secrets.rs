//! Arguments and variables may hold the values of Secrets, so they stay in memory.

use crate::isolation::{IDLE, inside};
use crate::support::{Node, kill, pod, run_with_own_mounts, shims_below, token, write_script};
use quorate_executor::{Executor, Observed, TaskMount, memory};
use quorate_test_support::eventually;
use rustix::mount::{MountFlags, mount};
use std::process::Command;

fn is_on_disk(node: &Node, value: &str) -> bool {
    Command::new("grep").args(["-rqF", value]).arg(node.dir.path()).status().unwrap().success()
}

#[tokio::test]
async fn no_file_holds_a_value_and_commands_still_get_it_after_a_restart_of_the_agent() {
    let (mut node, pod, value) = (Node::new(), pod(), token());
    let mut spec = node.marked(&pod, "main", IDLE, &value);
    spec.env.push(("KEY".into(), value.clone()));
    node.executor.create_task(&spec).await.unwrap();
    assert!(is_on_disk(&node, pod.as_str()) && !is_on_disk(&node, &value));
    node.executor.start(&spec.id).await.unwrap();
    let wrong = node.task(&pod, "wrong", &[&format!("/{value}"), "an-argument"]);
    let error = node.start_error(&wrong).await.to_string();
    assert!(!error.contains("an-argument"), "{error}");
    node.restart_agent();
    node.executor.adopt().await.unwrap();
    assert_eq!(inside(&node, &spec, "echo $KEY").await.trim(), value);
    assert!(!is_on_disk(&node, &value));
}

#[tokio::test]
async fn a_created_task_whose_shim_and_agent_have_died_starts_once_it_is_created_again() {
    let (mut node, pod) = (Node::new(), pod());
    let mut spec = node.shell(&pod, "main", "exit $CODE");
    spec.env.push(("CODE".into(), "7".into()));
    node.executor.create_task(&spec).await.unwrap();
    kill(node.shim(&pod));
    eventually("the shim is gone", async || shims_below(&node.runtime()).is_empty()).await;
    node.restart_agent();
    node.executor.start(&spec.id).await.unwrap_err();
    assert_eq!(node.executor.observe(&spec.id).await, Observed::Created);
    assert_eq!(node.run_out(&spec).await.code, Some(7));
}

/// Debian mounts `/run` with `noexec`. The test runs again in a mount namespace, in which it has
/// such a tmpfs.
#[tokio::test]
async fn a_script_in_a_secret_volume_runs_although_the_machines_tmpfs_forbids_it() {
    const VARIABLE: &str = "QUORATE_MEMORY_DIR";
    const INNER: &str = "QUORATE_TEST_NOEXEC";
    let Some(node) = crate::isolation::node() else { return };
    let Some(base) = std::env::var_os(INNER) else {
        let variables = [INNER, VARIABLE].map(|name| (name, node.dir.path()));
        return run_with_own_mounts("a_script_in_a_secret_volume_runs", &variables);
    };
    mount("quorate", &base, "tmpfs", MountFlags::NOEXEC, c"").unwrap();
    let volume = memory::roots().remove(0).join("files");
    std::fs::create_dir_all(&volume).unwrap();
    write_script(&volume.join("script"), "#!/bin/sh\necho ran\n");
    let mut spec = node.task(&pod(), "main", &["/keys/script"]);
    spec.mounts = vec![TaskMount::new(volume, "/keys").with_read_only(true)];
    assert_eq!(node.output(&spec).await, ["stdout F ran"]);
}
