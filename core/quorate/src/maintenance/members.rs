//! The members of the store, and membership changes for members with processes of their own.

use super::Maintenance;
use super::durable::durable;
use crate::durable::{failed, named};
use crate::{Error, Peers};
use quorate_member::{ClusterMember, Member};
use quorate_seams::timeout;
use quorate_store::{Compare, RangeRequest, Store, Txn};
use quorate_types::MemberId;
use serde_json::json;
use std::net::SocketAddr;
use std::time::Duration;

/// Records how many members each name has had. Ids are never reused, because the other members remember the log of an
/// id.
const NUMBERS: &str = "/quorate/members/";
/// Records an unfinished replacement of a member, so that an interrupted call can be repeated.
const REPLACED: &str = "/quorate/replaced/";
/// How long a transfer of leadership may take.
const HANDOVER: Duration = Duration::from_secs(10);

impl Maintenance<'_> {
    /// All members of the store, including those in other processes; voters come first. Empty if the store is kept in
    /// memory.
    pub async fn members(&self) -> Vec<ClusterMember> {
        let running = self.running().await;
        running.iter().find_map(|one| one.durable()).map(Member::members).unwrap_or_default()
    }

    /// The store's leader, as far as this process knows.
    #[cfg(feature = "server")]
    pub(crate) fn leader(&self) -> Option<MemberId> {
        self.upkeep.objects.store().status().leader
    }

    /// Adds a member with this name and peer address. Start its process afterwards, with [`Peers::join`]. It becomes a
    /// voter as soon as it has caught up.
    ///
    /// # Errors
    /// Name or address belong to another member. Or all members of this cluster share one process: their number is
    /// fixed when the cluster is created.
    pub async fn add_member(&self, name: &str, address: SocketAddr) -> Result<(), Error> {
        let address = self.peers()?.url(address);
        self.add(name, address).await
    }

    /// Promotes an added member to a voter now, instead of when it asks for it.
    ///
    /// # Errors
    /// It has not caught up yet, or as for [`Self::add_member`].
    pub async fn promote_member(&self, name: &str) -> Result<(), Error> {
        let id = self.member(name).await?.id;
        let running = self.any().await?;
        let promoted = durable(&running, "extended")?.promote(id).await;
        promoted.map(drop).map_err(|error| named(name, failed(id, &error)))
    }

    /// Removes a member permanently: its data directory cannot be used again. In its process,
    /// [`Cluster::failed`](crate::Cluster::failed) returns.
    ///
    /// # Errors
    /// The remaining members would have no running majority, or as for [`Self::add_member`].
    pub async fn remove_member(&self, name: &str) -> Result<(), Error> {
        let id = self.member(name).await?.id;
        let running = self.any().await?;
        // This comes first, because the removal may stop the only member in this process.
        running.reserve().txn(Txn::delete(format!("{REPLACED}{name}"))).await?;
        let removed = durable(&running, "reduced")?.remove(id).await;
        removed.map(drop).map_err(|error| named(name, failed(id, &error)))
    }

    /// Replaces a member whose data directory is lost by a new member of the same name. Start its process afterwards,
    /// with [`Peers::join`] and an empty directory. The new member has the address of the old one unless another is
    /// given. If this call is interrupted, repeat it.
    ///
    /// # Errors
    /// As for [`Self::remove_member`] and [`Self::add_member`].
    pub async fn replace_member(
        &self,
        name: &str,
        address: Option<SocketAddr>,
    ) -> Result<(), Error> {
        let (lost, next, address) = self.replacement(name, address).await?;
        let running = self.any().await?;
        let replaced = durable(&running, "changed")?.core().replace(lost, next, address).await;
        replaced.map_err(|error| named(name, failed(next, &error)))?;
        running.reserve().txn(Txn::delete(format!("{REPLACED}{name}"))).await?;
        Ok(())
    }

    /// Transfers leadership to another member, for example before the machine of the current leader is shut down.
    ///
    /// # Errors
    /// The current leader is not in this process, or the other member does not take over in time.
    pub async fn move_leader(&self, name: &str) -> Result<(), Error> {
        let next = self.member(name).await?;
        let running = self.any().await?;
        let member = durable(&running, "made the leader")?;
        let status = member.status();
        if status.leader == Some(next.id) {
            return Ok(());
        }
        if status.leading().is_none() {
            let members = self.members().await;
            let leader = members.into_iter().find(|one| Some(one.id) == status.leader);
            let leader = leader.map_or("another member".to_owned(), |one| label(&one));
            let reason = format!("is not the leader: send the request to the server of {leader}");
            return Err(Error::Member { member: member.id(), reason });
        }
        member.transfer_leadership(next.id).await;
        let mut status = member.status_watch();
        let moved = status.wait_for(|status| status.leader == Some(next.id));
        match timeout(&*self.upkeep.objects.seams().clock, HANDOVER, moved).await {
            Some(Ok(_)) => Ok(()),
            _ => {
                let reason =
                    "did not take over in time: it may be down or lagging behind".to_owned();
                Err(named(name, Error::Member { member: next.id, reason }))
            }
        }
    }

    fn peers(&self) -> Result<&Peers, Error> {
        self.upkeep.formation.peers().ok_or_else(|| {
            let reason = "the members of this cluster share one process, so their number is fixed: to \
                          change it, restore a backup with another number of members";
            Error::Builder { field: "members", reason: reason.to_owned() }
        })
    }

    /// The current member with this name, if there is one.
    async fn find(&self, name: &str) -> Result<Option<ClusterMember>, Error> {
        self.peers()?;
        let running = self.any().await?;
        // The member in this process may lag behind. Once it has answered this read, it has caught up.
        running.reserve().range(RangeRequest::key(format!("{REPLACED}{name}"))).await?;
        let members = durable(&running, "asked for the other members")?.members();
        Ok(members.into_iter().find(|one| Peers::number_of(name, one.id).is_some()))
    }

    async fn member(&self, name: &str) -> Result<ClusterMember, Error> {
        match self.find(name).await? {
            Some(found) => Ok(found),
            None => Err(self.missing(name).await),
        }
    }

    async fn missing(&self, name: &str) -> Error {
        let names: Vec<String> = self.members().await.iter().map(label).collect();
        let reason = format!("there is no member {name:?}, the members are {}", names.join(", "));
        Error::Member { member: Peers::id(name), reason }
    }

    /// The member to replace, its successor and the address: from the record of an interrupted call, or newly recorded.
    async fn replacement(
        &self,
        name: &str,
        address: Option<SocketAddr>,
    ) -> Result<(MemberId, MemberId, String), Error> {
        let address = address.map(|address| self.peers().map(|peers| peers.url(address)));
        let address = address.transpose()?;
        let (key, store) = (format!("{REPLACED}{name}"), self.any().await?.reserve());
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
            let Some(lost) = present else { return Err(self.missing(name).await) };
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

    async fn add(&self, name: &str, address: String) -> Result<(), Error> {
        let id = match self.find(name).await? {
            // This is harmless to repeat; a different address is rejected.
            Some(present) => present.id,
            None => Peers::successor(name, self.next_number(name).await?),
        };
        let running = self.any().await?;
        let added = durable(&running, "extended")?.core().add_joining(id, address).await;
        added.map(drop).map_err(|error| named(name, failed(id, &error)))
    }

    /// A number that no member with this name has had. The members that formed the cluster have number 0.
    async fn next_number(&self, name: &str) -> Result<u32, Error> {
        let (key, store) = (format!("{NUMBERS}{name}"), self.any().await?.reserve());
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
    use crate::Cluster;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_replacement_that_was_interrupted_goes_on() {
        let dir = tempfile::tempdir().unwrap();
        let addresses = quorate_seams::unused_loopback(2).unwrap();
        let peers = Peers::new("a", [("a".to_owned(), addresses[0])].into());
        let cluster = Cluster::builder().data_dir(dir.path()).peers(peers).bare().start();
        let cluster = cluster.await.unwrap();
        let maintenance = cluster.maintenance();
        maintenance.add_member("b", addresses[1]).await.unwrap();

        let (lost, next, address) = maintenance.replacement("b", None).await.unwrap();
        let running = maintenance.any().await.unwrap();
        durable(&running, "reduced").unwrap().remove(lost).await.unwrap();
        assert!(maintenance.member("b").await.is_err());
        maintenance.replace_member("b", None).await.unwrap();
        let member = maintenance.member("b").await.unwrap();
        assert_eq!((member.id, member.addr), (next, address));

        maintenance.replace_member("b", None).await.unwrap();
        assert_ne!(maintenance.member("b").await.unwrap().id, next, "it was lost once more");

        cluster.kill_member(Peers::id("a")).await.unwrap();
        let unknown = maintenance.find("b").await.unwrap_err().to_string();
        assert!(unknown.contains("no member of the store runs"), "{unknown}");
        cluster.shutdown().await.unwrap();
    }
}
