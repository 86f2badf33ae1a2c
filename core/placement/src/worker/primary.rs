//! A replica's side of the primary's role.
//!
//! Any replica that has acquired its grant claims a vacant role, so a failover waits neither for the
//! controller nor for a preparation. For balance, the role moves as a replica does.
//!
//! Invariants: only the owner of a replica has the role. It gives the role up only after the role's
//! task has ended, and at the latest in the write that releases the replica.

use super::driver::Driver;
use super::replica::Run;
use super::task::RunningTask;
use crate::assignment::{Channels, TaskFn};
use crate::follow::until;
use crate::item::{Item, Phase, StoredGrant};
use crate::keys::PRIMARY;
use crate::{signal, writes};
use quorate_store::{Compare, Txn};
use std::sync::Arc;

impl Driver {
    /// Whether the item has the role, by this instance's policy or by the controller's.
    pub(super) fn has_role(&self, item: &Item) -> bool {
        self.context.item_type.policy.has_primary()
            || item.primary.is_some()
            || item.successor(PRIMARY).is_some()
    }

    /// Runs the role's task whenever this replica has the role. It returns once the replica is ending
    /// and that task has ended, and ends the replica if the task fails.
    pub(super) async fn serve_as_primary(&self, run: &Run) -> Result<(), String> {
        loop {
            let role = tokio::select! {
                biased;
                () = run.ending() => return Ok(()),
                role = self.acquire_role(run) => role,
            };
            Box::pin(self.hold_role(run, &role)).await?;
        }
    }

    async fn acquire_role(&self, run: &Run) -> StoredGrant {
        let grant = run.task.channels.granted().await;
        let own = |item: &Item| item.grant(PRIMARY).filter(|it| it.lease == self.lease).cloned();
        let role = tokio::select! {
            biased;
            role = self.find(own) => role,
            never = self.ask_for_role(grant.stored()) => match never {},
        };
        // If the item was removed, the replica is about to end.
        let modified = Box::pin(self.row_revision(role.revision)).await;
        run.delivered.until(|row| modified.is_some_and(|modified| row.modified >= modified)).await;
        role
    }

    async fn ask_for_role(&self, grant: &StoredGrant) -> std::convert::Infallible {
        loop {
            let (request, revision) = signal::wait(&self.changed, || {
                let view = self.context.view.borrow();
                Some((self.role_request(&view.item(&self.key), grant)?, view.control.revision))
            })
            .await;
            Box::pin(self.write(request)).await;
            Box::pin(until(&self.context.view, |view| view.control.revision > revision)).await;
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
    async fn hold_role(&self, run: &Run, role: &StoredGrant) -> Result<(), String> {
        let task = self.start_role(&run.task.channels);
        task.give(role.clone(), run.created);
        let is_gone = |item: &Item| item.grant(PRIMARY) != Some(role);
        let outcome = tokio::select! {
            biased;
            error = task.failed() => {
                run.set_ending();
                Err(error)
            }
            () = run.ending() => Ok(()),
            () = self.until(|item| is_gone(item) || item.ready_successor(role).is_some()) => Ok(()),
        };
        let is_replaced =
            |item: &Item| item.row.as_ref().is_some_and(|row| row.created > role.revision);
        self.revoke(&task, |item| is_gone(item) || is_replaced(item)).await;
        task.stop().await;
        let hand_over = async {
            self.write(self.hand_over(role, self.item().ready_successor(role))).await;
            self.until(is_gone).await;
        };
        tokio::select! {
            biased;
            () = run.ending() => {}
            () = hand_over => {}
        }
        outcome
    }

    fn start_role(&self, replica: &Arc<Channels>) -> RunningTask {
        let channels = Channels::new(self.key.clone(), replica.replica, replica.value());
        let replica = replica.clone();
        let create: Arc<TaskFn> = Arc::new(move |channels| {
            let replica = replica.clone();
            Box::pin(async move {
                let role = channels.granted().await;
                let task = replica.state.find(|state| state.on_primary.clone()).await;
                task(role).await
            })
        });
        RunningTask::start(&self.worker, create, Channels { is_primary: true, ..channels }, None)
    }
}
