//! Runs the program as a user does: alone in a folder, without this repository and without `quorate-shim`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use quorate_test_support::process::{Process, Signal};
use quorate_test_support::{installed, until};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const FILES: [&str; 2] = ["app.yaml", "images/server/latest"];

/// A folder with the program and its files.
fn folder() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    fs::copy(env!("CARGO_BIN_EXE_game"), dir.path().join("game")).unwrap();
    fs::create_dir_all(dir.path().join("images/server")).unwrap();
    for file in FILES {
        let from = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
        fs::copy(from, dir.path().join(file)).unwrap();
    }
    dir
}

fn start(dir: &Path) -> Process {
    let errors = fs::File::create(dir.join("errors")).unwrap();
    let mut command = Command::new(dir.join("game"));
    Process::spawn(command.current_dir(dir).stdin(Stdio::null()).stderr(errors))
}

/// The logs of the pods below a node's folder, with their paths.
fn logs(dir: &Path) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    for path in fs::read_dir(dir).into_iter().flatten().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(logs(&path));
        } else if path.extension().is_some_and(|ending| ending == "log") {
            found.extend(fs::read_to_string(&path).map(|text| (path, text)));
        }
    }
    found.retain(|(_, text)| text.contains("game on"));
    found
}

/// Runs kubectl with the administrator's kubeconfig. Returns whether its output contains a text.
fn answers(kubectl: &Path, dir: &Path, words: &str, text: &str) -> bool {
    let mut kubectl = Command::new(kubectl);
    kubectl.args(words.split(' ')).env("KUBECONFIG", dir.join("data/kubeconfig")).env("HOME", dir);
    String::from_utf8_lossy(&kubectl.output().unwrap().stdout).contains(text)
}

fn runs(process: &str) -> bool {
    fs::read_to_string(format!("/proc/{process}/cmdline")).is_ok_and(|line| line.contains("sleep"))
}

#[test]
fn the_program_serves_its_pod_stops_on_signals_and_readopts_it() {
    let dir = folder();
    let nodes = dir.path().join("data/nodes");
    let mut game = start(dir.path());
    let found = until("the pod runs", || Some(logs(&nodes)).filter(|logs| !logs.is_empty()));
    let [(path, text)] = &found[..] else { panic!("one pod: {found:?}") };
    assert!(!path.starts_with(nodes.join("node-1")), "{path:?}");
    let process = text.trim_end().rsplit_once(' ').unwrap().1;
    if let Some(kubectl) = installed("kubectl") {
        let answers = |words, text| answers(&kubectl, dir.path(), words, text);
        until("its log is read", || answers("logs chess", "game on"));
        until("a command runs in it", || {
            answers("exec chess -- /bin/echo checkmate", "checkmate\n")
        });
    }
    game.signal_when_handled(Signal::TERM);
    assert!(game.wait().success());
    assert!(runs(process));

    let mut game = start(dir.path());
    // It handles signals once the cluster has started and its manifest is applied.
    game.signal_when_handled(Signal::INT);
    assert!(game.wait().success());
    assert!(runs(process));
    assert_eq!(logs(&nodes), found, "nothing was started anew");

    dir.close().unwrap();
    until("the pod ends with its folder", || !runs(process));
}
