//! Runs etcd and etcdctl as child processes.

use crate::process::{Process, Signal};
use crate::{eventually, installed};
use quorate_seams::unused_loopback;
use serde_json::Value;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// Time limit for a response.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A running etcd, or a program with etcd's flags; killed when this value is dropped.
#[derive(Debug)]
pub struct Etcd {
    /// The address for clients.
    pub addr: SocketAddr,
    process: Process,
    dir: Option<TempDir>,
}

impl Etcd {
    /// Requires etcd, and starts a single member whose data is not needed after the test.
    pub async fn start(flags: &[&str]) -> Option<Self> {
        let (program, dir) = (installed("etcd")?, TempDir::new().unwrap());
        let flags = [flags, &["--unsafe-no-fsync"]].concat();
        let mut etcd = Self::start_in(&program, &dir.path().join("data"), &flags).await;
        etcd.dir = Some(dir);
        Some(etcd)
    }

    /// Starts a single member on a new or existing data directory, and waits until it listens.
    pub async fn start_in(program: &Path, dir: &Path, flags: &[&str]) -> Self {
        let (peer, mut command) = (free_url(), Command::new(program));
        command.args(["--initial-cluster", &format!("default={peer}")]).args(flags);
        let etcd = Self::spawn(command, dir, &peer);
        let addr = etcd.addr;
        eventually("etcd listens", async move || TcpStream::connect(addr)).await;
        etcd
    }

    /// Adds the flags for data directory and URLs to a command, and runs it.
    pub fn spawn(command: Command, dir: &Path, peer: &str) -> Self {
        Self::spawn_with_scheme("http", command, dir, peer)
    }

    /// The same with this scheme for clients.
    pub fn spawn_with_scheme(scheme: &str, mut command: Command, dir: &Path, peer: &str) -> Self {
        let addr = unused_loopback(1).unwrap()[0];
        let client = format!("{scheme}://{addr}");
        command.arg("--data-dir").arg(dir);
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]);
        let process = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        Self { addr, process: Process(process), dir: None }
    }

    /// Sends a request to the JSON gateway; returns the status and the body, null if it is no JSON.
    ///
    /// # Errors
    /// The server does not respond.
    pub fn post(&self, path: &str, body: &Value) -> io::Result<(u16, Value)> {
        let (addr, body) = (self.addr, body.to_string());
        let mut stream = TcpStream::connect(addr)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let head =
            format!("POST {path} HTTP/1.0\r\nHost: {addr}\r\nContent-Length: {}", body.len());
        let request = format!("{head}\r\nContent-Type: application/json\r\n\r\n{body}");
        stream.write_all(request.as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
        let status = head.split(' ').nth(1).and_then(|code| code.parse().ok()).unwrap_or(0);
        Ok((status, serde_json::from_str(body).unwrap_or(Value::Null)))
    }

    /// Stops it as an operator would.
    pub fn terminate(&mut self) -> ExitStatus {
        self.process.stop(Signal::TERM)
    }

    /// Ends it like a power failure.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// The exit status, if it has exited.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.process.status()
    }
}

/// The path of an installed etcdctl.
#[derive(Clone, Debug)]
pub struct Etcdctl(pub PathBuf);

impl Etcdctl {
    /// Requires `etcdctl`.
    #[must_use]
    pub fn find() -> Option<Self> {
        installed("etcdctl").map(Self)
    }

    /// A command for the v3 API of the server at this address.
    #[must_use]
    pub fn command(&self, addr: SocketAddr) -> Command {
        let mut command = Command::new(&self.0);
        command.env("ETCDCTL_API", "3").arg(format!("--endpoints={addr}"));
        command
    }
}

/// The URL of an unused loopback port.
#[must_use]
pub fn free_url() -> String {
    format!("http://{}", unused_loopback(1).unwrap()[0])
}
