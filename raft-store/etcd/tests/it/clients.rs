//! Unmodified third-party clients perform their usual tasks.

use crate::coordination::Peer;
use crate::support::TestServer;
use quorate_test_support::etcd::Etcdctl;
use quorate_test_support::{Need, installed, require};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use tokio::process::Command;

/// Runs `etcdctl` to its end; returns its output.
async fn etcdctl(program: &Etcdctl, addr: SocketAddr, arguments: &[&str]) -> String {
    let output = Command::from(program.command(addr))
        .args(["--dial-timeout", "10s", "--command-timeout", "20s"])
        .args(arguments)
        .output()
        .await
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {text} {errors}");
    text
}

/// Commands that exist in etcdctl of every release.
async fn jobs(program: &Etcdctl) {
    let own = TestServer::start().await;
    let run = async |arguments: &[&str]| etcdctl(program, own.addr, arguments).await;
    assert_eq!(run(&["put", "a", "1"]).await, "OK\n");
    assert_eq!(run(&["get", "a"]).await, "a\n1\n");
    assert_eq!(run(&["put", "--prev-kv", "a", "2"]).await, "OK\na\n1\n");
    run(&["put", "ab", "3"]).await;
    let listed = run(&["get", "a", "--prefix", "--keys-only", "--sort-by=KEY", "--order=DESCEND"]);
    assert_eq!(listed.await, "ab\n\na\n\n");
    assert!(run(&["get", "a", "--prefix", "-w", "fields"]).await.contains("\"Count\" : 2"));
    assert_eq!(run(&["del", "ab"]).await, "1\n");
    let granted = run(&["lease", "grant", "600"]).await;
    let lease = granted.split_whitespace().nth(1).unwrap().to_owned();
    run(&["put", "leased", "v", "--lease", &lease]).await;
    let left = run(&["lease", "timetolive", &lease, "--keys"]).await;
    assert!(left.contains("granted with TTL(600s)") && left.contains("[leased]"), "{left}");
    assert!(run(&["lease", "keep-alive", "--once", &lease]).await.contains("TTL(600)"));
    assert!(run(&["lease", "list"]).await.contains(&lease));
    run(&["lease", "revoke", &lease]).await;
    assert_eq!(run(&["get", "leased"]).await, "");
    assert!(run(&["member", "list"]).await.contains("started"));
    run(&["endpoint", "health"]).await;
    assert!(run(&["endpoint", "status", "-w", "json"]).await.contains("\"version\":\"3."));
    assert!(run(&["endpoint", "hashkv"]).await.contains(&own.addr.to_string()));
    assert_eq!(run(&["alarm", "list"]).await, "");
    watch(program, &own).await;
    txn(program, &own).await;
    elect(program, &own).await;
    assert!(run(&["compaction", "3"]).await.contains("compacted revision 3"));
    assert!(run(&["defrag"]).await.contains("Finished defragmenting"));
    assert_eq!(run(&["lock", "job", "echo", "held"]).await, "held\n");
    own.stop().await;
}

async fn watch(program: &Etcdctl, own: &TestServer) {
    let arguments = ["watch", "w", "--prefix", "--prev-kv", "--rev", "1"];
    let mut watch = Peer::start(program, own.addr, &arguments);
    own.put("w1", "one").await;
    own.put("w1", "two").await;
    for expected in ["PUT", "w1", "one", "PUT", "w1", "one", "w1", "two"] {
        assert_eq!(watch.line().await, expected);
    }
}

async fn txn(program: &Etcdctl, own: &TestServer) {
    own.put("t", "x").await;
    let mut txn = Command::from(program.command(own.addr))
        .args(["txn"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = txn.stdin.take().unwrap();
    let text = b"value(\"t\") = \"x\"\n\nput t \"y\"\nget t\n\nput t \"z\"\n\n";
    tokio::io::AsyncWriteExt::write_all(&mut input, text).await.unwrap();
    drop(input);
    let output = txn.wait_with_output().await.unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), "SUCCESS\n\nOK\n\nt\ny\n");
}

async fn elect(program: &Etcdctl, own: &TestServer) {
    let (key, value) = Peer::start(program, own.addr, &["elect", "jobs", "me"]).printed().await;
    assert!(key.starts_with("jobs/"), "{key}");
    assert_eq!(value, "me");
}

#[tokio::test(flavor = "multi_thread")]
async fn etcdctl_works() {
    if let Some(program) = Etcdctl::find() {
        jobs(&program).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn etcdctl_3_5_works() {
    if let Some(program) = installed("etcdctl-3.5").map(Etcdctl) {
        jobs(&program).await;
    }
}

/// Runs a script with a Python that has the given package.
async fn python(package: &str, script: &str) {
    let python = std::env::var_os("PYTHON").unwrap_or_else(|| "python3".into());
    let run = |arguments: &[&str]| {
        let mut command = Command::new(&python);
        // The generated messages of these packages need the pure Python implementation of protobuf.
        command.env("PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION", "python").args(arguments);
        command
    };
    let imported = run(&["-c", &format!("import {package}")]).output().await;
    let need = format!("a Python with the package {package}, on the path or in PYTHON");
    let Some(()) = require(Need::Peer(&need), imported.is_ok_and(|it| it.status.success())) else {
        return;
    };
    let own = TestServer::start().await;
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients").join(script);
    let port = own.addr.port().to_string();
    let output = run(&[script.to_str().unwrap(), &port]).output().await.unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("has done its jobs"));
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_python_package_etcd3() {
    python("etcd3", "etcd3_jobs.py").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_python_package_etcd_sdk() {
    python("pyetcd", "etcd_sdk_jobs.py").await;
}
