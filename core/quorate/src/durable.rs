//! A formation whose members keep their data on disk and replicate it with Raft over loopback addresses.

use crate::Error;
use crate::builder::History;
use crate::formation::{Formation, RunningMember};
use crate::layout::{Identity, Layout, is_released};
use async_trait::async_trait;
use quorate_member::{Member, MemberOptions, Retention, Timing, WhenFull};
use quorate_seams::{Clock, Seams, Task, spawn, spawn_detached, timeout};
use quorate_store::{SharedStore, auto_compact};
use quorate_types::MemberId;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;

/// The port that etcd uses between members.
const PEER_PORT: u16 = 2380;
/// How long to wait for members that are just starting to report which versions they can read.
const STARTING: Duration = Duration::from_secs(10);
/// Interval at which the cluster's version is checked.
const LOOK_AGAIN: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(crate) struct Durable {
    identity: Identity,
    layout: Layout,
    timing: Timing,
    history: History,
    seams: Seams,
}

impl Durable {
    pub(crate) fn new(
        identity: Identity,
        layout: Layout,
        timing: Timing,
        history: History,
        seams: Seams,
    ) -> Self {
        Self { identity, layout, timing, history, seams }
    }
}

impl Identity {
    pub(crate) fn address(&self, id: MemberId) -> SocketAddr {
        let number = u8::try_from(id.0.saturating_sub(1)).unwrap_or(u8::MAX);
        SocketAddr::from((self.range().member_address(number), PEER_PORT))
    }
}

#[async_trait]
impl Formation for Durable {
    fn ids(&self) -> Vec<MemberId> {
        (1..=self.identity.members).map(MemberId).collect()
    }

    async fn start(&self, id: MemberId) -> Result<Arc<dyn RunningMember>, Error> {
        let peers: BTreeMap<MemberId, String> =
            self.ids().into_iter().map(|id| (id, self.identity.address(id).to_string())).collect();
        let (dir, address) = (self.layout.member(id), self.identity.address(id));
        let mut options = MemberOptions::new(self.identity.cluster, id, dir, address)
            .peers(peers.clone())
            .timing(self.timing);
        // The cluster may have moved to another address range since it was formed.
        options.addresses = peers;
        Ok(Arc::new(DurableMember::start(options, self.history, &self.seams).await?))
    }
}

pub(crate) fn failed(member: MemberId, error: &dyn std::error::Error) -> Error {
    let (text, subject) = (error.to_string(), format!("member {:x} ", member.0));
    Error::Member { member, reason: text.strip_prefix(&subject).unwrap_or(&text).to_owned() }
}

/// Adds the name of the member to an error about it.
pub(crate) fn named(name: &str, error: Error) -> Error {
    match error {
        Error::Member { member, reason } if !name.is_empty() => {
            Error::Member { member, reason: format!("({name}): {reason}") }
        }
        other => other,
    }
}

/// As [`failed`], for a member that does not start.
fn not_started(id: MemberId, error: &quorate_member::Error) -> Error {
    let listening = match error {
        quorate_member::Error::Listen { addr, source } => Some((addr.to_string(), source)),
        quorate_member::Error::ListenUrl(error) => Some((error.url.to_string(), &error.source)),
        _ => None,
    };
    match listening.filter(|(_, source)| source.kind() == ErrorKind::AddrNotAvailable) {
        Some((address, _)) => {
            let reason = format!(
                "cannot listen on {address}, which is not an address of this machine: if its address has \
                 changed, start the member with the new one in its peers, and the others follow it there"
            );
            Error::Member { member: id, reason }
        }
        None => failed(id, error),
    }
}

/// A member of the replicated store.
#[derive(Debug)]
pub(crate) struct DurableMember {
    pub(crate) member: Member,
    _upkeep: Task<()>,
}

impl DurableMember {
    /// Starts a member that compacts its history and recovers automatically when it is full.
    pub(crate) async fn start(
        options: MemberOptions,
        history: History,
        seams: &Seams,
    ) -> Result<Self, Error> {
        let id = options.id;
        // A store with a small quota keeps a shorter Raft log.
        let usual = Retention::default();
        let retention = Retention {
            snapshot_bytes: usual.snapshot_bytes.min(history.quota / 4),
            keep_bytes: usual.keep_bytes.min(history.quota / 2),
        };
        let options =
            options.quota(history.quota).when_full(WhenFull::Recover).retention(retention);
        // If it is not, starting the member fails with the reason.
        is_released(&options.data_dir, &*seams.clock).await;
        let member = Member::start(options, seams.clone()).await;
        let member = member.map_err(|error| not_started(id, &error))?;
        let (core, clock) = (member.core().clone(), seams.clock.clone());
        let upkeep = async move {
            core.ask_for_vote().await;
            auto_compact(&core, &clock, history.kept).await;
        };
        Ok(Self { member, _upkeep: spawn(upkeep) })
    }
}

/// Stops a member that was neither shut down nor killed. Its directory stays locked until nothing uses it any more, so
/// that the next start can wait for that.
impl Drop for DurableMember {
    fn drop(&mut self) {
        // Without a runtime, nothing runs any more.
        if Handle::try_current().is_ok() {
            let member = self.member.clone();
            drop(spawn_detached(async move { member.kill().await }));
        }
    }
}

#[async_trait]
impl RunningMember for DurableMember {
    fn store(&self) -> SharedStore {
        self.member.store()
    }

    fn reserve(&self) -> SharedStore {
        self.member.core().with_reserve()
    }

    fn is_full(&self) -> bool {
        self.member.is_full()
    }

    fn durable(&self) -> Option<&Member> {
        Some(&self.member)
    }

    async fn ready(&self, limit: Duration) -> Result<(), Error> {
        let ready = self.member.wait_ready(limit).await;
        ready.map(|_| ()).map_err(|error| failed(self.member.id(), &error))
    }

    async fn all_read(&self, version: u8, clock: &dyn Clock) -> bool {
        let core = self.member.core();
        let rises = async {
            while core.cluster_version() < version {
                let common = core.consensus().common_version().await;
                if common.is_some_and(|common| common < version) {
                    return false;
                }
                clock.sleep(LOOK_AGAIN).await;
            }
            true
        };
        timeout(clock, STARTING, rises).await.unwrap_or(false)
    }

    async fn failed(&self) -> Error {
        match self.member.ended().await {
            Err(error) => failed(self.member.id(), &error),
            Ok(()) => std::future::pending().await,
        }
    }

    async fn shut_down(&self) -> Result<(), Error> {
        self.member.shutdown().await.map_err(|error| failed(self.member.id(), &error))
    }

    async fn kill(&self) {
        self.member.kill().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::ClusterId;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn all_members_read_what_the_version_of_their_cluster_has_brought() {
        let dir = tempfile::tempdir().unwrap();
        let (seams, address) = (Seams::system(), quorate_seams::unused_loopback(1).unwrap()[0]);
        let options = MemberOptions::new(ClusterId(7), MemberId(1), dir.path().join("m"), address);
        let member = DurableMember::start(options, History::default(), &seams).await.unwrap();
        member.ready(STARTING).await.unwrap();
        assert!(member.all_read(4, &*seams.clock).await);
        assert!(!member.all_read(u8::MAX, &*seams.clock).await);
        member.shut_down().await.unwrap();
    }
}
