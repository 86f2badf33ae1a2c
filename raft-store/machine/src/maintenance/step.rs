//! One command of maintenance: several calls of the application, of which each may fail alone.

use crate::apply::guard;
use crate::draft::Draft;
use crate::growth::has_room;
use crate::overlay::Overlay;
use crate::wire::{Kind, Outcome};
use quorate_types::limits::{MAX_OBJECT_BYTES, MAX_TXN_OPS};

/// A step ends after this many rows or timers,
const STEP_ITEMS: usize = 256;
/// or once it has read and written this many bytes.
const STEP_BYTES: usize = 256 * 1024;
/// The most keys that the application may write in a step. The rest is for the step's own records.
const MAX_KEYS: usize = MAX_TXN_OPS - 16;
/// What the transaction and encryption may add to a write.
const WRITE_OVERHEAD: usize = 128;
/// The reason of a failure is cut off after this many bytes.
const MAX_REASON_BYTES: usize = 1024;

pub(super) struct Step<'a> {
    pub(super) draft: &'a Draft<'a>,
    items: usize,
    read_bytes: usize,
}

/// What became of a call of the application.
pub(super) enum Attempt {
    Done,
    /// It had no effect.
    Failed(Outcome),
    /// Its writes do not fit into this step, and have been discarded.
    Deferred,
    /// Its writes do not fit into the store, and have been discarded.
    NoSpace,
}

impl<'a> Step<'a> {
    pub(super) fn new(draft: &'a Draft<'a>) -> Self {
        Self { draft, items: 0, read_bytes: 0 }
    }

    /// Counts one more item of this size, unless the step is full. The first is always admitted.
    pub(super) fn admit(&mut self, bytes: usize) -> bool {
        let used = self.read_bytes + size(&self.draft.overlay);
        if self.items >= STEP_ITEMS || (self.items > 0 && used >= STEP_BYTES) {
            return false;
        }
        self.items += 1;
        self.read_bytes += bytes;
        true
    }

    /// Calls the application for an admitted item, and keeps its writes if it succeeds.
    pub(super) fn attempt(&self, call: impl FnOnce(&Draft<'_>) -> Result<(), Outcome>) -> Attempt {
        let step = &self.draft.overlay;
        let draft = Draft::new(step, self.draft.machine, self.draft.version);
        let result = guard(draft.machine.name).run(|| call(&draft));
        draft.check(
            result.unwrap_or_else(|panic| Err(Outcome::new(Kind::Panicked, panic.message()))),
        );
        let keys = draft.overlay.written_keys();
        let bytes = size(&draft.overlay);
        let writes = match draft.finish() {
            Ok(writes) => writes,
            Err(failure) => return Attempt::Failed(failure),
        };
        if !fits(keys, bytes) {
            return Attempt::Failed(Outcome::refused(format!(
                "it writes {keys} keys and {bytes} bytes; the limits are {MAX_KEYS} and {MAX_OBJECT_BYTES}"
            )));
        }
        if !has_room(self.draft, &writes) {
            return Attempt::NoSpace;
        }
        if self.items > 1 && !fits(keys + step.written_keys(), bytes + size(step)) {
            return Attempt::Deferred;
        }
        for (key, value) in writes {
            step.write(key, value);
        }
        Attempt::Done
    }

    /// Describes a key for a message. That calls the application's code, which may be what failed.
    pub(super) fn describe(&self, describe: impl FnOnce() -> String) -> String {
        shorten(guard(self.draft.machine.name).run(describe).unwrap_or_else(|_| "?".to_owned()))
    }
}

/// Why a call has failed.
pub(super) fn reason(failure: &Outcome) -> String {
    let text = failure.text();
    shorten(match failure.kind() {
        Kind::Panicked => format!("it panicked: {text}"),
        Kind::Duplicate => format!("another row has the same key in the unique index {text}"),
        _ => text,
    })
}

fn shorten(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(MAX_REASON_BYTES));
    text
}

fn size(overlay: &Overlay<'_>) -> usize {
    overlay.written_bytes() + overlay.written_keys() * WRITE_OVERHEAD
}

fn fits(keys: usize, bytes: usize) -> bool {
    keys <= MAX_KEYS && bytes <= MAX_OBJECT_BYTES
}
