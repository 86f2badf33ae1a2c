//! Sets a machine's time back to the leader's clock, and moves its deadlines along.

use super::Report;
use super::step::Step;
use crate::draft::Draft;
use crate::pace::MachineTime;
use crate::reset::{Deadline, Reset};
use crate::source::Source;
use crate::span::prefixed;
use crate::time::Timestamp;
use bytes::Bytes;

/// Begins a reset if the time is ahead, or joins the one that is running.
pub(super) fn begin(draft: &Draft<'_>) -> Report {
    let keys = &draft.machine.keys;
    let last = Reset::read(&draft.overlay, keys);
    if last.is_running() {
        return visit(draft, last);
    }
    let MachineTime { time: from, ahead } = draft.machine_time();
    // Read second, so that a clock that ticks in between does not count as a difference.
    let to = Timestamp::from(draft.overlay.wall_time().unwrap_or_default());
    if from <= to {
        return Report::default();
    }
    let reset = Reset {
        count: last.count.wrapping_add(1),
        since: ahead.map_or(to, |ahead| ahead.since.min(to)),
        from,
        to,
        first_revision: ahead
            .map_or_else(|| draft.overlay.mod_revision(&keys.time), |it| it.revision),
        last_revision: draft.overlay.revision(),
        cursor: keys.timers.clone(),
    };
    draft.overlay.write(keys.time.clone(), Some(MachineTime { time: to, ahead: None }.encode()));
    visit(draft, reset)
}

/// Takes a step of the reset that is running, if any.
pub(super) fn advance(draft: &Draft<'_>) -> Report {
    let reset = Reset::read(&draft.overlay, &draft.machine.keys);
    if reset.is_running() { visit(draft, reset) } else { Report::default() }
}

/// Visits the next deadlines, also those of timers that this release does not declare.
fn visit(draft: &Draft<'_>, mut reset: Reset) -> Report {
    let keys = &draft.machine.keys;
    let mut step = Step::new(draft);
    let mut rest = Bytes::new();
    for (key, value) in draft.overlay.range(reset.cursor.clone()..prefixed(keys.timers.clone()).end)
    {
        if !step.admit(key.len()) {
            rest = key;
            break;
        }
        if let Some(old) = Deadline::decode(value)
            && let Some(new) = reset.moved(&draft.overlay, &key, old)
            && let Some(old_entry) = keys.queue_entry(&key, old.time)
            && let Some(new_entry) = keys.queue_entry(&key, new.time)
        {
            let failures = draft.overlay.get(&old_entry);
            draft.overlay.write(old_entry, None);
            draft.overlay.write(new_entry, failures);
            draft.overlay.write(key, Some(new.encode()));
        }
    }
    reset.cursor = rest;
    draft.overlay.write(keys.reset.clone(), Some(reset.encode()));
    Report { set_back: reset.difference(), ..Report::default() }
}
