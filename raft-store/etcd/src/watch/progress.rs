//! Tracks which watches still have to report their progress for a progress request of the client.
//! Pure.

use quorate_types::Revision;
use std::collections::BTreeSet;

/// A progress request for all watches of a stream, complete when the last of them has reported.
#[derive(Debug)]
pub(crate) struct PendingProgress {
    waiting: BTreeSet<i64>,
    lowest: Option<Revision>,
}

impl PendingProgress {
    pub(crate) fn new(watches: impl Iterator<Item = i64>) -> Self {
        Self { waiting: watches.collect(), lowest: None }
    }

    /// Records that a watch has delivered everything up to a revision.
    pub(crate) fn answered(&mut self, watch: i64, revision: Revision) {
        if self.waiting.remove(&watch) {
            self.lowest = Some(self.lowest.map_or(revision, |lowest| lowest.min(revision)));
        }
    }

    /// Records that a watch has ended.
    pub(crate) fn ended(&mut self, watch: i64) {
        self.waiting.remove(&watch);
    }

    /// The revision up to which all watches have delivered, once all have reported; `now` if there
    /// were none.
    pub(crate) fn outcome(&self, now: Revision) -> Option<Revision> {
        self.waiting.is_empty().then(|| self.lowest.unwrap_or(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_watch_determines_the_progress_revision() {
        let mut pending_progress = PendingProgress::new([1, 2, 3].into_iter());
        pending_progress.answered(1, Revision(9));
        pending_progress.answered(1, Revision(4));
        pending_progress.ended(2);
        assert_eq!(pending_progress.outcome(Revision(20)), None);
        pending_progress.answered(3, Revision(7));
        assert_eq!(pending_progress.outcome(Revision(20)), Some(Revision(7)));
        assert_eq!(PendingProgress::new([].into_iter()).outcome(Revision(20)), Some(Revision(20)));
    }
}
