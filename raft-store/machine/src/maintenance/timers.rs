//! Runs the commands of the timers that are due.

use super::Report;
use super::step::{Attempt, Step, reason};
use crate::draft::Draft;
use crate::schema::{Access, DeclaredTimer, Due};
use crate::time::Timestamp;
use crate::wire::{Kind, Outcome};
use std::time::Duration;

/// How long a timer is postponed after its first failure. Each further one doubles that.
pub(super) const FIRST_DELAY: Duration = Duration::from_secs(1);
pub(super) const MAX_DELAY: Duration = Duration::from_secs(300);

pub(super) fn fire(draft: &Draft<'_>) -> Report {
    // The next leader goes on from the stored time, so one that is ahead must not grow old.
    if draft.machine_time().ahead.is_some() || draft.stored_time().ahead.is_some() {
        draft.store_time();
    }
    let mut step = Step::new(draft);
    let mut failures = Vec::new();
    if draft.check_blocking_migrations().is_err() {
        return Report::default();
    }
    let next = loop {
        let Some((timer, due)) = earliest(draft) else { break None };
        if due.deadline > draft.time() {
            break Some(due.deadline);
        }
        if !step.admit(due.key.len()) {
            break Some(Timestamp::EPOCH);
        }
        // Stores the time, so that the command cannot see one before its deadline.
        draft.now();
        let attempt = step.attempt(|draft| {
            timer.keyed.check(draft, Access::Read)?;
            timer.remove(&draft.overlay, &due.key, due.deadline);
            timer.fire(draft, &due.key)
        });
        match attempt {
            Attempt::Done => {}
            Attempt::Deferred => break Some(Timestamp::EPOCH),
            Attempt::NoSpace => {
                let failure = Outcome::refused("the store is full".to_owned());
                timer.remove(&draft.overlay, &due.key, due.deadline);
                failures.push(postpone(&step, timer, &due, &failure));
            }
            Attempt::Failed(failure) => {
                timer.remove(&draft.overlay, &due.key, due.deadline);
                if failure.kind() != Kind::Rejection {
                    failures.push(postpone(&step, timer, &due, &failure));
                }
            }
        }
    };
    Report { next, failures, ..Report::default() }
}

fn earliest<'a>(draft: &Draft<'a>) -> Option<(&'a DeclaredTimer, Due)> {
    let timers = draft.machine.schema.timers.iter();
    let heads = timers.filter_map(|timer| Some((timer, timer.earliest(&draft.overlay)?)));
    heads.min_by_key(|(_, due)| due.deadline)
}

/// Sets a timer again whose command has failed, and returns the message for the log.
fn postpone(step: &Step<'_>, timer: &DeclaredTimer, due: &Due, failure: &Outcome) -> String {
    let delay = FIRST_DELAY.saturating_mul(2_u32.saturating_pow(due.failures)).min(MAX_DELAY);
    let deadline = step.draft.time() + delay;
    timer.set(step.draft, &due.key, deadline, step.draft.origin(), due.failures.saturating_add(1));
    format!(
        "the timer {:?} has failed for the key {}, and fires again in {delay:?}: {}",
        timer.name,
        step.describe(|| timer.describe(&due.key)),
        reason(failure)
    )
}
