//! Reports calls that do not return.
//!
//! The watchdog is a thread, because a call may block the only thread of the async runtime. It ends when it finds no call in
//! progress. It counts its own rounds, so a call reads no clock; and slots are reused, so a call allocates nothing.

use crate::guard::Call;
use crate::guard::metrics::Labels;
use quorate_seams::park_for;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;

const ROUND: Duration = Duration::from_secs(1);

static CALLS: Mutex<Calls> =
    Mutex::new(Calls { slots: Vec::new(), free: Vec::new(), has_thread: false });

struct Calls {
    slots: Vec<Slot>,
    free: Vec<usize>,
    has_thread: bool,
}

#[derive(Clone, Default)]
struct Slot {
    labels: Labels,
    object: String,
    /// A lower bound of the call's age in the next round.
    age: Duration,
    /// The age at which it is next reported; `None` in a free slot.
    report_at: Option<Duration>,
    is_stuck: bool,
}

/// A call is watched until this is dropped.
pub(crate) struct Watched(usize);

pub(crate) fn watch(call: &Call<'_>) -> Option<Watched> {
    if call.stuck_after == Duration::MAX {
        return None;
    }
    let mut calls = CALLS.lock();
    let at = calls.free.pop().unwrap_or(calls.slots.len());
    if at == calls.slots.len() {
        calls.slots.push(Slot::default());
    }
    let slot = &mut calls.slots[at];
    (slot.labels.0, slot.labels.2) = (call.extension, call.method);
    call.name.clone_into(&mut slot.labels.1);
    call.object.clone_into(&mut slot.object);
    (slot.age, slot.report_at) = (Duration::ZERO, Some(call.stuck_after));
    if !calls.has_thread {
        // If there is no thread to be had, the next call tries again.
        calls.has_thread = std::thread::Builder::new().name("watchdog".into()).spawn(run).is_ok();
    }
    Some(Watched(at))
}

impl Drop for Watched {
    fn drop(&mut self) {
        let mut calls = CALLS.lock();
        let slot = &mut calls.slots[self.0];
        (slot.report_at, slot.is_stuck) = (None, false);
        calls.free.push(self.0);
    }
}

fn run() {
    loop {
        park_for(ROUND);
        let Some(due) = round() else { return };
        for Slot { labels: (extension, name, method), object, age, .. } in due {
            let object = object.as_str();
            tracing::warn!(object, "{extension} {name} has not returned from {method} for {age:?}");
        }
    }
}

/// The calls to report now, each at growing intervals; `None` if no call is in progress.
fn round() -> Option<Vec<Slot>> {
    let mut calls = CALLS.lock();
    if calls.free.len() == calls.slots.len() {
        *calls = Calls { slots: Vec::new(), free: Vec::new(), has_thread: false };
        return None;
    }
    let mut due = Vec::new();
    for slot in &mut calls.slots {
        if slot.report_at.is_some_and(|at| at <= slot.age) {
            (slot.report_at, slot.is_stuck) = (Some(slot.age.max(ROUND) * 4), true);
            due.push(slot.clone());
        }
        slot.age += ROUND;
    }
    Some(due)
}

/// The number of calls that were reported and are still in progress.
pub(crate) fn stuck() -> BTreeMap<Labels, u64> {
    let mut counts = BTreeMap::new();
    for slot in CALLS.lock().slots.iter().filter(|slot| slot.is_stuck) {
        *counts.entry(slot.labels.clone()).or_default() += 1;
    }
    counts
}
