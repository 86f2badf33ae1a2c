//! The working directory of a task that names none.

use crate::support::{Node, pod};
use quorate_executor::{TaskConfig, TaskMount};
use std::fs;

/// Lists the working directory by its path, as many programs do, and writes a file there.
const SCRIPT: &str = "ls -A \"$(pwd -P)\" && echo listed && echo text >made";

fn made(spec: &TaskConfig) -> String {
    fs::read_to_string(spec.pod_dir.join("work").join(&spec.id.name).join("made")).unwrap()
}

#[tokio::test]
async fn each_task_has_an_empty_directory_that_its_runs_share() {
    let (node, pod) = (Node::new(), pod());
    for name in ["first", "second"] {
        let spec = node.shell(&pod, name, SCRIPT);
        assert_eq!(node.output(&spec).await, ["stdout F listed"]);
        assert_eq!(made(&spec), "text\n");
    }
    let mut again = node.shell(&pod, "first", SCRIPT);
    again.id.attempt = 1;
    again.log_path.set_extension("again");
    assert_eq!(node.output(&again).await, ["stdout F made", "stdout F listed"]);
}

#[tokio::test]
async fn a_relative_command_starts_in_the_root() {
    let node = Node::new();
    let mut spec = node.task(&pod(), "main", &["bin/sh", "-c", "pwd"]);
    spec.image = "file:///bin/true".to_owned();
    assert_eq!(node.output(&spec).await, ["stdout F /"]);
}

#[tokio::test]
async fn it_is_reached_by_another_user_and_behind_a_mount() {
    let Some(node) = Node::privileged() else { return };
    let mut other = node.shell(&pod(), "main", SCRIPT);
    other.security.user = Some(4321);
    let (mut hidden, volume) = (node.shell(&pod(), "main", SCRIPT), tempfile::tempdir().unwrap());
    let (host_path, task_path) = (volume.path().to_owned(), node.dir.path().to_owned());
    hidden.mounts = vec![TaskMount::new(host_path, task_path)];
    for spec in [other, hidden] {
        assert_eq!(node.output(&spec).await, ["stdout F listed"]);
        assert_eq!(made(&spec), "text\n");
    }

    for user in [None, Some(4321)] {
        let mut closed = node.shell(&pod(), "main", "touch made 2>/dev/null || echo read-only");
        (closed.security.user, closed.security.read_only_root) = (user, true);
        assert_eq!(node.output(&closed).await, ["stdout F read-only"]);
    }
}
