//! Launchers start the members of a cluster, whatever kind of store these are.

use crate::Error;
use async_trait::async_trait;
use quorate_machine::Proposer;
use quorate_store::SharedStore;
use quorate_types::MemberId;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Starts the members of one cluster that run in this process.
#[async_trait]
pub trait MemberLauncher: Send + Sync + fmt::Debug {
    /// The ids of these members.
    fn ids(&self) -> Vec<MemberId>;
    /// Starts a member. The first start helps to form the cluster; later ones rejoin it.
    async fn start(&self, id: MemberId) -> Result<Arc<dyn RunningMember>, Error>;
    /// Restores a backup into a data directory that has no store.
    async fn restore(&self, backup: &std::path::Path) -> Result<(), Error> {
        self.restore_in_place(backup).await
    }
    /// Restores a backup, and sets the store aside that the data directory has. After an error, nothing has changed.
    async fn restore_in_place(&self, _: &std::path::Path) -> Result<(), Error> {
        let reason = "only a member that has a process of its own can be restored alone".to_owned();
        Err(Error::Setting { field: "peers", reason })
    }
    /// Makes this process's member, which must be stopped, the only one of its cluster.
    async fn force_new_cluster(&self) -> Result<(), Error> {
        let reason = "only a member that has a process of its own can be left alone".to_owned();
        Err(Error::Setting { field: "peers", reason })
    }
    /// Finds out the ids of this process's members. Called before [`Self::ids`] is used.
    async fn settle(&self) -> Result<(), Error> {
        Ok(())
    }
    /// What precedes an address in the URL of a peer; `None` if all members share this process.
    fn peer_scheme(&self) -> Option<&'static str> {
        None
    }
    /// The name of this process's member and the host at which others reach it; `None` if all members share this
    /// process.
    fn name_and_host(&self) -> Option<(String, String)> {
        None
    }
    /// The first revision after the latest restore or forced cluster, if that is known.
    #[cfg(feature = "raft")]
    fn restored_at(&self) -> Option<quorate_types::Revision> {
        self.server()?.restored_at()
    }
    /// What turns a revision since that restore into a number that follows the clock, and so is above those of all earlier
    /// restores. It is 0 where the revisions themselves do.
    #[cfg(feature = "raft")]
    fn epoch_offset(&self) -> i64 {
        0
    }
    /// How many servers vote, if the leader decides that.
    #[cfg(feature = "raft")]
    #[doc(hidden)]
    fn voter_policy(&self) -> Option<crate::VoterPolicy> {
        None
    }
    /// What admits other servers, if they join with a token. It exists once [`Self::settle`] has returned.
    #[cfg(feature = "raft")]
    fn server(&self) -> Option<crate::Server> {
        None
    }
}

/// The running members of this process.
pub type Members = BTreeMap<MemberId, Arc<dyn RunningMember>>;

/// A running member. It compacts the store's history while it leads.
#[async_trait]
pub trait RunningMember: Send + Sync + fmt::Debug {
    /// The store as seen by this member.
    fn store(&self) -> SharedStore;
    /// The same for control plane and maintenance, whose writes a full store still accepts.
    fn reserve(&self) -> SharedStore {
        self.store()
    }
    /// What carries out commands of the application's state machines.
    fn proposer(&self) -> Option<Arc<dyn Proposer>> {
        #[cfg(feature = "raft")]
        if let Some(member) = self.durable() {
            return Some(Arc::new(member.core().clone()));
        }
        None
    }
    /// Whether it rejects writes that would make the store grow.
    fn is_full(&self) -> bool {
        #[cfg(feature = "raft")]
        if let Some(member) = self.durable() {
            return member.is_full();
        }
        false
    }
    /// The member of the replicated store; `None` if the store is kept in memory.
    #[cfg(feature = "raft")]
    fn durable(&self) -> Option<&quorate_member::Member> {
        None
    }
    /// Waits until the member knows the leader and has caught up with it.
    async fn ready(&self, limit: Duration) -> Result<(), Error>;
    /// Waits until the member has failed permanently, and returns the reason. Never returns if that does not happen.
    async fn failed(&self) -> Error {
        std::future::pending().await
    }
    /// Stops it in order.
    async fn shut_down(&self) -> Result<(), Error>;
    /// Stops it as a crash would.
    async fn kill(&self);
}
