//! When an instance's member takes requests, from its own application and from other instances.
//!
//! A standby takes none, so it can be removed or fail at any time without a caller noticing. A member that is about to
//! take no more answers those that it has, and new ones go to the voters. So do those of a voter that is cut off from
//! a leader which others still reach.

use super::context::Context;
use super::state::Lineage;
use crate::raft::peer_member::PeerMember;
use crate::remote::serve_store;
use futures::future::join;
use quorate_member::MemberStore;
use quorate_seams::timeout;
use quorate_store::Store;
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

/// Longer than a member lets a request wait, with the default timing.
const FINISH_TIMEOUT: Duration = Duration::from_secs(8);

impl Context {
    /// Declares a member that has caught up as ready, and lets it take requests whenever it should.
    pub(super) async fn serve_requests(&self, member: &PeerMember, lineage: Lineage) -> Infallible {
        let core = member.core();
        loop {
            if !self.should_serve(core) {
                self.report_member(false);
                self.stand_by(core).await;
            }
            let service =
                serve_store(&*self.network, core.clone(), lineage.into(), &self.settings.seams);
            self.store.insert(core.id(), member);
            self.report_member(true);
            self.until_should_serve(core, false).await;
            // A closing instance has no other use for its store, and reads go on meanwhile.
            if !self.status.borrow().is_closing {
                self.store.remove(core.id());
                if self.status.borrow().is_cut_off {
                    self.store.note_cut_off();
                }
            }
            self.while_answerable(core, join(service.close(), self.store.finish_writes())).await;
        }
    }

    /// Waits until the member should serve, and has caught up on what it has missed while it was cut off.
    async fn stand_by(&self, member: &MemberStore) {
        let mut status = self.status.subscribe();
        loop {
            tokio::select! {
                biased;
                () = self.until_should_serve(member, true) => return,
                _ = status.wait_for(|it| it.is_cut_off) => {}
            }
            // A standby keeps the watches that were opened while it voted.
            self.store.note_cut_off();
            drop(status.wait_for(|it| !it.is_cut_off).await);
            let caught_up = async {
                while member.wait_ready(self.call_timeout()).await.is_err() {
                    self.clock().sleep(self.interval() / 4).await;
                }
            };
            tokio::select! {
                biased;
                // The next election may depend on this member, and the others have no newer state to offer.
                _ = status.wait_for(|it| it.is_leaderless) => {}
                () = caught_up => {}
            }
        }
    }

    /// Waits for requests that are under way, unless they have no chance of an answer.
    pub(super) async fn while_answerable(&self, store: &dyn Store, requests: impl Future) {
        let mut status = store.status_watch();
        let leader_lost = async {
            while status.wait_for(|it| it.leader.is_none()).await.is_ok() {
                let found = status.wait_for(|it| it.leader.is_some());
                if timeout(self.clock(), self.interval(), found).await.is_none() {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            _ = timeout(self.clock(), FINISH_TIMEOUT, requests) => {}
            () = leader_lost => {}
        }
    }

    fn report_member(&self, is_serving: bool) {
        self.status.send_modify(|status| {
            status.is_ready = true;
            status.is_serving = is_serving;
        });
        self.wake_driver.notify_one();
    }

    fn should_serve(&self, member: &MemberStore) -> bool {
        let is_voter = *member.consensus().votes().borrow();
        let status = self.status.borrow();
        (is_voter || self.own.needs_members) && !status.is_closing && !status.is_cut_off
    }

    async fn until_should_serve(&self, member: &MemberStore, expected: bool) {
        let mut votes = member.consensus().votes();
        let mut status = self.status.subscribe();
        while self.should_serve(member) != expected {
            tokio::select! {
                biased;
                Ok(()) = votes.changed() => {}
                Ok(()) = status.changed() => {}
                else => pending().await,
            }
        }
    }
}
