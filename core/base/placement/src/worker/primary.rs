//! A replica's side of the primary's role.
//!
//! Any replica that has acquired its grant claims a vacant role, so a failover waits neither for the
//! controller nor for a preparation. For balance, the role moves as a replica does.
//!
//! Invariants: only the owner of a replica has the role. It gives the role up only after the role's
//! task has ended, and at the latest in the write that releases the replica.

use super::driver::Driver;
use super::task::RunningTask;
use crate::assignment::{Channels, TaskFn};
use crate::follow::{find, until};
use crate::item::{Item, Phase, Row, StoredGrant};
use crate::keys::PRIMARY;
use crate::writes;
use quorate_store::{Compare, Txn};
use quorate_types::Revision;
use std::sync::Arc;
use tokio::sync::watch;

impl Driver {
    /// Runs the role's task whenever this replica has the role. It returns once `is_ending` is set
    /// and that task has ended, and sets it if the task fails.
    pub(super) async fn serve_as_primary(
        &self,
        replica: &RunningTask,
        delivered: &watch::Sender<Row>,
        is_ending: &watch::Sender<bool>,
    ) -> Result<(), String> {
        loop {
            let role = tokio::select! {
                biased;
                () = until(is_ending, |is_ending| *is_ending) => return Ok(()),
                role = self.acquire_role(replica, delivered) => role,
            };
            let created = delivered.borrow().created;
            Box::pin(self.hold_role(replica, &role, created, is_ending)).await?;
        }
    }

    async fn acquire_role(
        &self,
        replica: &RunningTask,
        delivered: &watch::Sender<Row>,
    ) -> StoredGrant {
        let grant = find(&replica.channels.grant, Clone::clone).await;
        let own = |item: &Item| item.grant(PRIMARY).filter(|it| it.lease == self.lease).cloned();
        let role = tokio::select! {
            biased;
            role = self.find(own) => role,
            never = self.ask_for_role(grant.stored()) => match never {},
        };
        // If the item was removed, the replica is about to end.
        let modified = Box::pin(self.row_revision(role.revision)).await;
        until(delivered, |row| modified.is_some_and(|modified| row.modified >= modified)).await;
        role
    }

    async fn ask_for_role(&self, grant: &StoredGrant) -> std::convert::Infallible {
        loop {
            let (request, revision) = find(&self.changed, |()| {
                let view = self.context.view.borrow();
                Some((self.role_request(&view.item(&self.key), grant)?, view.control.revision))
            })
            .await;
            Box::pin(self.worker.write(request)).await;
            until(&self.context.view, |view| view.control.revision > revision).await;
        }
    }

    /// The write that claims a vacant role, or accepts one that is offered.
    fn role_request(&self, item: &Item, grant: &StoredGrant) -> Option<Txn> {
        let keys = &self.context.keys;
        let offer = item.successor(PRIMARY).filter(|moving| moving.lease == self.lease);
        if item.primary.is_some() {
            return offer.filter(|it| it.phase == Phase::Preparing).map(|it| self.readiness(it));
        }
        if offer.is_none() && !self.context.item_type.policy.has_primary() {
            return None;
        }
        let role = keys.grant(&self.key, PRIMARY);
        let claim = Txn::ops([
            writes::put_grant(role.clone(), self.lease),
            self.delete_own(keys.move_of(&self.key)),
        ]);
        let has_replica =
            Compare::mod_revision(keys.grant(&self.key, grant.replica), grant.revision);
        Some(claim.when(Compare::absent(role)).when(has_replica))
    }

    /// Runs the role's task once, and hands the role over unless the whole replica ends.
    async fn hold_role(
        &self,
        replica: &RunningTask,
        role: &StoredGrant,
        created: Revision,
        is_ending: &watch::Sender<bool>,
    ) -> Result<(), String> {
        let task = self.start_role(&replica.channels);
        task.give(role.clone(), created);
        let is_gone = |item: &Item| item.grant(PRIMARY) != Some(role);
        let outcome = tokio::select! {
            biased;
            error = task.failed() => {
                is_ending.send_replace(true);
                Err(error)
            }
            () = until(is_ending, |is_ending| *is_ending) => Ok(()),
            () = self.until(|item| is_gone(item) || item.ready_successor(role).is_some()) => Ok(()),
        };
        let is_replaced =
            |item: &Item| item.row.as_ref().is_some_and(|row| row.created > role.revision);
        self.revoke(&task, |item| is_gone(item) || is_replaced(item)).await;
        task.stop().await;
        let hand_over = async {
            self.worker.write(self.hand_over(role, self.item().ready_successor(role))).await;
            self.until(is_gone).await;
        };
        tokio::select! {
            biased;
            () = until(is_ending, |is_ending| *is_ending) => {}
            () = hand_over => {}
        }
        outcome
    }

    fn start_role(&self, replica: &Channels) -> RunningTask {
        let on_primary = replica.on_primary.clone();
        let create: Arc<TaskFn> = Arc::new(move |channels| {
            let on_primary = on_primary.clone();
            Box::pin(async move {
                let role = find(&channels.grant, Clone::clone).await;
                let task = find(&on_primary, Clone::clone).await;
                task(role).await
            })
        });
        let channels =
            Channels::new(self.key.clone(), replica.replica, replica.value.borrow().clone());
        RunningTask::start(&self.worker, create, Channels { is_primary: true, ..channels })
    }
}
