//! What connects a program's worker with the supervisor's callers.

use super::directory::{Extras, Record};
use crate::{Program, ProgramStatus};
use quorate_seams::Monotonic;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

#[derive(Debug)]
pub(super) struct Slot {
    /// As it was when this supervisor got it.
    pub(super) record: Record,
    /// The ports of the record, until another program has taken one of them between two runs.
    pub(super) ports: Mutex<BTreeMap<String, u16>>,
    pub(super) desired: watch::Sender<Desired>,
    pub(super) view: watch::Sender<View>,
    /// Whether a cluster has just submitted it, and can place it elsewhere if this machine cannot record it.
    pub(super) may_be_refused: bool,
    pub(super) removals: mpsc::WeakUnboundedSender<Arc<Slot>>,
}

/// What the worker is told.
#[derive(Clone, Debug, Default)]
pub(super) struct Desired {
    /// The program with its secrets, once they are known.
    pub(super) program: Option<Arc<Program>>,
    /// A boot time.
    pub(super) deadline: Option<Monotonic>,
    pub(super) is_stopping: bool,
    pub(super) is_removing: bool,
    /// Rises whenever its tasks may have changed.
    pub(super) hints: u64,
}

/// What the worker tells.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct View {
    pub(super) status: ProgramStatus,
    /// The latest run that may have a log.
    pub(super) attempt: u32,
    /// See [`Entry::is_settled`].
    pub(super) is_settled: bool,
    pub(super) is_recorded: bool,
    /// Its worker has ended, because no task is left and none will be started.
    pub(super) is_finished: bool,
    pub(super) is_removed: bool,
}

/// A program, as a cluster sees it.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Its status.
    pub status: ProgramStatus,
    /// False for a moment after an adoption, while the status says less than the previous supervisor knew.
    pub is_settled: bool,
    /// Whether it waits for [`Self::complete`] before its next run.
    pub lacks_secrets: bool,
    slot: Arc<Slot>,
}

impl Entry {
    pub(super) fn of(slot: &Arc<Slot>) -> Self {
        let View { status, is_settled, .. } = slot.view.borrow().clone();
        let lacks_secrets = slot.desired.borrow().program.is_none();
        Self { status, is_settled, lacks_secrets, slot: Arc::clone(slot) }
    }

    /// What it was submitted with.
    #[must_use]
    pub fn extras(&self) -> &Extras {
        &self.slot.record.extras
    }

    /// Begins to stop it.
    pub fn stop(&self) {
        self.slot.stop();
    }

    /// Begins to stop it, and to remove it afterwards.
    pub fn remove(&self) {
        self.slot.remove();
    }

    /// Gives it its secrets.
    pub fn complete(&self, program: &Program) {
        self.slot.complete(program);
    }

    /// Lets it run until this boot time. A later deadline stays.
    pub fn extend(&self, deadline: Monotonic) {
        self.slot.desired.send_if_modified(|desired| {
            let is_later = desired.deadline < Some(deadline);
            desired.deadline = desired.deadline.max(Some(deadline));
            is_later
        });
    }
}

impl Slot {
    pub(super) fn stop(&self) {
        self.desired.send_if_modified(|desired| !std::mem::replace(&mut desired.is_stopping, true));
    }

    pub(super) fn remove(self: &Arc<Self>) {
        self.stop();
        let is_new = self
            .desired
            .send_if_modified(|desired| !std::mem::replace(&mut desired.is_removing, true));
        if is_new && let Some(removals) = self.removals.upgrade() {
            // This fails only if the supervisor is gone.
            let _ = removals.send(Arc::clone(self));
        }
    }

    pub(super) fn hint(&self) {
        self.desired.send_modify(|desired| desired.hints += 1);
    }

    /// Returns whether it runs this program, and gives it the secrets if it lacks them.
    pub(super) fn complete(&self, program: &Program) -> bool {
        if self.record.program != program.without_secrets() {
            return false;
        }
        let mut is_same = true;
        self.desired.send_if_modified(|desired| {
            let is_new = desired.program.is_none();
            is_same =
                **desired.program.get_or_insert_with(|| Arc::new(program.clone())) == *program;
            is_new
        });
        is_same
    }

    /// Waits until the worker's view fulfils a condition.
    pub(super) async fn until(&self, condition: impl FnMut(&View) -> bool) -> View {
        // The sender lives as long as `self`.
        let mut views = self.view.subscribe();
        views.wait_for(condition).await.map(|view| view.clone()).unwrap_or_default()
    }
}
