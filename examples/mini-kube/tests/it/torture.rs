//! A server is killed, or loses power, at its syncs. `make torture` tries every sync.

use super::harness::{TestDir, ok, program, succeeded};
use quorate_seams::unused_loopback;
use quorate_test_support::faults::{Crash, crash_at_syncs};
use quorate_test_support::netns::own_network;
use quorate_test_support::process::Process;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;

/// The arguments of a server that others join with a token, and its address.
fn server(name: &str, data: &Path) -> (String, SocketAddr) {
    // It also takes the ports after its own.
    let host = unused_loopback(3).unwrap()[0];
    let options = format!("--disable-oci --disable-agent --advertise {host} --listen {host}");
    (format!("server --name {name} --data-dir {} {options}", data.display()), host)
}

/// Crashes a server during or after its start, and checks that it works at the next one.
fn crash_and_restart(dir: &TestDir, crash: &mut Crash, line: &str) {
    let mut process = Process::spawn(crash.arm(program(line)).stdout(Stdio::piped()));
    let mut lines = process.lines();
    let config = lines.find_map(|it| it.strip_prefix("export KUBECONFIG=").map(str::to_owned));
    let is_written = config.is_some_and(|it| dir.run(&it, "create cm early", "").status.success());
    process.kill();
    crash.reboot();
    let kube = dir.spawn(&mut program(line));
    kube.ok("create cm late", "");
    if is_written {
        kube.ok("get cm early", "");
    }
}

#[test]
fn a_first_start_survives_a_crash() {
    let Some(dir) = TestDir::new() else { return };
    own_network();
    crash_at_syncs(45, |crash| {
        let (line, _) = server("a", &crash.disk().join("a"));
        crash_and_restart(&dir, crash, &line);
    });
}

#[test]
fn a_join_survives_a_crash() {
    let Some(dir) = TestDir::new() else { return };
    own_network();
    crash_at_syncs(30, |crash| {
        let data = crash.elsewhere("a");
        let (first, host) = server("a", &data);
        let _first = dir.spawn(&mut program(&first));
        let (line, _) = server("b", &crash.disk().join("b"));
        let join = format!("--join https://{host} --token-file {}/server-token", data.display());
        crash_and_restart(&dir, crash, &format!("{line} {join}"));
    });
}

#[test]
fn a_restore_in_place_leaves_the_old_store_or_the_new_one() {
    let Some(dir) = TestDir::new() else { return };
    own_network();
    crash_at_syncs(60, |crash| {
        let data = crash.disk().join("a");
        let backup = crash.elsewhere("backup").display().to_string();
        let (line, _) = server("a", &data);
        let kube = dir.spawn(&mut program(&line));
        kube.ok("create cm early", "");
        ok(&format!("store backup {backup} --data-dir {}", data.display()));
        kube.ok("create cm late", "");
        drop(kube);
        let restore = program(&format!("restore --in-place {backup} {line}"));
        let output = crash.arm(restore).output().unwrap();
        crash.reboot();
        let found = dir.spawn(&mut program(&line)).ok("get cm -o name", "");
        assert!(found.contains("early"), "{found}");
        if !crash.has_happened() {
            succeeded("restore", &output);
            assert!(!found.contains("late"), "{found}");
        }
    });
}
