//! Starts the one member of this process, whose peers have processes of their own.

use super::Peers;
use super::member::{DurableMember, raft_timing};
use crate::{Error, MemberLauncher, MemberSettings, RunningMember};
use async_trait::async_trait;
use quorate_member::{
    ClusterMember, Member, MemberOptions, MemberStore, REVISION_BUMP, Restore, Role, owner,
    restore_above,
};
use quorate_seams::{Clock, SharedClock, Task, spawn};
use quorate_store::SharedStore;
use quorate_types::{ClusterId, MemberId};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// How often the log repeats that this member waits for the others.
const WAIT_LOG_INTERVAL: Duration = Duration::from_secs(10);
/// How often the log repeats that the others cannot follow this member to its new address.
const MOVE_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The number of bytes at the start of a backup that identify it.
const HEAD_BYTES: usize = 64 * 1024;

/// A launcher of which this process runs one member.
#[derive(Debug)]
pub struct PeerLauncher {
    peers: Peers,
    settings: MemberSettings,
    own: OnceLock<MemberIdentity>,
}

/// The identity of this process's member.
#[derive(Clone, Copy, Debug)]
struct MemberIdentity {
    cluster: ClusterId,
    id: MemberId,
    /// Whether it was added to an existing cluster and has not run yet.
    joins: bool,
}

impl PeerLauncher {
    /// The launcher of the member that `peers` name as their own.
    pub fn new(peers: Peers, settings: MemberSettings) -> Self {
        Self { peers, settings, own: OnceLock::new() }
    }

    fn dir(&self) -> Result<PathBuf, Error> {
        self.settings.layout.own_member(&self.settings.seams)
    }

    fn id(&self) -> MemberId {
        self.own.get().map_or_else(|| Peers::id(&self.peers.own), |own| own.id)
    }

    /// Reads the identity from the data directory. For a new member it comes from the other members, or follows from
    /// its name.
    async fn find_own(&self) -> Result<MemberIdentity, Error> {
        self.peers.address()?;
        let dir = self.dir()?;
        let (name, first) = (&self.peers.own, Peers::id(&self.peers.own));
        let before = owner(&self.settings.seams.disk, &dir)
            .map_err(|error| Error::member(first, &error).named(name))?;
        Ok(match before {
            // If the directory belongs to a member of another name, opening it fails because of the id.
            Some((cluster, found)) => {
                let id = if Peers::number_of(name, found).is_some() { found } else { first };
                MemberIdentity { cluster, id, joins: false }
            }
            None if self.peers.joins => {
                let (cluster, id) = self.peers.ask_cluster().await?;
                MemberIdentity { cluster, id, joins: true }
            }
            None => MemberIdentity { cluster: self.peers.cluster(), id: first, joins: false },
        })
    }
}

#[async_trait]
impl MemberLauncher for PeerLauncher {
    fn peer_scheme(&self) -> Option<&'static str> {
        Some(self.peers.scheme())
    }

    async fn restore(&self, backup: &Path) -> Result<(), Error> {
        let id = Peers::id(&self.peers.own);
        self.peers.address()?;
        let dir = self.dir()?;
        if self.settings.seams.disk.exists(&dir) {
            return Err(self.settings.layout.in_use());
        }
        let io = |source| Error::Io { path: backup.to_owned(), source };
        // The beginning of a backup lists every file of the state with a checksum, which identifies the backup.
        let list = if backup.is_dir() { backup.join("BACKUP") } else { backup.to_owned() };
        let mut head = vec![0; HEAD_BYTES];
        let file = std::fs::File::open(list).map_err(io)?;
        let length = file.take(HEAD_BYTES as u64).read(&mut head).map_err(io)?;
        let cluster = self.peers.restored(&head[..length]);
        let voter = |(id, addr)| ClusterMember::new(id, addr, Role::Voter);
        let members = self.peers.urls(id).into_iter().map(voter).collect();
        let to = Restore::new(cluster, id, members);
        let restored =
            restore_above(backup, REVISION_BUMP, dir, to, self.settings.seams.clone()).await;
        restored.map_err(|error| Error::member(id, &error).named(&self.peers.own))
    }

    async fn force_new_cluster(&self) -> Result<(), Error> {
        let (address, dir) = (self.peers.address()?, self.dir()?);
        let MemberIdentity { cluster, id, .. } = self.find_own().await?;
        let options = MemberOptions::new(cluster, id, dir, address);
        let url = self.peers.url(address);
        let forced =
            quorate_member::force_new_cluster(options, url, self.settings.seams.clone()).await;
        forced.map_err(|error| Error::member(id, &error).named(&self.peers.own))
    }

    async fn settle(&self) -> Result<(), Error> {
        let own = self.find_own().await?;
        // If it was already set, the value is the same.
        let _ = self.own.set(own);
        Ok(())
    }

    fn ids(&self) -> Vec<MemberId> {
        vec![self.id()]
    }

    async fn start(&self, id: MemberId) -> Result<Arc<dyn RunningMember>, Error> {
        let address = self.peers.address()?;
        let dir = self.dir()?;
        // Found out again: by the second start the member has a directory.
        let MemberIdentity { cluster, joins, .. } = self.find_own().await?;
        let mut options =
            MemberOptions::new(cluster, id, dir, address).timing(raft_timing(self.settings.timing));
        let peers = self.peers.urls(id);
        // Members may have moved to other addresses since the cluster was formed.
        options.addresses.clone_from(&peers);
        options = if joins { options.join() } else { options.peers(peers) };
        options.sockets = self.peers.sockets(address)?;
        let name = self.peers.own.clone();
        let member =
            DurableMember::start(options, self.settings.limits, &self.settings.seams).await;
        let member = member.map_err(|error| error.named(&name))?;
        // Others cannot call an address that stands for any.
        let announcing = (!address.ip().is_unspecified() && address.port() != 0).then(|| {
            let (store, url) = (member.member.core().clone(), self.peers.url(address));
            let every = raft_timing(self.settings.timing).election_max;
            spawn(announce(store, url, every, self.settings.seams.clock.clone()))
        });
        Ok(Arc::new(PeerMember { member, name, _announcing: announcing }))
    }
}

/// Tells the others this member's address, again and again, since any of them may restart with outdated peers. Records
/// a new address in the membership once another member calls it.
async fn announce(store: MemberStore, url: String, every: Duration, clock: SharedClock) {
    let mut remind = clock.now() + every;
    loop {
        let answers = store.consensus().announce(&url).await;
        let recorded = store.members().into_iter().find(|member| member.id == store.id());
        if let Some(own) = recorded.filter(|own| own.addr != url) {
            let failures: Vec<String> = answers
                .iter()
                .filter_map(|answer| Some(answer.as_ref().err()?.to_string()))
                .collect();
            if answers.is_empty() || answers.iter().flatten().any(|called| *called == url) {
                if let Err(error) = store.relocate(own.id, url.clone()).await {
                    tracing::debug!(%error, "the new address of this member is not recorded yet");
                }
            } else if failures.len() == answers.len() && clock.now() >= remind {
                remind = clock.now() + MOVE_LOG_INTERVAL;
                tracing::warn!(
                    "member {} has moved from {} to {url}, but no other member follows it there: {}; check that \
                     they run, that they can reach the new address, and that this member's peer certificate names it",
                    own.label(),
                    own.addr,
                    failures.join("; ")
                );
            }
        }
        clock.sleep(every).await;
    }
}

/// A member that waits without limit for the others, because other people or systems start them. It ends if they remove
/// it from the cluster.
#[derive(Debug)]
struct PeerMember {
    member: DurableMember,
    name: String,
    _announcing: Option<Task<()>>,
}

impl PeerMember {
    /// Waits for a majority, and publishes this member's name.
    async fn majority(&self) -> Result<(), Error> {
        loop {
            match self.member.member.wait_ready(WAIT_LOG_INTERVAL).await {
                Ok(_) => {
                    self.publish().await;
                    return Ok(());
                }
                Err(error) if error.is_transient() => {
                    tracing::warn!(%error, "waiting for a majority of the members");
                }
                Err(error) => return Err(Error::member(self.member.member.id(), &error)),
            }
        }
    }

    /// Waits until the cluster has removed this member, whose data is outdated from then on.
    async fn removed(&self) -> Error {
        let member = &self.member.member;
        member.core().removed().await;
        let reason = "was removed from its cluster, and its data directory cannot be used again: to bring it back, add \
                      it, and let it join with an empty directory";
        Error::Member { member: member.id(), reason: reason.to_owned() }
    }

    /// Publishes the member's name, for people who list the members.
    async fn publish(&self) {
        let core = self.member.member.core();
        let known = core.members().into_iter().find(|one| one.id == core.id());
        if known.is_some_and(|known| known.name == self.name) {
            return;
        }
        if let Err(error) = core.publish(self.name.clone(), Vec::new()).await {
            tracing::debug!(%error, "cannot tell the other members this one's name");
        }
    }
}

#[async_trait]
impl RunningMember for PeerMember {
    fn store(&self) -> SharedStore {
        self.member.store()
    }

    fn reserve(&self) -> SharedStore {
        self.member.reserve()
    }

    fn is_full(&self) -> bool {
        self.member.is_full()
    }

    fn durable(&self) -> Option<&Member> {
        self.member.durable()
    }

    async fn ready(&self, _: Duration) -> Result<(), Error> {
        let ready = tokio::select! {
            ready = self.majority() => ready,
            removed = self.removed() => Err(removed),
        };
        ready.map_err(|error| error.named(&self.name))
    }

    async fn all_read(&self, version: u8, clock: &dyn Clock) -> bool {
        self.member.all_read(version, clock).await
    }

    async fn failed(&self) -> Error {
        let failure = tokio::select! {
            failure = self.member.failed() => failure,
            removed = self.removed() => removed,
        };
        failure.named(&self.name)
    }

    async fn shut_down(&self) -> Result<(), Error> {
        self.member.shut_down().await.map_err(|error| error.named(&self.name))
    }

    async fn kill(&self) {
        self.member.kill().await;
    }
}
