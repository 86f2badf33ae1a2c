//! Runs the task of one replica: gets it its grant and its values, and ends it in time.

use super::driver::Driver;
use super::task::RunningTask;
use crate::assignment::{Channels, Handler};
use crate::follow::until;
use crate::item::{Item, Phase, Row, StoredGrant};
use crate::keys::PRIMARY;
use crate::signal::Signal;
use futures::future::join;
use quorate_seams::timeout;
use quorate_types::Revision;
use std::ops::ControlFlow;
use std::pin::pin;

/// One run of a replica's task.
pub(super) struct Run {
    pub(super) task: RunningTask,
    handler: Handler,
    /// The create revision of the row for which it was started.
    pub(super) created: Revision,
    /// The latest row whose value the task has.
    pub(super) delivered: Signal<Row>,
}

impl Run {
    pub(super) fn set_ending(&self) {
        self.task.channels.state.update(|state| state.is_ending = true);
    }

    pub(super) fn ending(&self) -> impl Future<Output = ()> {
        self.task.channels.state.until(|state| state.is_ending)
    }

    /// Whether somebody else has revoked the lease, or has deleted the grant.
    fn is_taken(&self, item: &Item) -> bool {
        let stored = item.grant(self.task.channels.replica);
        self.task.grant().is_some_and(|grant| stored != Some(grant.stored()))
    }
}

impl Driver {
    /// Runs a task until it fails or has to end.
    pub(super) async fn serve(&self, replica: u8) -> Result<(), String> {
        let Some(run) = Box::pin(self.start(replica)).await? else { return Ok(()) };
        let outcome = {
            let mut as_replica = pin!(self.serve_as_replica(&run));
            tokio::select! {
                biased;
                outcome = &mut as_replica => outcome,
                () = self.until(|item| self.has_role(item)) => {
                    let both = Box::pin(join(as_replica, self.serve_as_primary(&run)));
                    let (as_replica, as_primary) = both.await;
                    as_replica.and(as_primary)
                }
            }
        };
        Box::pin(run.task.stop()).await;
        outcome
    }

    /// Gives a task its grace period, which ends early once `is_void` holds.
    pub(super) async fn revoke(&self, task: &RunningTask, is_void: impl Fn(&Item) -> bool) {
        tokio::select! {
            biased;
            () = task.revoke() => {}
            () = self.until(is_void) => {}
        }
    }

    /// `None` if there is no need for a task after all, or no room.
    async fn start(&self, replica: u8) -> Result<Option<Run>, String> {
        let Some(row) = self.row().await else { return Ok(None) };
        let Some(handler) = self.context.view.borrow().handler.clone() else { return Ok(None) };
        let Some(create) = handler.upgrade() else { return Ok(None) };
        if self.has_to_end(&self.item(), replica, &row, &handler) {
            return Ok(None);
        }
        let value = self.context.item_type.decode(&self.key, &row.value)?;
        let reservation = match self.admit(&row)? {
            Ok(reservation) => reservation,
            Err(shortage) => {
                drop(create);
                self.refuse(shortage).await;
                return Ok(None);
            }
        };
        let channels = Channels::new(self.key.clone(), replica, value);
        let task = RunningTask::start(&self.worker, create, channels, reservation);
        Ok(Some(Run { task, handler, created: row.created, delivered: Signal::new(row) }))
    }

    async fn serve_as_replica(&self, run: &Run) -> Result<(), String> {
        let ended = run.task.channels.state.find(|state| match &state.outcome {
            Some(Err(error)) => Some(Err(error.clone())),
            _ => state.is_ending.then_some(Ok(())),
        });
        let outcome = tokio::select! {
            biased;
            outcome = ended => outcome,
            outcome = self.find(|item| self.follow(run, item).break_value()) => outcome,
            outcome = self.own(run) => outcome,
        };
        run.set_ending();
        // A new item with the same key does not wait for the grace period.
        let is_replaced =
            |item: &Item| item.row.as_ref().is_some_and(|new| new.created != run.created);
        Box::pin(self.revoke(&run.task, |item| run.is_taken(item) || is_replaced(item))).await;
        outcome
    }

    /// Passes a changed value to the task, unless that has to end.
    fn follow(&self, run: &Run, item: &Item) -> ControlFlow<Result<(), String>> {
        let channels = &run.task.channels;
        let old = run.delivered.lock().clone();
        if self.has_to_end(item, channels.replica, &old, &run.handler) || run.is_taken(item) {
            return ControlFlow::Break(Ok(()));
        }
        let Some(new) = item.row.clone().filter(|new| new.modified != old.modified) else {
            return ControlFlow::Continue(());
        };
        if !self.context.item_type.is_same(&new.value, &old.value) {
            // The task was admitted with the former needs.
            if self.needs(&new).is_ok_and(|needs| Ok(needs) != self.needs(&old)) {
                return ControlFlow::Break(Ok(()));
            }
            match self.context.item_type.decode(&self.key, &new.value) {
                Ok(value) => {
                    drop(channels.state.update(|it| std::mem::replace(&mut it.value, value)));
                }
                Err(error) => return ControlFlow::Break(Err(error)),
            }
        }
        run.delivered.update(|row| *row = new);
        ControlFlow::Continue(())
    }

    fn has_to_end(&self, item: &Item, replica: u8, row: &Row, handler: &Handler) -> bool {
        let item_type = &self.context.item_type;
        let has_to_restart = item_type.policy.restarts_on_change()
            && item.row.as_ref().is_some_and(|now| !item_type.is_same(&now.value, &row.value));
        let view = self.context.view.borrow();
        let is_removed = item.row.as_ref().is_none_or(|current| current.created != row.created);
        let is_evicted = item.move_of(self.lease).is_some_and(|it| it.phase == Phase::Evicting);
        let is_leaving = match item.grant_of(self.lease) {
            Some(grant) => item.ready_successor(grant).is_some(),
            // The role may have been offered just as the replica was released.
            None => replica == PRIMARY || !view.accepts_items(self.lease),
        };
        is_removed
            || has_to_restart
            || is_evicted
            || is_leaving
            || item.replica_of(self.lease) != Some(replica)
            || !view.is_served_by(handler)
    }

    /// The item's row, which may reach the view later than its grant. `None` if it was removed.
    async fn row(&self) -> Option<Row> {
        if self.item().row.is_none() {
            let modified = self.read_row().await?.mod_revision;
            until(&self.context.view, |view| view.rows.revision >= modified).await;
        }
        self.item().row.clone()
    }

    /// Returns only if the task has to end.
    async fn own(&self, run: &Run) -> Result<(), String> {
        if Box::pin(self.take_over(run)).await? {
            std::future::pending::<()>().await;
        }
        Ok(())
    }

    /// Gets the task its grant. Returns `false` if that was made for another row with this key.
    async fn take_over(&self, run: &Run) -> Result<bool, String> {
        let channels = &run.task.channels;
        let limit = self.context.item_type.prepare_timeout();
        let prepared = channels.state.until(|state| state.is_prepared);
        if timeout(self.context.instance.clock(), limit, prepared).await.is_none() {
            return Err(format!("it did not call `acquire` within {limit:?} (`prepare_timeout`)"));
        }
        let grant = self.ask_for_grant(channels.replica).await;
        if run.created > grant.revision {
            return Ok(false);
        }
        let Some(modified) = self.row_revision(grant.revision).await else { return Ok(false) };
        run.delivered.until(|row| row.modified >= modified).await;
        // It may have been taken meanwhile, and the item may be back with a later one.
        if self.item().grant(channels.replica) != Some(&grant) {
            return Ok(false);
        }
        run.task.give(grant, run.created);
        Ok(true)
    }

    async fn ask_for_grant(&self, replica: u8) -> StoredGrant {
        let granted =
            |item: &Item| item.grant(replica).filter(|it| it.lease == self.lease).cloned();
        if let Some(moving) = self.item().successor(replica).filter(|it| it.lease == self.lease) {
            // The owner may hand over although the answer to this write is lost.
            tokio::select! {
                biased;
                grant = self.find(granted) => return grant,
                () = self.write(self.readiness(moving)) => {}
            }
        }
        self.find(granted).await
    }
}
