//! quorate-etcd: notifications to systemd, and the permissions of its files.

use quorate_test_support::etcd::{Etcd, free_url};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

pub(crate) fn start(root: &Path, peer: &str, flags: &[&str]) -> Etcd {
    // With a umask that removes no permissions.
    let mut command = Command::new("sh");
    command.args(["-c", "umask 000; exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_quorate-etcd")]);
    command.args(flags).env("NOTIFY_SOCKET", root.join("notify"));
    Etcd::spawn(command, &root.join("data"), peer)
}

fn heard(socket: &UnixDatagram) -> String {
    let mut said = [0; 100];
    let length = socket.recv(&mut said).unwrap();
    String::from_utf8(said[..length].to_vec()).unwrap()
}

fn listen(root: &Path) -> UnixDatagram {
    let socket = UnixDatagram::bind(root.join("notify")).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    socket
}

pub(crate) fn everything_in(dir: &Path) -> Vec<PathBuf> {
    let mut found = vec![dir.to_owned()];
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() { found.extend(everything_in(&path)) } else { found.push(path) }
    }
    found
}

#[test]
fn systemd_is_notified_and_the_data_is_private() {
    let root = tempfile::tempdir().unwrap();
    let socket = listen(root.path());
    let mut server = start(root.path(), &free_url(), &[]);
    assert_eq!(heard(&socket), "READY=1");
    assert!(server.terminate().success());
    assert_eq!(heard(&socket), "STOPPING=1");
    for path in everything_in(&root.path().join("data")) {
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "{}: {mode:o}", path.display());
    }
}

#[test]
fn readiness_is_notified_before_the_other_members_start() {
    let root = tempfile::tempdir().unwrap();
    let socket = listen(root.path());
    let (own, nobody) = (free_url(), free_url());
    let cluster = format!("default={own},other={nobody}");
    let flags = ["--initial-cluster", &cluster, "--wait-cluster-ready-timeout", "100ms"];
    let _server = start(root.path(), &own, &flags);
    assert_eq!(heard(&socket), "READY=1");
}

#[test]
fn exit_codes_are_those_of_etcd() {
    let cases: [(&[&str], i32); 5] = [
        (&["--version"], 0),
        (&["--help"], 0),
        (&["--no-such-flag"], 2),
        (&["--max-txn-ops", "many"], 2),
        // The syntax is valid, but the server would be unreachable.
        (&["--listen-client-urls", "http://127.0.0.1:1"], 1),
    ];
    for (arguments, code) in cases {
        let ended = Command::new(env!("CARGO_BIN_EXE_quorate-etcd")).args(arguments).output();
        assert_eq!(ended.unwrap().status.code(), Some(code), "{arguments:?}");
    }
}

#[test]
fn only_etcds_own_arguments_and_variables_have_to_be_utf8() {
    let latin1 = OsStr::from_bytes(b"Andr\xe9");
    let etcd = || Command::new(env!("CARGO_BIN_EXE_quorate-etcd"));
    assert!(etcd().arg("--version").env("OWNER", latin1).output().unwrap().status.success());
    let argument = etcd().args(["--version", "--name"]).arg(latin1).output().unwrap();
    let variable = etcd().arg("--version").env("ETCD_NAME", latin1).output().unwrap();
    for (ended, named) in [(argument, "Andr"), (variable, "ETCD_NAME")] {
        let told = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.code(), Some(2), "{told}");
        assert!(told.contains(named) && told.contains("is not valid UTF-8"), "{told}");
    }
}
