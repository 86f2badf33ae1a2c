//! A cluster whose shutdown hangs ends at the second signal.

use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

/// How often a condition is checked, every 20 ms.
const MAX_POLLS: usize = 3000;
const MAP: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: stuck}}";

#[test]
fn the_second_signal_ends_a_shutdown_that_hangs() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("map.yaml");
    fs::write(&file, MAP).expect("a manifest");
    let mut host = Command::new(env!("CARGO_BIN_EXE_host"))
        .arg(dir.path().join("data"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("host starts");
    let mut input = host.stdin.take().expect("stdin is piped");
    let mut output = BufReader::new(host.stdout.take().expect("stdout is piped")).lines();
    let mut line = || output.next().expect("host answers").expect("text");
    assert_eq!(line(), "ready");
    writeln!(input, "apply {}\nwait", file.display()).expect("host listens");
    let mut said = [line(), line()];
    said.sort();
    assert_eq!(said, ["applied 1", "stuck"]);

    // Before it listens for signals the first would end it, which the exit code tells apart.
    let status = format!("/proc/{}/status", host.id());
    let listens = (0..MAX_POLLS).any(|_| {
        pause();
        catches(&fs::read_to_string(&status).expect("host runs"), Signal::TERM)
    });
    assert!(listens, "host waits for a signal");
    for signal in [Signal::TERM, Signal::INT] {
        kill_process(Pid::from_child(&host), signal).expect("host runs");
    }
    let code = host.wait().expect("host ends").code();
    assert!(matches!(code, Some(130 | 143)), "{code:?}");
}

#[allow(clippy::disallowed_methods, reason = "a pause between two polls of a condition")]
fn pause() {
    std::thread::sleep(std::time::Duration::from_millis(20));
}

/// Whether a process handles a signal, according to its file `/proc/PID/status`.
fn catches(status: &str, signal: Signal) -> bool {
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    let caught = caught.and_then(|caught| u64::from_str_radix(caught.trim(), 16).ok());
    caught.is_some_and(|caught| caught & (1 << (signal.as_raw() - 1)) != 0)
}
