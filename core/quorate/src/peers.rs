//! Store members with processes of their own: this process runs one of them, and reaches the others over the network.

use crate::Error;
use crate::builder::History;
use crate::durable::{DurableMember, failed, named};
use crate::formation::{Formation, RunningMember};
use crate::layout::Layout;
use async_trait::async_trait;
use quorate_member::net::{KeepAlive, TlsError, TlsOptions, Url, describe};
use quorate_member::{
    ClusterMember, Member, MemberOptions, MemberStore, PeerSockets, REVISION_BUMP, Restore, Role,
    Timing, owner, restore_above,
};
use quorate_seams::{Clock, Seams, SharedClock, Task, spawn};
use quorate_store::SharedStore;
use quorate_types::{ClusterId, MemberId};
use std::collections::BTreeMap;
use std::io::Read as _;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// How often the log repeats that this member waits for the others.
const PATIENCE: Duration = Duration::from_secs(10);
/// How often the log repeats that the others cannot follow this member to its new address.
const REMIND: Duration = Duration::from_secs(60);
/// The time limit for asking a member which cluster it belongs to.
const ASK: Duration = Duration::from_secs(5);
/// The number of bytes at the start of a backup that identify it.
const HEAD_BYTES: usize = 64 * 1024;
/// The limit of replacements for members of one name.
const MAX_SUCCESSORS: u32 = 1000;

/// The members of a cluster by name, each in a process of its own.
///
/// Every process is given the same names and addresses, and its own name. A name identifies a member together with its
/// data directory: to use it with another directory, replace the member
/// ([`Maintenance::replace_member`](crate::Maintenance::replace_member)). A member that is started with a new address
/// of its own tells the others, which call it there from then on.
#[derive(Clone, Debug)]
pub struct Peers {
    own: String,
    members: BTreeMap<String, SocketAddr>,
    tls: Option<TlsOptions>,
    /// Whether the member joins an existing cluster.
    joins: bool,
}

impl Peers {
    /// The members with their peer addresses, and the name of the one in this process.
    #[must_use]
    pub fn new(own: impl Into<String>, members: BTreeMap<String, SocketAddr>) -> Self {
        Self { own: own.into(), members, tls: None, joins: false }
    }

    /// Members authenticate each other with certificates of the trusted authority. Without TLS, anybody who can reach
    /// one of the addresses can act as a member.
    #[must_use]
    pub fn tls(mut self, tls: TlsOptions) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Joins an existing cluster, to which this member was added with
    /// [`Maintenance::add_member`](crate::Maintenance::add_member). The cluster's id comes from the other members. Once
    /// the member has run, this only allows any number of members, which a cluster has while it grows or shrinks.
    #[must_use]
    pub fn join(mut self) -> Self {
        self.joins = true;
        self
    }

    /// The number of members that form a cluster. One that joins forms none.
    pub(crate) fn count(&self) -> usize {
        if self.joins { 1 } else { self.members.len() }
    }

    /// The id of the first member with this name.
    pub(crate) fn id(name: &str) -> MemberId {
        // Zero is not a valid id.
        MemberId(hash(name).max(1))
    }

    /// The id of a member that has replaced another one with the same name. Each data directory gets an id of its own.
    pub(crate) fn successor(name: &str, number: u32) -> MemberId {
        match number {
            0 => Self::id(name),
            number => MemberId(hash_on(hash(name), &number.to_le_bytes()).max(1)),
        }
    }

    /// The inverse of [`Self::successor`]; `None` if the id belongs to another name.
    pub(crate) fn number_of(name: &str, id: MemberId) -> Option<u32> {
        (0..MAX_SUCCESSORS).find(|number| Self::successor(name, *number) == id)
    }

    /// The id of a new cluster with these members. All of them compute the same one.
    fn cluster(&self) -> ClusterId {
        let names: Vec<&str> = self.members.keys().map(String::as_str).collect();
        ClusterId(hash(&names.join(",")))
    }

    /// The URL of a peer address.
    pub(crate) fn url(&self, address: SocketAddr) -> String {
        let scheme = if self.tls.is_some() { "https://" } else { "" };
        format!("{scheme}{address}")
    }

    /// The URLs of all members by id. `own` is this process's member, which may have replaced another one.
    fn urls(&self, own: MemberId) -> BTreeMap<MemberId, String> {
        let id = |name: &String| if *name == self.own { own } else { Self::id(name) };
        self.members.iter().map(|(name, at)| (id(name), self.url(*at))).collect()
    }

    /// The id of a cluster with these members that is restored from a backup. It differs from the id of the original
    /// cluster, and from the one that a program with another [`REVISION_BUMP`] computes: the state of its member would
    /// differ.
    fn restored(&self, backup: &[u8]) -> ClusterId {
        let id = hash_on(self.cluster().0, backup);
        ClusterId(hash_on(id, &REVISION_BUMP.to_le_bytes()))
    }

    /// Asks the other members for the id of the cluster, and for the id that this member has in it.
    async fn ask_cluster(&self) -> Result<(ClusterId, MemberId), Error> {
        let fault = |reason: String| Error::Builder { field: "peers", reason };
        let tls = self.tls.as_ref().map(TlsOptions::client).transpose();
        let tls = tls.map_err(|error| fault(error.to_string()))?;
        let mut last = "no other member is configured".to_owned();
        for (name, address) in self.members.iter().filter(|(name, _)| **name != self.own) {
            let scheme = if tls.is_some() { "https" } else { "http" };
            let url = format!("{scheme}://{address}").parse::<Url>();
            let url = url.map_err(|error| fault(error.to_string()))?;
            match describe(&[url], tls.clone(), KeepAlive { interval: ASK, timeout: ASK }).await {
                Ok((cluster, members)) => {
                    let own = |id: &MemberId| Self::number_of(&self.own, *id).is_some();
                    if let Some(id) = members.iter().map(|one| one.id).find(own) {
                        return Ok((cluster, id));
                    }
                    last = format!(
                        "member {name:?} does not know member {:?}: add it first",
                        self.own
                    );
                }
                Err(reason) => last = format!("member {name:?} does not respond: {reason}"),
            }
        }
        Err(fault(format!("cannot join a cluster: {last}")))
    }

    fn address(&self) -> Result<SocketAddr, Error> {
        let reason = || format!("peers do not name {:?}, which is this process: add it", self.own);
        let found = self.members.get(&self.own).copied();
        found.ok_or_else(|| Error::Builder { field: "peers", reason: reason() })
    }

    fn sockets(&self, own: SocketAddr) -> Result<Option<PeerSockets>, Error> {
        let Some(tls) = &self.tls else { return Ok(None) };
        let fault = |error: TlsError| Error::Builder { field: "peers", reason: error.to_string() };
        let listen = format!("https://{own}")
            .parse::<Url>()
            .map_err(|error| Error::Builder { field: "peers", reason: error.to_string() })?;
        let (server, client) = (tls.server().map_err(fault)?, tls.client().map_err(fault)?);
        Ok(Some(PeerSockets::new(vec![listen], Some(server), Some(client))))
    }
}

/// FNV-1a, because it gives the same number on every machine.
fn hash(text: &str) -> u64 {
    hash_on(0xcbf2_9ce4_8422_2325, text.as_bytes())
}

fn hash_on(before: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(before, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

/// A formation of which this process runs one member.
#[derive(Debug)]
pub(crate) struct Apart {
    peers: Peers,
    layout: Layout,
    timing: Timing,
    history: History,
    seams: Seams,
    own: OnceLock<Own>,
}

/// The identity of this process's member.
#[derive(Clone, Copy, Debug)]
struct Own {
    cluster: ClusterId,
    id: MemberId,
    /// Whether it was added to an existing cluster and has not run yet.
    joins: bool,
}

impl Apart {
    pub(crate) fn new(
        peers: Peers,
        layout: Layout,
        timing: Timing,
        history: History,
        seams: Seams,
    ) -> Self {
        Self { peers, layout, timing, history, seams, own: OnceLock::new() }
    }

    fn id(&self) -> MemberId {
        self.own.get().map_or_else(|| Peers::id(&self.peers.own), |own| own.id)
    }

    /// Reads the identity from the data directory. For a new member it comes from the other members, or follows from
    /// its name.
    async fn find_own(&self) -> Result<Own, Error> {
        self.peers.address()?;
        let dir = self.layout.own_member(&self.seams)?;
        let (name, first) = (&self.peers.own, Peers::id(&self.peers.own));
        let before =
            owner(&self.seams.disk, &dir).map_err(|error| named(name, failed(first, &error)))?;
        Ok(match before {
            // If the directory belongs to a member of another name, opening it fails because of the id.
            Some((cluster, found)) => {
                let id = if Peers::number_of(name, found).is_some() { found } else { first };
                Own { cluster, id, joins: false }
            }
            None if self.peers.joins => {
                let (cluster, id) = self.peers.ask_cluster().await?;
                Own { cluster, id, joins: true }
            }
            None => Own { cluster: self.peers.cluster(), id: first, joins: false },
        })
    }
}

#[async_trait]
impl Formation for Apart {
    fn peers(&self) -> Option<&Peers> {
        Some(&self.peers)
    }

    async fn restore(&self, backup: &Path) -> Result<(), Error> {
        let id = Peers::id(&self.peers.own);
        self.peers.address()?;
        let dir = self.layout.own_member(&self.seams)?;
        if self.seams.disk.exists(&dir) {
            return Err(self.layout.in_use());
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
        let restored = restore_above(backup, REVISION_BUMP, dir, to, self.seams.clone()).await;
        restored.map_err(|error| named(&self.peers.own, failed(id, &error)))
    }

    async fn force_new_cluster(&self) -> Result<(), Error> {
        let (address, dir) = (self.peers.address()?, self.layout.own_member(&self.seams)?);
        let Own { cluster, id, .. } = self.find_own().await?;
        let options = MemberOptions::new(cluster, id, dir, address);
        let url = self.peers.url(address);
        let forced = quorate_member::force_new_cluster(options, url, self.seams.clone()).await;
        forced.map_err(|error| named(&self.peers.own, failed(id, &error)))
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
        let dir = self.layout.own_member(&self.seams)?;
        // Found out again: by the second start the member has a directory.
        let Own { cluster, joins, .. } = self.find_own().await?;
        let mut options = MemberOptions::new(cluster, id, dir, address).timing(self.timing);
        let peers = self.peers.urls(id);
        // Members may have moved to other addresses since the cluster was formed.
        options.addresses.clone_from(&peers);
        options = if joins { options.join() } else { options.peers(peers) };
        options.sockets = self.peers.sockets(address)?;
        let name = self.peers.own.clone();
        let member = DurableMember::start(options, self.history, &self.seams).await;
        let member = member.map_err(|error| named(&name, error))?;
        // Others cannot call an address that stands for any.
        let announcing = (!address.ip().is_unspecified() && address.port() != 0).then(|| {
            let (store, url) = (member.member.core().clone(), self.peers.url(address));
            spawn(announce(store, url, self.timing.election_max, self.seams.clock.clone()))
        });
        Ok(Arc::new(Patient { member, name, _announcing: announcing }))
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
                remind = clock.now() + REMIND;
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
struct Patient {
    member: DurableMember,
    name: String,
    _announcing: Option<Task<()>>,
}

impl Patient {
    /// Waits for a majority, and publishes this member's name.
    async fn majority(&self) -> Result<(), Error> {
        loop {
            match self.member.member.wait_ready(PATIENCE).await {
                Ok(_) => {
                    self.publish().await;
                    return Ok(());
                }
                Err(error) if error.is_transient() => {
                    tracing::warn!(%error, "waiting for a majority of the members");
                }
                Err(error) => return Err(failed(self.member.member.id(), &error)),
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
impl RunningMember for Patient {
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
        ready.map_err(|error| named(&self.name, error))
    }

    async fn all_read(&self, version: u8, clock: &dyn Clock) -> bool {
        self.member.all_read(version, clock).await
    }

    async fn failed(&self) -> Error {
        let failure = tokio::select! {
            failure = self.member.failed() => failure,
            removed = self.removed() => removed,
        };
        named(&self.name, failure)
    }

    async fn shut_down(&self) -> Result<(), Error> {
        self.member.shut_down().await.map_err(|error| named(&self.name, error))
    }

    async fn kill(&self) {
        self.member.kill().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_members_agree_who_is_who() {
        let address: SocketAddr = "10.0.0.1:2380".parse().unwrap();
        let members: BTreeMap<_, _> = ["a", "b", "c"].map(|name| (name.to_owned(), address)).into();
        let (a, b) = (Peers::new("a", members.clone()), Peers::new("b", members.clone()));
        assert_eq!(a.cluster(), b.cluster());
        assert_ne!(Peers::id("a"), Peers::id("b"));
        let next = Peers::successor("a", 2);
        assert_eq!((Peers::number_of("a", next), Peers::number_of("b", next)), (Some(2), None));
        let error = Peers::new("d", members).address().unwrap_err().to_string();
        assert!(error.contains("\"d\""), "{error}");
    }
}
