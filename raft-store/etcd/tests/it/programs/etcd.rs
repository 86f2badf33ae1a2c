//! quorate-etcd: notifications to systemd, and the permissions of its files.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

/// A running server, which is killed when this value is dropped.
pub(crate) struct Server {
    process: Child,
    /// The URL for clients.
    pub(crate) client: String,
}

impl Server {
    pub(crate) fn start(root: &Path, peer: &str, flags: &[&str]) -> Self {
        let client = free_url();
        // With a umask that removes no permissions.
        let program = env!("CARGO_BIN_EXE_quorate-etcd");
        let process = Command::new("sh")
            .args(["-c", "umask 000; exec \"$0\" \"$@\"", program])
            .args(["--data-dir", root.join("data").to_str().unwrap()])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer])
            .args(flags)
            .env("NOTIFY_SOCKET", root.join("notify"))
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        Self { process, client }
    }

    fn terminate(&mut self) -> ExitStatus {
        let id = self.process.id().to_string();
        assert!(Command::new("kill").args(["-TERM", &id]).status().unwrap().success());
        self.process.wait().unwrap()
    }

    pub(crate) fn kill(&mut self) {
        // It may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }

    /// The exit status, if it has exited.
    pub(crate) fn ended(&mut self) -> Option<ExitStatus> {
        self.process.try_wait().unwrap()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

pub(crate) fn free_url() -> String {
    format!("http://{}", quorate_seams::unused_loopback(1).unwrap()[0])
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

fn everything_in(dir: &Path) -> Vec<PathBuf> {
    let mut found = vec![dir.to_owned()];
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() { found.extend(everything_in(&path)) } else { found.push(path) }
    }
    found
}

#[test]
fn systemd_is_told_and_the_data_is_private() {
    let root = tempfile::tempdir().unwrap();
    let socket = listen(root.path());
    let mut server = Server::start(root.path(), &free_url(), &[]);
    assert_eq!(heard(&socket), "READY=1");
    assert!(server.terminate().success());
    assert_eq!(heard(&socket), "STOPPING=1");
    for path in everything_in(&root.path().join("data")) {
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "{}: {mode:o}", path.display());
    }
}

#[test]
fn the_first_of_several_members_does_not_hold_up_who_starts_the_others() {
    let root = tempfile::tempdir().unwrap();
    let socket = listen(root.path());
    let (own, nobody) = (free_url(), free_url());
    let cluster = format!("default={own},other={nobody}");
    let flags = ["--initial-cluster", &cluster, "--wait-cluster-ready-timeout", "100ms"];
    let _server = Server::start(root.path(), &own, &flags);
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
