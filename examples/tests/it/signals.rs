//! A cluster whose shutdown hangs ends at the second signal.

use quorate_test_support::process::{Process, Signal};
use std::fs;
use std::io::Write;
use std::process::{Command, Stdio};

const MAP: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: stuck}}";

#[test]
fn the_second_signal_ends_a_shutdown_that_hangs() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("map.yaml");
    fs::write(&file, MAP).expect("a manifest");
    let mut command = Command::new(env!("CARGO_BIN_EXE_host"));
    command.arg(dir.path().join("data")).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut host = Process::spawn(&mut command);
    let (mut input, mut output) = (host.0.stdin.take().expect("stdin is piped"), host.lines());
    let mut line = || output.next().expect("host answers");
    assert_eq!(line(), "ready");
    writeln!(input, "apply {}\nwait", file.display()).expect("host listens");
    let mut said = [line(), line()];
    said.sort();
    assert_eq!(said, ["applied 1", "stuck"]);

    // Before it listens for signals the first would end it, which the exit code tells apart.
    host.signal_when_handled(Signal::TERM);
    let code = host.stop(Signal::INT).code();
    assert!(matches!(code, Some(130 | 143)), "{code:?}");
}
