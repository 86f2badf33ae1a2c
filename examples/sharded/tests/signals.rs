//! What signals do to a process of the service.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

use fleet::{Addresses, Signal};
use quorate_runtime::Secret;
use quorate_test_support::process::Process;
use quorate_test_support::tcp::exchange;
use quorate_test_support::{Need, require, until};
use rustix::process::{Pid, kill_process};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_sharded");

/// Instances that are all seeds. None of them ends a drain because of the time.
struct Seeds {
    addresses: Vec<Addresses>,
    secret: Secret,
    dir: TempDir,
}

impl Seeds {
    fn new(count: usize) -> Self {
        let addresses = Addresses::on_loopback(count).unwrap();
        Self { addresses, secret: Secret::generate(), dir: TempDir::new().unwrap() }
    }

    fn start(&self, number: usize, command: &mut Command) -> Process {
        let seeds: Vec<_> = self.addresses.iter().map(|it| it.cluster.to_string()).collect();
        Process::spawn(
            command
                .arg(self.addresses[number].http.to_string())
                .env("QUORATE_DATA_DIR", self.dir.path().join(number.to_string()))
                .env("QUORATE_ADDRESS", &seeds[number])
                .env("QUORATE_SEEDS", seeds.join(","))
                .env("QUORATE_SECRET", self.secret.expose())
                .env("QUORATE_DRAIN_TIMEOUT", "1h")
                .env("RUST_LOG", "warn")
                .stdout(File::create(self.dir.path().join(format!("{number}.log"))).unwrap()),
        )
    }

    fn log(&self, number: usize) -> String {
        fs::read_to_string(self.dir.path().join(format!("{number}.log"))).unwrap()
    }

    /// Waits until an instance answers a write with this status.
    fn wait_for_status(&self, number: usize, status: &str) {
        let request = "POST /0 HTTP/1.0\r\nContent-Length: 0\r\n\r\n";
        until(status, || {
            exchange(self.addresses[number].http, request).is_ok_and(|it| it.starts_with(status))
        });
    }

    /// Starts the only instance, and sends it SIGTERM while a request waits for its body of four bytes.
    fn signal_during_a_request(&self) -> (Process, TcpStream) {
        let http = self.addresses[0].http;
        let process = self.start(0, &mut Command::new(PROGRAM));
        self.wait_for_status(0, "HTTP/1.0 200");
        let mut request = TcpStream::connect(http).unwrap();
        let head =
            "POST /0 HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n";
        request.write_all(head.as_bytes()).unwrap();
        request.read_exact(&mut [0; "HTTP/1.1 100 Continue\r\n\r\n".len()]).unwrap();
        process.signal(Signal::TERM);
        until("the server closes its port", || TcpStream::connect(http).is_err());
        (process, request)
    }
}

#[test]
fn a_request_that_is_under_way_is_answered() {
    let seeds = Seeds::new(1);
    let (mut process, mut request) = seeds.signal_during_a_request();
    request.write_all(b"text").unwrap();
    let mut response = String::new();
    request.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert!(process.wait().success());
    assert!(!seeds.log(0).contains("stopping"), "{}", seeds.log(0));
}

#[test]
fn a_second_signal_ends_the_stop() {
    let seeds = Seeds::new(1);
    let (mut process, _request) = seeds.signal_during_a_request();
    assert!(process.stop(Signal::INT).success());
    assert!(seeds.log(0).contains("a second signal"), "{}", seeds.log(0));
}

#[test]
fn a_signal_ends_the_wait_for_the_seeds_in_process_1() {
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--pid", "--fork", "--kill-child"]);
        command
    };
    let works = unshare().arg("true").status().is_ok_and(|status| status.success());
    let Some(()) = require(Need::Privilege("root, for a PID namespace"), works) else { return };
    let seeds = Seeds::new(2);
    let mut parent = seeds.start(0, unshare().arg(PROGRAM));
    until("the instance listens", || TcpStream::connect(seeds.addresses[0].cluster));
    let children = format!("/proc/{0}/task/{0}/children", parent.0.id());
    let child = fs::read_to_string(children).unwrap().trim().parse().unwrap();
    kill_process(Pid::from_raw(child).unwrap(), Signal::TERM).unwrap();
    assert!(parent.wait().success());
}

#[test]
fn a_voter_that_takes_the_majority_with_it_says_so() {
    let seeds = Seeds::new(2);
    let mut all = [0, 1].map(|number| seeds.start(number, &mut Command::new(PROGRAM)));
    for number in 0..2 {
        seeds.wait_for_status(number, "HTTP/1.0 ");
    }
    assert!(all[0].stop(Signal::TERM).success());
    assert!(seeds.log(0).contains("the cluster has no majority"), "{}", seeds.log(0));
    assert!(all[1].stop(Signal::TERM).success());
}
