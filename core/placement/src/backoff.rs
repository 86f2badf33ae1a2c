//! The back-off of an item that fails wherever it goes. Each instance derives it from the failures that it sees.

use crate::item::Failure;
use quorate_seams::{Backoff, Monotonic, entropy};
use quorate_types::Revision;
use std::time::Duration;

/// How long an instance refuses an item after its task has failed, and how long an item waits.
pub(crate) const BACKOFF: Backoff =
    Backoff { base: Duration::from_millis(500), limit: Duration::from_secs(60) };
/// After failures on so many instances, the item is suspected rather than they.
const SUSPICIOUS: usize = 3;
const MAX_INSTANCES: usize = 64;
/// A failure that comes so long after the end of the wait starts the back-off anew.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// The failures of an item since it last ran well.
#[derive(Clone, Default)]
pub(crate) struct FailureBackoff {
    /// Where it has failed, the most recent last.
    instances: Vec<String>,
    /// How often it has had to wait.
    waits: u32,
    /// The revision of the last failure.
    revision: Revision,
    retry_at: Monotonic,
    /// The text of the last failure, whose record ends long before the wait does.
    pub(crate) last_error: String,
}

impl FailureBackoff {
    pub(crate) fn add(&mut self, failure: &Failure, now: Monotonic) {
        // A watch that starts again repeats failures.
        if failure.modified < self.revision {
            return;
        }
        if now > self.retry_at + FORGET_AFTER {
            *self = Self::default();
        }
        self.instances.retain(|name| *name != failure.instance);
        self.instances.push(failure.instance.clone());
        self.instances.drain(..self.instances.len().saturating_sub(MAX_INSTANCES));
        if self.is_suspect() && failure.modified > self.revision {
            self.waits = self.waits.saturating_add(1);
        }
        self.revision = failure.modified;
        self.last_error = failure.text();
        self.retry_at = now + BACKOFF.delay(self.waits, entropy());
    }

    /// When the item may be tried again, unless its row, which was `modified` then, may have been mended.
    pub(crate) fn retry_at(&self, modified: Revision) -> Option<Monotonic> {
        (self.is_suspect() && modified < self.revision).then_some(self.retry_at)
    }

    /// The instances to try last, the least promising at the end.
    pub(crate) fn avoided(&self) -> &[String] {
        if self.is_suspect() { &self.instances } else { &[] }
    }

    fn is_suspect(&self) -> bool {
        self.instances.len() >= SUSPICIOUS
    }
}
