//! The locks and elections of `quorate-coordination` together with those of a stock etcdctl, which
//! runs Go's recipes.

use crate::support::TestServer;
use futures::StreamExt;
use quorate_coordination::{Election, Session};
use quorate_seams::spawn;
use quorate_test_support::etcd::Etcdctl;
use quorate_test_support::{eventually, soon};
use rustix::process::{Pid, Signal, kill_process};
use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

/// A running etcdctl.
pub(crate) struct Peer(Child, Lines<BufReader<ChildStdout>>);

impl Peer {
    pub(crate) fn start(etcdctl: &Etcdctl, server: SocketAddr, arguments: &[&str]) -> Self {
        let mut command = Command::from(etcdctl.command(server));
        command.args(arguments).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Self(child, lines)
    }

    /// The key and the value that it prints when it holds, or when it observes a leader.
    pub(crate) async fn printed(&mut self) -> (String, String) {
        (self.line().await, self.line().await)
    }

    pub(crate) async fn line(&mut self) -> String {
        soon(self.1.next_line()).await.unwrap().unwrap()
    }

    /// Interrupts it, so that it releases what it holds.
    async fn interrupt(mut self) {
        let pid = Pid::from_raw(self.0.id().unwrap().try_into().unwrap()).unwrap();
        kill_process(pid, Signal::INT).unwrap();
        soon(self.0.wait()).await.unwrap();
    }
}

async fn session(server: &TestServer) -> Session {
    Session::start(server.member.store(), Duration::from_secs(600)).await.unwrap()
}

async fn queued(server: &TestServer, name: &str, count: usize) {
    eventually("the claims", async || server.keys(name).await.len() == count).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_passes_to_etcdctl_and_back() {
    let Some(etcdctl) = Etcdctl::find() else { return };
    let server = TestServer::start().await;
    let session = session(&server).await;
    let held = session.lock("jobs").await.unwrap();
    let mut peer = Peer::start(&etcdctl, server.addr, &["lock", "jobs"]);
    queued(&server, "jobs", 2).await;
    let early = quorate_seams::SystemClock::shared();
    let early = quorate_seams::timeout(&*early, Duration::from_millis(300), peer.1.next_line());
    assert!(early.await.is_none(), "etcdctl waits");
    held.unlock().await.unwrap();
    let (key, _) = peer.printed().await;
    assert_eq!(server.keys("jobs").await, [key]);

    assert!(session.try_lock("jobs").await.unwrap().is_none());
    let waiting = spawn(async move { session.lock("jobs").await });
    queued(&server, "jobs", 2).await;
    assert!(!waiting.is_finished());
    peer.interrupt().await;
    let held = soon(waiting.join()).await.unwrap().unwrap();
    assert_eq!(server.keys("jobs").await, [String::from_utf8_lossy(held.key())]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn etcdctl_observes_an_election_and_takes_part() {
    let Some(etcdctl) = Etcdctl::find() else { return };
    let server = TestServer::start().await;
    let (session, election) =
        (session(&server).await, Election::new(server.member.store(), "boss"));
    let leadership = election.campaign(&session, "rust").await.unwrap();
    let mut listener = Peer::start(&etcdctl, server.addr, &["elect", "--listen", "boss"]);
    let key = format!("boss/{:x}", session.lease().0);
    assert_eq!(listener.printed().await, (key.clone(), "rust".to_owned()));
    leadership.proclaim("still rust").await.unwrap();
    assert_eq!(listener.printed().await, (key, "still rust".to_owned()));

    let mut observed = election.observe().map(|leader| leader.unwrap().unwrap().value);
    let mut candidate = Peer::start(&etcdctl, server.addr, &["elect", "boss", "go"]);
    queued(&server, "boss", 2).await;
    assert_eq!(soon(observed.next()).await.unwrap(), "still rust");
    leadership.resign().await.unwrap();
    assert_eq!(candidate.printed().await.1, "go");
    assert_eq!(soon(observed.next()).await.unwrap(), "go");

    let again = spawn(async move { election.campaign(&session, "rust again").await });
    queued(&server, "boss", 2).await;
    assert!(!again.is_finished());
    candidate.interrupt().await;
    let _leadership = soon(again.join()).await.unwrap().unwrap();
    assert_eq!(soon(observed.next()).await.unwrap(), "rust again");
    server.stop().await;
}
