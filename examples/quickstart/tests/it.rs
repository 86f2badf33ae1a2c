//! The demo leaves nothing behind when it is interrupted, and its workload drops no request when it is stopped.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "tests of real processes")]

use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

#[allow(dead_code, reason = "only processes matter here")]
#[path = "../leftovers.rs"]
mod leftovers;

fn start(command: &mut Command) -> (Child, impl Iterator<Item = String> + use<>) {
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    (child, lines)
}

/// Signals a demo whose pods run. Returns its last line.
fn pods_stop_after(signal: Signal) -> Option<String> {
    let dir = tempfile::tempdir().unwrap();
    let running = |dir: &Path| leftovers::processes_of(dir).unwrap().len();
    let mut command = Command::new(env!("CARGO_BIN_EXE_quickstart"));
    let (mut demo, mut lines) = start(command.env("TMPDIR", dir.path()).stderr(Stdio::piped()));
    lines.find(|line| line.contains("run the pods: 6 pods")).unwrap();
    assert!(running(dir.path()) > 6, "workloads and their shims");
    assert_eq!(running(&dir.path().join("another-run")), 0);
    kill_process(Pid::from_child(&demo), signal).unwrap();
    // The watchdog has this pipe, too.
    let mut errors = String::new();
    demo.stderr.take().unwrap().read_to_string(&mut errors).unwrap();
    assert!(!demo.wait().unwrap().success());
    // A shim answers before it exits.
    let begun = Instant::now();
    while running(dir.path()) > 0 {
        assert!(begun.elapsed() < Duration::from_secs(60), "processes are left: {errors}");
        std::thread::sleep(Duration::from_millis(20));
    }
    lines.last()
}

#[test]
fn an_interrupted_demo_stops_its_pods() {
    let last = pods_stop_after(Signal::INT).unwrap();
    assert!(last.starts_with("demo: FAILED: interrupted"), "{last}");
}

#[test]
fn the_pods_of_a_killed_demo_are_stopped() {
    pods_stop_after(Signal::KILL);
}

#[test]
fn the_workload_answers_a_request_that_outlasts_its_listener() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hello"));
    let (mut hello, mut lines) = start(command.args(["--listen", "127.0.0.1:0"]));
    let first = lines.next().unwrap();
    let mut client = TcpStream::connect(first.rsplit(' ').next().unwrap()).unwrap();
    kill_process(Pid::from_child(&hello), Signal::TERM).unwrap();
    lines.find(|line| line == "no longer listening").unwrap();
    client.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    let mut answer = String::new();
    client.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    assert!(hello.wait().unwrap().success());
}
