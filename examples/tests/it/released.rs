//! The programs in the READMEs of earlier releases run unchanged, with their pods. They are in `tests/released`, with
//! the manifest of 90ea89c9; the README of c816afe shows none.

use quorate::Cluster;
use quorate_test_support::netns::on_machine;
use quorate_test_support::process::{Process, Signal};
use quorate_test_support::{Need, installed, require, tcp, until};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Gives the program a `/var/lib` of its own, in the current folder.
const START: &str = "mount --bind lib /var/lib && exec ./program";

#[test]
fn the_program_of_c816afe_runs_its_pods() {
    on_machine(|| runs(env!("CARGO_BIN_EXE_readme-c816afe"), "lib/my-app"));
}

#[test]
fn the_program_of_90ea89c9_runs_its_pods() {
    on_machine(|| runs(env!("CARGO_BIN_EXE_readme-90ea89c9"), "data"));
}

/// Runs a program alone in a folder, until its pods answer.
fn runs(program: &str, data_dir: &str) {
    let python = "/usr/bin/python3";
    let Some(()) = require(Need::Peer(python), Path::new(python).exists()) else { return };
    let Some(unshare) = installed("unshare") else { return };
    let dir = tempfile::tempdir().unwrap();
    // Another process writes it, so that no child of this one inherits the open file.
    let copied = Command::new("cp").arg(program).arg(dir.path().join("program")).status();
    assert!(copied.unwrap().success());
    fs::write(dir.path().join("app.yaml"), include_str!("../released/app.yaml")).unwrap();
    fs::create_dir(dir.path().join("lib")).unwrap();
    let mut start = Command::new(unshare);
    start.args(["--mount", "sh", "-c", START]).current_dir(dir.path());
    // If the test fails, the pods end with their folder.
    let mut program = Process::spawn(&mut start);

    let addresses = until("three pods run", || {
        assert_eq!(program.status(), None, "the program has ended");
        let servers = command_lines().into_iter();
        let addresses = servers.filter_map(|line| Some(line.split_once("--bind\0")?.1.to_owned()));
        Some(addresses.collect::<Vec<_>>()).filter(|all| all.len() == 3)
    });
    for address in &addresses {
        let address = address.split('\0').next().unwrap();
        // The manifest serves the working directory, which must be empty and not the machine's root.
        let index = until("a pod answers", || get(address, "/"));
        assert!(index.starts_with("HTTP/1.0 200") && !index.contains("<li>"), "{index}");
        assert!(get(address, "/etc/passwd").unwrap().starts_with("HTTP/1.0 404"));
    }

    assert!(program.stop(Signal::INT).success());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let stopped = Cluster::builder().data_dir(dir.path().join(data_dir)).offline().stop_pods();
    assert_eq!(runtime.block_on(stopped).unwrap(), 3);
    until("no process is left", || command_lines().is_empty());
}

/// The command lines of the processes on this test's machine.
fn command_lines() -> Vec<String> {
    let own = fs::read_link("/proc/thread-self/ns/net").unwrap();
    let processes = fs::read_dir("/proc").unwrap().filter_map(|entry| {
        let pid: u32 = entry.ok()?.file_name().to_str()?.parse().ok()?;
        let is_here = fs::read_link(format!("/proc/{pid}/ns/net")).ok()? == own;
        fs::read_to_string(format!("/proc/{pid}/cmdline")).ok().filter(|_| is_here)
    });
    processes.collect()
}

fn get(address: &str, path: &str) -> Option<String> {
    tcp::exchange((address, 8080), &format!("GET {path} HTTP/1.0\r\n\r\n")).ok()
}
