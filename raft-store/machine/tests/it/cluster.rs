//! Members in this process, each with the machines of a release.

use bytes::Bytes;
use quorate_machine::{Client, Error, Machines, Proposer, StateMachine};
use quorate_macros::async_impl;
use quorate_member::{Member, MemberOptions, MemberStore, Timing};
use quorate_mvcc::{Command, Reply};
use quorate_seams::{Seams, Task, unused_loopback};
use quorate_store::{Error as StoreError, RangeRequest, Store};
use quorate_test_support::{eventually, soon};
use quorate_types::{ClusterId, MemberId, Revision};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// Where commands run.
#[derive(Clone, Copy)]
pub(crate) enum RunsOn {
    Leader,
    /// As before cluster version 6.
    EveryMember,
}

/// Puts the commands themselves into the log.
#[derive(Debug)]
struct OnEveryMember(MemberStore);

#[async_impl]
impl Proposer for OnEveryMember {
    async fn propose(&self, machine: &str, body: Bytes) -> Result<(Revision, Bytes), StoreError> {
        let command = Command::Custom { machine: machine.to_owned(), body }.encode().unwrap();
        match self.0.consensus().propose(command).await? {
            Reply::Custom { revision, answer } => Ok((revision, answer)),
            other => panic!("{other:?}"),
        }
    }
}

pub(crate) struct Cluster {
    runs_on: RunsOn,
    pub(crate) dir: TempDir,
    /// Those of the founders, and of one more.
    pub(crate) addresses: Vec<SocketAddr>,
    running: BTreeMap<usize, Running>,
}

struct Running {
    member: Member,
    machines: Machines,
    task: Option<Task<()>>,
}

pub(crate) fn id(at: usize) -> MemberId {
    MemberId(u64::try_from(at).unwrap() + 1)
}

impl Cluster {
    /// A cluster whose founders do not run yet.
    pub(crate) fn new(runs_on: RunsOn, founders: usize) -> Self {
        let addresses = unused_loopback(founders + 1).unwrap();
        Self { runs_on, dir: TempDir::new().unwrap(), addresses, running: BTreeMap::new() }
    }

    /// One member for each release; all have published.
    pub(crate) async fn start(releases: &[&Machines]) -> Self {
        Self::start_on(RunsOn::Leader, releases).await
    }

    pub(crate) async fn start_on(runs_on: RunsOn, releases: &[&Machines]) -> Self {
        let mut cluster = Self::new(runs_on, releases.len());
        for (at, machines) in releases.iter().enumerate() {
            cluster.launch(at, machines).await;
        }
        for at in 0..releases.len() {
            cluster.publish(at).await.unwrap();
        }
        cluster
    }

    /// Starts or restarts a member, without publishing.
    pub(crate) async fn launch(&mut self, at: usize, machines: &Machines) {
        self.stop(at).await;
        let member = Member::start(self.options(at, machines), Seams::system()).await.unwrap();
        self.running.insert(at, Running { member, machines: machines.clone(), task: None });
    }

    /// Why a stopped member does not get through its log with a release.
    pub(crate) async fn refusal(&self, at: usize, machines: &Machines) -> String {
        let member = match Member::start(self.options(at, machines), Seams::system()).await {
            Ok(member) => member,
            Err(error) => return error.to_string(),
        };
        // The last entries of a log are applied only once there is a leader.
        let error = soon(member.ended()).await.unwrap_err();
        member.kill().await;
        error.to_string()
    }

    fn options(&self, at: usize, machines: &Machines) -> MemberOptions {
        let millis = Duration::from_millis;
        let timing =
            Timing { heartbeat: millis(50), election_min: millis(600), election_max: millis(1200) };
        let options = MemberOptions::new(ClusterId(7), id(at), self.dir.path(), self.addresses[at]);
        let mut options = options.timing(timing).snapshots(50, 20);
        options.data_dir.push(at.to_string());
        options.log.segment_bytes = 1 << 20;
        let founders = &self.addresses[..self.addresses.len() - 1];
        let peers = founders.iter().enumerate().map(|(at, addr)| (id(at), addr.to_string()));
        let options =
            if at < founders.len() { options.peers(peers.collect()) } else { options.join() };
        machines.install(options)
    }

    pub(crate) async fn publish(&mut self, at: usize) -> Result<(), Error> {
        let Running { member, machines, task } = self.running.get_mut(&at).unwrap();
        eventually("the member is ready", async || member.wait_ready(TIMEOUT).await.is_ok()).await;
        *task = Some(machines.publish(member.core(), &Seams::system()).await?);
        Ok(())
    }

    pub(crate) async fn restart(&mut self, at: usize, machines: &Machines) -> Result<(), Error> {
        self.launch(at, machines).await;
        self.publish(at).await
    }

    pub(crate) async fn stop(&mut self, at: usize) {
        if let Some(Running { member, task, .. }) = self.running.remove(&at) {
            if let Some(task) = task {
                task.stop().await;
            }
            member.core().hand_over().await;
            member.kill().await;
        }
    }

    /// Ends a member without handing over its leadership.
    pub(crate) async fn crash(&mut self, at: usize) {
        let Running { member, task, .. } = self.running.remove(&at).unwrap();
        task.unwrap().stop().await;
        member.kill().await;
    }

    pub(crate) fn member(&self, at: usize) -> &Member {
        &self.running[&at].member
    }

    pub(crate) fn client<M: StateMachine>(&self, at: usize) -> Client<M> {
        let Running { member, machines, .. } = &self.running[&at];
        let proposer: Arc<dyn Proposer> = match self.runs_on {
            RunsOn::Leader => Arc::new(member.core().clone()),
            RunsOn::EveryMember => Arc::new(OnEveryMember(member.core().clone())),
        };
        let client = machines.client(member.store(), proposer, &Seams::system());
        client.unwrap().activation_timeout(TIMEOUT)
    }

    pub(crate) async fn reaches_version_7(&self) {
        eventually("version 7", async || self.member(0).core().cluster_version() == 7).await;
    }

    pub(crate) async fn leader(&self) -> usize {
        let leader = || self.running.iter().find(|(_, it)| it.member.status().leading().is_some());
        eventually("a member leads", async || leader().map(|(at, _)| *at)).await
    }

    /// The number of keys with a prefix.
    pub(crate) async fn count(&self, prefix: &'static str) -> u64 {
        let member = self.member(self.leader().await);
        member.range(RangeRequest::prefix(prefix)).await.unwrap().count
    }

    /// Asserts that all running members reach the same state.
    pub(crate) async fn agrees(&self) {
        let members = || self.running.values().map(|running| &running.member);
        let revision = members().map(|member| member.status().revision).max().unwrap();
        let mut hashes = Vec::new();
        for member in members() {
            eventually("the member catches up", async || member.status().revision >= revision)
                .await;
            hashes.push(member.hash_kv(revision).await.unwrap().hash);
        }
        assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
    }
}
