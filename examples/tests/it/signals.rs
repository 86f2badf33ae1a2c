//! A cluster whose shutdown hangs ends at the second signal.

use super::support::Host;
use quorate_test_support::process::Signal;
use std::fs;

const MAP: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: stuck}}";

#[test]
fn the_second_signal_ends_a_shutdown_that_hangs() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("map.yaml");
    fs::write(&file, MAP).expect("a manifest");
    let mut host = Host::start(&dir.path().join("data"));
    host.send(&format!("apply {}\nwait", file.display()));
    let mut said = [host.line(), host.line()];
    said.sort();
    assert_eq!(said, ["applied 1", "stuck"]);

    // Before it listens for signals the first would end it, which the exit code tells apart.
    host.process.signal_when_handled(Signal::TERM);
    let code = host.process.stop(Signal::INT).code();
    assert!(matches!(code, Some(130 | 143)), "{code:?}");
}
