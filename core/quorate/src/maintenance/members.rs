//! The members of the store, and membership changes for members with processes of their own.

use super::Maintenance;
use crate::Error;
use quorate_embedded::Membership;
use quorate_member::{ClusterMember, Member};
use std::net::SocketAddr;

impl Maintenance<'_> {
    /// All members of the store, including those in other processes; voters come first. Empty if the store is kept in
    /// memory.
    pub async fn members(&self) -> Vec<ClusterMember> {
        let running = self.inner().running();
        running.iter().find_map(|one| one.durable()).map(Member::members).unwrap_or_default()
    }

    /// Adds a member with this name and peer address. Start its process afterwards, with [`Peers::join`](crate::Peers::join). It becomes a
    /// voter as soon as it has caught up.
    ///
    /// # Errors
    /// Name or address belong to another member. Or all members of this cluster share one process: their number is
    /// fixed when the cluster is created.
    pub async fn add_member(&self, name: &str, address: SocketAddr) -> Result<(), Error> {
        Ok(self.membership()?.add(name, address).await?)
    }

    /// Promotes an added member to a voter now, instead of when it asks for it.
    ///
    /// # Errors
    /// It has not caught up yet, or as for [`Self::add_member`].
    pub async fn promote_member(&self, name: &str) -> Result<(), Error> {
        Ok(self.membership()?.promote(name).await?)
    }

    /// Removes a member permanently: its data directory cannot be used again. In its process,
    /// [`Cluster::failed`](crate::Cluster::failed) returns.
    ///
    /// # Errors
    /// The remaining members would have no running majority, or as for [`Self::add_member`].
    pub async fn remove_member(&self, name: &str) -> Result<(), Error> {
        Ok(self.membership()?.remove(name).await?)
    }

    /// Replaces a member whose data directory is lost by a new member of the same name. Start its process afterwards,
    /// with [`Peers::join`](crate::Peers::join) and an empty directory. The new member has the address of the old one unless another is
    /// given. If this call is interrupted, repeat it.
    ///
    /// # Errors
    /// As for [`Self::remove_member`] and [`Self::add_member`].
    pub async fn replace_member(
        &self,
        name: &str,
        address: Option<SocketAddr>,
    ) -> Result<(), Error> {
        Ok(self.membership()?.replace(name, address).await?)
    }

    /// Transfers leadership to another member, for example before the machine of the current leader is shut down.
    ///
    /// # Errors
    /// The current leader is not in this process, or the other member does not take over in time.
    pub async fn move_leader(&self, name: &str) -> Result<(), Error> {
        Ok(self.membership()?.move_leader(name).await?)
    }

    /// Replaces the authority of the peer certificates, and revokes all tokens of servers. The new authority takes over
    /// once every member has seen it; nothing is interrupted. The cluster replaces it by itself once a year.
    ///
    /// # Errors
    /// The servers of this cluster do not join with a token, or no leader answers.
    pub async fn rotate_peer_authority(&self) -> Result<(), Error> {
        Ok(self.server()?.rotate(&self.any()?).await?)
    }

    pub(crate) fn server(&self) -> Result<quorate_embedded::Server, Error> {
        let reason =
            "the servers of this cluster do not join with a token: start them with `advertise`";
        self.handle.launcher.server().ok_or_else(|| Error::other(reason))
    }

    fn membership(&self) -> Result<Membership, Error> {
        let clock = self.handle.instance.clock();
        Ok(Membership::new(self.any()?, &*self.handle.launcher, clock))
    }
}
