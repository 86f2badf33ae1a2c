//! Python's `kubernetes` client creates, lists, watches and patches objects, and runs commands.

use super::harness::{MiniKube, finish, image, succeeded};
use quorate_test_support::{Need, installed, require};
use std::path::Path;
use std::process::Command;

#[test]
fn the_python_client_works() {
    let python = std::env::var("PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let known = Command::new(&python).args(["-c", "import kubernetes"]).output();
    let known = known.is_ok_and(|output| output.status.success());
    let Some(()) = require(Need::Peer("PYTHON with the package kubernetes"), known) else { return };
    let Some(kubectl) = installed("kubectl") else { return };
    let dir = tempfile::tempdir().unwrap();
    image(dir.path(), "sh", Path::new("/bin/sh"));
    let kube = MiniKube::start(dir.path(), &kubectl, &["--tls"]);
    let jobs = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/python_jobs.py");
    let output = finish(kube.command(Path::new(&python)).arg(jobs), b"");
    let said = succeeded("python", &output);
    assert!(said.contains("the Python client has done its jobs"), "{said}");
}
