//! Three processes are upgraded one at a time, while their machine takes commands.
//!
//! An ordinary run lets this program stand in for the previous release. `make upgrade` builds and
//! uses the real one.

use quorate_seams::sync::Mutex;
use quorate_seams::unused_loopback;
use quorate_test_support::until;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_machine-harness");

#[derive(Clone, Copy)]
enum Release {
    Older,
    Newer,
}

/// A member, which is killed when this is dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

struct Processes {
    dir: TempDir,
    addresses: Vec<SocketAddr>,
    members: [Mutex<Option<Process>>; 3],
    acknowledged: AtomicU64,
    is_done: AtomicBool,
}

impl Processes {
    fn start(&self, at: usize, release: Release) {
        let program = match release {
            Release::Older => std::env::var_os("QUORATE_OLDER"),
            Release::Newer => None,
        };
        let mut command = Command::new(program.unwrap_or_else(|| PROGRAM.into()));
        let id = (at + 1).to_string();
        command.arg(self.dir.path().join(&id)).arg(id);
        command.args(self.addresses.iter().map(ToString::to_string));
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        *self.members[at].lock() = Some(Process(child));
    }

    /// A member's answer; `None` if it fails or does not run.
    fn ask(&self, at: usize, line: &str) -> Option<u64> {
        let mut member = self.members[at % 3].lock();
        let Process(child) = member.as_mut()?;
        writeln!(child.stdin.as_mut()?, "{line}").ok()?;
        let answer = BufReader::new(child.stdout.as_mut()?).lines().next()?.ok()?;
        answer.strip_prefix("ok ")?.parse().ok()
    }

    /// Sends each command to one member after the other until it is answered; returns the answers.
    fn write(&self, writer: usize) -> Vec<u64> {
        let mut sums = Vec::new();
        let mut at = writer;
        while !self.is_done.load(SeqCst) {
            let command = format!("add {writer}/{}", sums.len());
            sums.push(until("a command is answered", || {
                at += 1;
                self.ask(at, &command)
            }));
            self.acknowledged.fetch_add(1, SeqCst);
        }
        sums
    }

    fn goes_on(&self) {
        let enough = self.acknowledged.load(SeqCst) + 20;
        until("commands are answered", || self.acknowledged.load(SeqCst) >= enough);
    }

    /// Kills a member, starts it as a release, and lets each member lead.
    fn replace(&self, at: usize, release: Release) {
        *self.members[at].lock() = None;
        self.goes_on();
        self.start(at, release);
        for next in 1..=3 {
            until("the next member leads", || {
                let leader = self.ask(at, "leader")?;
                self.ask(
                    usize::try_from(leader).ok()?.checked_sub(1)?,
                    &format!("transfer {next}"),
                );
                (leader == next).then_some(())
            });
            self.goes_on();
        }
    }

    fn upgrade(&self) {
        self.goes_on();
        self.replace(0, Release::Newer);
        self.replace(1, Release::Newer);
        self.replace(1, Release::Older);
        self.replace(1, Release::Newer);
        self.replace(2, Release::Newer);
        until("the cluster has the current version", || self.ask(0, "version") == Some(7));
    }
}

#[test]
fn members_are_upgraded_one_at_a_time_and_each_command_counts_once() {
    let cluster = &Processes {
        dir: TempDir::new().unwrap(),
        addresses: unused_loopback(3).unwrap(),
        members: Default::default(),
        acknowledged: AtomicU64::new(0),
        is_done: AtomicBool::new(false),
    };
    (0..3).for_each(|at| cluster.start(at, Release::Older));
    let mut sums = std::thread::scope(|scope| {
        let writers = [0, 1].map(|writer| scope.spawn(move || cluster.write(writer)));
        let upgraded = scope.spawn(|| cluster.upgrade()).join();
        cluster.is_done.store(true, SeqCst);
        upgraded.unwrap();
        writers.map(|writer| writer.join().unwrap()).concat()
    });
    sums.sort_unstable();
    let sum = until("the sum is read", || cluster.ask(0, "sum"));
    assert_eq!(sums, Vec::from_iter(1..=sum));
    let hashes = [0, 1, 2].map(|at| until("the state is hashed", || cluster.ask(at, "hash")));
    assert_eq!(hashes, [hashes[0]; 3]);
    println!("{sum} commands, each applied once");
}
