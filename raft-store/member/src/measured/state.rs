//! Times the writes to the state's database.

use super::Histograms;
use quorate_mvcc::db::{Batch, Family, SharedView, View};
use quorate_mvcc::{Error, ScrubPosition, StateDb};
use quorate_seams::SharedClock;
use std::path::Path;
use std::sync::Arc;

/// A database whose writes are timed.
#[derive(Debug)]
pub(crate) struct MeasuredState<D> {
    pub(crate) db: D,
    pub(crate) clock: SharedClock,
    pub(crate) times: Arc<Histograms>,
}

impl<D: StateDb> StateDb for MeasuredState<D> {
    fn write(&self, batch: &Batch) -> Result<(), Error> {
        let begin = self.clock.now();
        let written = self.db.write(batch);
        self.times.state_writes.observe(self.clock.now() - begin);
        written
    }

    fn is_held_up(&self) -> bool {
        self.db.is_held_up()
    }

    fn view(&self) -> SharedView {
        self.db.view()
    }

    fn flush(&self) -> Result<(), Error> {
        self.db.flush()
    }

    fn checkpoint(&self, dir: &Path) -> Result<(), Error> {
        self.db.checkpoint(dir)
    }

    fn replace(
        &self,
        dir: &Path,
        accept: &mut dyn FnMut(&dyn View) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.db.replace(dir, accept)
    }

    fn size(&self) -> Result<u64, Error> {
        self.db.size()
    }

    fn family_size(&self, family: Family) -> Result<u64, Error> {
        self.db.family_size(family)
    }

    fn defragment(&self) -> Result<(), Error> {
        self.db.defragment()
    }

    fn defragment_while(&self, go_on: &dyn Fn() -> bool) -> Result<(), Error> {
        self.db.defragment_while(go_on)
    }

    fn garbage(&self) -> Result<u64, Error> {
        self.db.garbage()
    }

    fn release_memory(&self) -> Result<(), Error> {
        self.db.release_memory()
    }

    fn check(&self) -> Result<(), Error> {
        self.db.check()
    }

    fn scrub(&self, from: ScrubPosition, bytes: usize) -> Result<Option<ScrubPosition>, Error> {
        self.db.scrub(from, bytes)
    }

    fn mark_diverged(&self, reason: &str) -> Result<(), Error> {
        self.db.mark_diverged(reason)
    }

    fn verify_checkpoint(&self, dir: &Path) -> Result<(), Error> {
        self.db.verify_checkpoint(dir)
    }
}
