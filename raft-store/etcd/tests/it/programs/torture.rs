//! The programs are killed, or lose power, at their syncs. `make torture` tries every sync.

use quorate_test_support::etcd::{Etcd, free_url};
use quorate_test_support::faults::{Crash, crash_at_syncs};
use quorate_test_support::until;
use serde_json::{Value, json};
use std::fs;
use std::process::Command;

/// `k` in base64, which is also the key in the snapshot.
const KEY: &str = "aw==";

/// The command of the member with this name, which logs to a file of that name.
fn etcd(crash: &Crash, name: &str, flags: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate-etcd"));
    command.args(["--name", name, "--heartbeat-interval", "30", "--election-timeout", "300"]);
    command.args(flags.split_whitespace()).arg("--log-outputs").arg(crash.elsewhere(name));
    command
}

/// Repeats a request until it succeeds; `None` if the server ends.
fn ask(server: &mut Etcd, path: &str, body: &Value) -> Option<Value> {
    until(path, || match server.post(&format!("/v3/{path}"), body) {
        Ok((200, answer)) if !answer.is_null() => Ok(Some(answer)),
        _ if server.ended().is_some() => Ok(None),
        other => Err(format!("{other:?}")),
    })
}

/// Returns whether the write is acknowledged.
fn put(server: &mut Etcd) -> bool {
    ask(server, "kv/put", &json!({ "key": KEY, "value": KEY })).is_some()
}

/// Whether member `a` has the key; fails with its log if it ends.
fn has_key(crash: &Crash, server: &mut Etcd) -> Result<bool, String> {
    let answer = ask(server, "kv/range", &json!({ "key": KEY }));
    let log = || fs::read_to_string(crash.elsewhere("a")).unwrap();
    Ok(answer.ok_or_else(log)?.get("kvs").is_some())
}

/// Crashes member `a` before or after its first write, and starts it again with the same flags.
fn crash_and_restart(crash: &mut Crash, peer: &str, flags: &str) -> Etcd {
    let dir = crash.disk().join("data");
    let mut server = Etcd::spawn(crash.arm(etcd(crash, "a", flags)), &dir, peer);
    let written = ask(&mut server, "kv/put", &json!({ "key": "bmV3" }));
    server.kill();
    crash.reboot();
    let mut server = Etcd::spawn(etcd(crash, "a", flags), &dir, peer);
    has_key(crash, &mut server).unwrap();
    let found = ask(&mut server, "kv/range", &json!({ "key": "bmV3" })).unwrap();
    assert!(written.is_none() || found.get("kvs").is_some(), "an acknowledged write is lost");
    server
}

fn restore(crash: &Crash, flags: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate-etcdutl"));
    let source = tempfile::tempdir_in(crash.elsewhere("")).unwrap().keep();
    command.args(["snapshot", "restore"]).arg(super::etcdutl::file(&source));
    command.args(["--name", "a", "--skip-hash-check"]).args(flags.split_whitespace());
    command.arg("--data-dir").arg(crash.disk().join("data"));
    command
}

fn succeed(mut command: Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_first_start_survives_a_crash() {
    crash_at_syncs(12, |crash| assert!(put(&mut crash_and_restart(crash, &free_url(), ""))));
}

#[test]
fn a_join_survives_a_crash() {
    crash_at_syncs(35, |crash| {
        let [own, other] = [(); 2].map(|()| free_url());
        // The cluster is restored, so the new member needs its lineage and a snapshot.
        let dir = crash.elsewhere("first");
        let mut restore = restore(crash, &format!("--initial-advertise-peer-urls {other}"));
        restore.arg("--data-dir").arg(&dir);
        succeed(restore);
        let mut first = Etcd::spawn(etcd(crash, "b", ""), &dir, &other);
        ask(&mut first, "cluster/member/add", &json!({ "peerURLs": [own] })).unwrap();
        let flags = format!("--initial-cluster a={own},b={other} --initial-cluster-state existing");
        let mut joined = crash_and_restart(crash, &own, &flags);
        assert_eq!(has_key(crash, &mut joined), Ok(true));
        assert!(put(&mut joined));
    });
}

#[test]
fn a_restored_and_forced_member_survives_a_crash() {
    crash_at_syncs(3, |crash| {
        let [own, other] = [(); 2].map(|()| free_url());
        succeed(restore(crash, &format!("--initial-cluster a={own},b={other}")));
        let mut forced = crash_and_restart(crash, &own, "--force-new-cluster");
        assert_eq!(has_key(crash, &mut forced), Ok(true));
    });
}

#[test]
fn an_interrupted_restore_serves_nothing_and_can_be_repeated() {
    crash_at_syncs(20, |crash| {
        let dir = crash.disk().join("data");
        let is_done = crash.arm(restore(crash, "")).output().unwrap().status.success();
        crash.reboot();
        let start = || has_key(crash, &mut Etcd::spawn(etcd(crash, "a", ""), &dir, &free_url()));
        if dir.read_dir().is_ok_and(|mut files| files.next().is_some()) {
            match start() {
                Ok(has_key) => return assert!(has_key),
                Err(log) => assert!(log.contains("has not finished"), "{log}"),
            }
        }
        assert!(!is_done, "a finished restore is lost");
        succeed(restore(crash, ""));
        assert_eq!(start(), Ok(true));
    });
}

#[test]
fn a_restore_with_a_separate_log_is_whole_or_does_not_start() {
    crash_at_syncs(20, |crash| {
        let dir = crash.disk().join("data");
        let flags = format!("--wal-dir {}/wal", crash.disk().display());
        let is_done = crash.arm(restore(crash, &flags)).output().unwrap().status.success();
        crash.reboot();
        if is_done || dir.join("identity").exists() {
            match has_key(crash, &mut Etcd::spawn(etcd(crash, "a", &flags), &dir, &free_url())) {
                Ok(has_key) => assert!(has_key),
                Err(log) => assert!(!is_done && log.contains("restore"), "{log}"),
            }
        }
    });
}
