//! Members of the cluster and changes to them, which any member accepts.

use crate::member_store::MemberStore;
use quorate_raft::{ClusterMember, MembershipChange, MembershipError, Role};
use quorate_types::MemberId;
use std::time::Duration;

/// Pause between two requests for promotion.
const PROMOTE_INTERVAL: Duration = Duration::from_millis(200);

/// All members after a change, or why nothing changed.
type Changed = Result<Vec<ClusterMember>, MembershipError>;

impl MemberStore {
    /// All members as this one knows them, voters first.
    #[must_use]
    pub fn members(&self) -> Vec<ClusterMember> {
        self.inner.consensus.members()
    }

    /// Adds a member as a learner, which receives all entries but has no vote. Start it with
    /// `MemberOptions::join` and the same id and address. Idempotent.
    ///
    /// # Errors
    /// The id or the address belongs to another member, or no leader could be reached.
    pub async fn add_learner(&self, id: MemberId, addr: impl Into<String> + Send) -> Changed {
        self.change(MembershipChange::Add { id, addr: addr.into(), joining: false }).await
    }

    /// As [`MemberStore::add_learner`], for a member that requests its own promotion once it has
    /// caught up; see [`MemberStore::ask_for_vote`].
    ///
    /// # Errors
    /// As [`MemberStore::add_learner`].
    pub async fn add_joining(&self, id: MemberId, addr: impl Into<String> + Send) -> Changed {
        self.change(MembershipChange::Add { id, addr: addr.into(), joining: true }).await
    }

    /// Publishes this member's name and client URLs to the cluster.
    ///
    /// # Errors
    /// This member was removed, or no leader could be reached.
    pub async fn publish(
        &self,
        name: impl Into<String> + Send,
        client_urls: Vec<String>,
    ) -> Changed {
        let (id, name) = (self.id(), name.into());
        self.change(MembershipChange::Publish { id, name, client_urls }).await
    }

    /// Promotes a learner to voter.
    ///
    /// # Errors
    /// [`MembershipError::NotReady`] until it has nine tenths of the log, as in etcd;
    /// [`MembershipError::Unhealthy`] if too few voters would be reachable.
    pub async fn promote(&self, id: MemberId) -> Changed {
        self.change(MembershipChange::Promote { id }).await
    }

    /// Requests promotion until this member is a voter. Returns at once if it is one already or is
    /// meant to stay a learner. For members added with [`MemberStore::add_joining`].
    pub async fn ask_for_vote(&self) {
        let clock = &self.inner.seams.clock;
        loop {
            let own = self.members().into_iter().find(|known| known.id == self.id());
            match own {
                Some(own) if own.role == Role::Learner && own.joining => {}
                // This member has just started and has not received the membership yet.
                None => {
                    clock.sleep(PROMOTE_INTERVAL).await;
                    continue;
                }
                Some(_) => return,
            }
            match self.promote(self.id()).await {
                Ok(_) | Err(MembershipError::NotLearner { .. }) => {
                    tracing::info!("this member has caught up and is now a voter");
                    return;
                }
                Err(error) => {
                    tracing::debug!(%error, "this member is not a voter yet");
                    clock.sleep(PROMOTE_INTERVAL).await;
                }
            }
        }
    }

    /// Removes a member for good; its id must not be used again. A leader can remove itself: it
    /// hands leadership over first.
    ///
    /// # Errors
    /// It is the last voter, or too few of the remaining voters are reachable.
    pub async fn remove(&self, id: MemberId) -> Changed {
        self.remove_with(id, false).await
    }

    /// As [`MemberStore::remove`], even if too few of the remaining voters are reachable. The
    /// cluster may lose its quorum by this.
    ///
    /// # Errors
    /// It is the last voter, or no leader could be reached.
    pub async fn remove_by_force(&self, id: MemberId) -> Changed {
        self.remove_with(id, true).await
    }

    async fn remove_with(&self, id: MemberId, force: bool) -> Changed {
        if id == self.id() {
            self.hand_over().await;
        }
        self.change(MembershipChange::Remove { id, force }).await
    }

    /// Replaces a lost member: removes it, then adds the new one as [`MemberStore::add_joining`]
    /// does, at the same or another address. If interrupted, call it again with the same ids;
    /// completed steps are not repeated.
    ///
    /// # Errors
    /// As [`MemberStore::remove`] and [`MemberStore::add_joining`].
    pub async fn replace(
        &self,
        lost: MemberId,
        id: MemberId,
        addr: impl Into<String> + Send,
    ) -> Changed {
        match self.remove(lost).await {
            // Removed by an earlier attempt.
            Ok(_) | Err(MembershipError::NotFound { .. }) => self.add_joining(id, addr).await,
            Err(refused) => Err(refused),
        }
    }

    /// Records that a member has moved to another address, or is about to.
    ///
    /// If the leader restarts at a new address, it keeps leading while the others still look for it
    /// at the old one. In that case call this on the leader itself, or record the move beforehand.
    ///
    /// # Errors
    /// There is no such member, or the address belongs to another one.
    pub async fn relocate(&self, id: MemberId, addr: impl Into<String> + Send) -> Changed {
        self.change(MembershipChange::Move { id, addr: addr.into() }).await
    }

    async fn change(&self, change: MembershipChange) -> Changed {
        self.inner.consensus.change_members(change).await
    }
}
