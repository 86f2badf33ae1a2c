//! Membership changes, for members with processes of their own.

use super::server::{Registry, Server};
use super::{Peers, raft_member};
use crate::{Error, MemberLauncher, RunningMember};
use quorate_member::{ClusterMember, Member};
use quorate_seams::{SharedClock, timeout};
use quorate_store::{Compare, RangeRequest, Store, Txn};
use quorate_types::MemberId;
use serde_json::json;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Records how many members each name has had. Ids are never reused, because the other members remember the log of an
/// id.
const NUMBERS: &str = "/quorate/members/";
/// Records an unfinished replacement of a member, so that an interrupted call can be repeated.
const REPLACED: &str = "/quorate/replaced/";
/// How long a transfer of leadership may take.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

/// Changes the members of a cluster by their names.
#[derive(Debug)]
pub struct Membership {
    running: Arc<dyn RunningMember>,
    scheme: Option<&'static str>,
    server: Option<Server>,
    clock: SharedClock,
}

impl Membership {
    /// Proposes changes through a member that this launcher has started.
    pub fn new(
        running: Arc<dyn RunningMember>,
        launcher: &dyn MemberLauncher,
        clock: SharedClock,
    ) -> Self {
        Self { running, scheme: launcher.peer_scheme(), server: launcher.server(), clock }
    }

    /// Adds a member as a learner.
    #[quorate_macros::boxed]
    pub async fn add(&self, name: &str, address: SocketAddr) -> Result<(), Error> {
        self.check_added_by_hand()?;
        let address = self.url(address)?;
        let id = match self.find(name).await? {
            // This is harmless to repeat; a different address is rejected.
            Some(present) => present.id,
            None => Peers::successor(name, self.next_number(name).await?),
        };
        let added = raft_member(&self.running, "extended")?.core().add_joining(id, address).await;
        added.map(drop).map_err(|error| Error::member(id, error).named(name))
    }

    /// Promotes a learner to a voter.
    #[quorate_macros::boxed]
    pub async fn promote(&self, name: &str) -> Result<(), Error> {
        let id = self.member(name).await?.id;
        let promoted = raft_member(&self.running, "extended")?.promote(id).await;
        promoted.map(drop).map_err(|error| Error::member(id, error).named(name))
    }

    /// Removes a member permanently.
    #[quorate_macros::boxed]
    pub async fn remove(&self, name: &str) -> Result<(), Error> {
        let id = self.member(name).await?.id;
        // This comes first, because the removal may stop the only member in this process.
        self.running.reserve().txn(Txn::delete(format!("{REPLACED}{name}"))).await?;
        let member = raft_member(&self.running, "reduced")?;
        member.remove(id).await.map_err(|error| Error::member(id, error).named(name))?;
        if let Some(server) = self.server.as_ref().filter(|_| id != member.id()) {
            // Clients forget the server now, instead of at the next regular check.
            server.sync_soon();
        }
        Ok(())
    }

    /// Replaces a member by a new one of the same name. An interrupted call can be repeated.
    #[quorate_macros::boxed]
    pub async fn replace(&self, name: &str, address: Option<SocketAddr>) -> Result<(), Error> {
        self.check_added_by_hand()?;
        let (lost, next, address) = self.replacement(name, address).await?;
        let replaced =
            raft_member(&self.running, "changed")?.core().replace(lost, next, address).await;
        replaced.map_err(|error| Error::member(next, error).named(name))?;
        self.running.reserve().txn(Txn::delete(format!("{REPLACED}{name}"))).await?;
        Ok(())
    }

    /// Transfers leadership from this process's member to another one.
    #[quorate_macros::boxed]
    pub async fn move_leader(&self, name: &str) -> Result<(), Error> {
        let next = self.member(name).await?;
        let member = raft_member(&self.running, "made the leader")?;
        let status = member.status();
        if status.leader == Some(next.id) {
            return Ok(());
        }
        if status.leading().is_none() {
            let members = self.members();
            let leader = members.into_iter().find(|one| Some(one.id) == status.leader);
            let leader = leader.map_or("another member".to_owned(), |one| label(&one));
            let reason = format!("is not the leader: send the request to the server of {leader}");
            return Err(Error::Member { member: member.id(), reason, source: None });
        }
        member.transfer_leadership(next.id).await;
        let mut status = member.status_watch();
        let moved = status.wait_for(|status| status.leader == Some(next.id));
        match timeout(&*self.clock, TRANSFER_TIMEOUT, moved).await {
            Some(Ok(_)) => Ok(()),
            _ => {
                let reason =
                    "did not take over in time: it may be down or lagging behind".to_owned();
                Err(Error::Member { member: next.id, reason, source: None }.named(name))
            }
        }
    }

    fn scheme(&self) -> Result<&'static str, Error> {
        self.scheme.ok_or_else(|| {
            let reason = "the members of this cluster share one process, so their number is fixed: start it \
                          with `advertise` to let servers join, or restore a backup with another number of members";
            Error::Setting { field: "members", reason: reason.to_owned() }
        })
    }

    fn url(&self, address: SocketAddr) -> Result<String, Error> {
        Ok(format!("{}{address}", self.scheme()?))
    }

    /// Fails if servers join this cluster with a token: a member that is added by hand would get no certificate.
    fn check_added_by_hand(&self) -> Result<(), Error> {
        if self.server.is_none() {
            return Ok(());
        }
        let reason = "servers join this cluster with a token: remove a lost one, and start its successor with `join`";
        Err(Error::Refused { reason: reason.to_owned() })
    }

    fn members(&self) -> Vec<ClusterMember> {
        self.running.durable().map(Member::members).unwrap_or_default()
    }

    /// The current member with this name, if there is one.
    async fn find(&self, name: &str) -> Result<Option<ClusterMember>, Error> {
        self.scheme()?;
        // The member in this process may lag behind. Once it has answered this read, it has caught up.
        let read =
            self.running.reserve().range(RangeRequest::key(format!("{REPLACED}{name}"))).await;
        let member = raft_member(&self.running, "asked for the other members")?;
        read.map_err(|error| member.core().explain(error))?;
        let members = member.members();
        // Members that joined with a token, or began in one process, have ids that do not follow from their names.
        let is_named =
            |one: &ClusterMember| label(one) == name || Peers::number_of(name, one.id).is_some();
        let admitted =
            Registry::read(&self.running.reserve()).await?.and_then(|it| it.member(name));
        Ok(members.into_iter().find(|one| is_named(one) || Some(one.id) == admitted))
    }

    async fn member(&self, name: &str) -> Result<ClusterMember, Error> {
        self.find(name).await?.ok_or_else(|| self.missing(name))
    }

    fn missing(&self, name: &str) -> Error {
        let names: Vec<String> = self.members().iter().map(label).collect();
        let reason = format!("there is no member {name:?}, the members are {}", names.join(", "));
        Error::Member { member: Peers::id(name), reason, source: None }
    }

    /// The member to replace, its successor and the address: from the record of an interrupted call, or newly recorded.
    async fn replacement(
        &self,
        name: &str,
        address: Option<SocketAddr>,
    ) -> Result<(MemberId, MemberId, String), Error> {
        let address = address.map(|address| self.url(address)).transpose()?;
        let (key, store) = (format!("{REPLACED}{name}"), self.running.reserve());
        loop {
            let present = self.find(name).await?;
            let found = store.range(RangeRequest::key(key.clone())).await?;
            let noted = found.kvs.first();
            let begun =
                noted.and_then(|kv| serde_json::from_slice::<(u64, u64, String)>(&kv.value).ok());
            if let Some((lost, next, before)) = begun {
                let goes_on = present.as_ref().is_none_or(|present| {
                    // A successor that has published its name has run: now it is the one whose directory is lost.
                    present.id.0 == lost || (present.id.0 == next && present.name.is_empty())
                });
                if goes_on {
                    return Ok((MemberId(lost), MemberId(next), address.unwrap_or(before)));
                }
            }
            let Some(lost) = present else { return Err(self.missing(name)) };
            let next = Peers::successor(name, self.next_number(name).await?);
            let address = address.clone().unwrap_or(lost.addr);
            let unchanged = noted.map(|kv| kv.mod_revision).unwrap_or_default();
            let value = json!([lost.id.0, next.0, address]).to_string();
            let note =
                Txn::put(key.clone(), value).when(Compare::mod_revision(key.clone(), unchanged));
            if store.txn(note).await?.succeeded {
                return Ok((lost.id, next, address));
            }
        }
    }

    /// A number that no member with this name has had. The members that formed the cluster have number 0.
    async fn next_number(&self, name: &str) -> Result<u32, Error> {
        let (key, store) = (format!("{NUMBERS}{name}"), self.running.reserve());
        loop {
            let found = store.range(RangeRequest::key(key.clone())).await?;
            let noted = found.kvs.first();
            let number = noted.and_then(|kv| std::str::from_utf8(&kv.value).ok()?.parse().ok());
            let (number, revision) = (number.unwrap_or(1), noted.map(|kv| kv.mod_revision));
            let unchanged = Compare::mod_revision(key.clone(), revision.unwrap_or_default());
            let note = Txn::put(key.clone(), (number + 1).to_string()).when(unchanged);
            if store.txn(note).await?.succeeded {
                return Ok(number);
            }
        }
    }
}

/// The name of a member, or its address until it has published its name.
fn label(member: &ClusterMember) -> String {
    if member.name.is_empty() { member.addr.clone() } else { member.name.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Layout, MemberSettings, PeerLauncher};
    use quorate_seams::Seams;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn an_interrupted_replacement_resumes() {
        let (dir, seams) = (tempfile::tempdir().unwrap(), Seams::system());
        let addresses = quorate_seams::unused_loopback(2).unwrap();
        let peers = Peers::new("a", [("a".to_owned(), addresses[0])].into());
        let (layout, clock) = (Layout::new(dir.path()), seams.clock.clone());
        let settings = MemberSettings::new(layout, Default::default(), Default::default(), seams);
        let launcher = PeerLauncher::new(peers, settings);
        let running = launcher.start(Peers::id("a")).await.unwrap();
        running.ready(TRANSFER_TIMEOUT).await.unwrap();
        let membership = Membership::new(running.clone(), &launcher, clock);
        membership.add("b", addresses[1]).await.unwrap();

        let (lost, next, address) = membership.replacement("b", None).await.unwrap();
        raft_member(&running, "reduced").unwrap().remove(lost).await.unwrap();
        assert!(membership.member("b").await.is_err());
        membership.replace("b", None).await.unwrap();
        let member = membership.member("b").await.unwrap();
        assert_eq!((member.id, member.addr), (next, address));

        membership.replace("b", None).await.unwrap();
        assert_ne!(membership.member("b").await.unwrap().id, next, "it was lost once more");
        running.shut_down().await.unwrap();
    }
}
