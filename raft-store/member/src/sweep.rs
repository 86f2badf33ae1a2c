//! Background compaction: removes compacted revisions in small steps between writes, and
//! defragments the state once enough space can be freed, or what a migration has left.
//!
//! Invariants: an apply waits for at most one step; compaction also completes on an idle member.

use crate::maintenance::StateMaintenance;
use quorate_mvcc::{Error, Mvcc};
use quorate_seams::SharedClock;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Changes removed in one step: a millisecond or two.
pub(crate) const STEP: usize = 1024;
/// Time between steps, for other work on the state.
const STEP_INTERVAL: Duration = Duration::from_millis(2);
/// Interval between checks for a new compaction.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time after the start during which space from earlier compactions is not freed: freeing it
/// rewrites the state, just when clients read everything for the first time.
const STARTUP_DELAY: Duration = Duration::from_secs(60);

/// Runs for the life of a member.
pub(crate) async fn drive(state: Weak<Mvcc>, clock: SharedClock, maintenance: StateMaintenance) {
    // Space of revisions that were removed before the last shutdown may not have been freed.
    let (mut freed_at, begun) = (None, clock.now());
    let Some(at_first) = state.upgrade().map(|state| state.compacted()) else { return };
    loop {
        let Some(held) = state.upgrade() else { return };
        let (swept, compacted) = (maintenance.sweep(&held, STEP).await, held.compacted());
        // A failure comes up again in `free`.
        let has_obsolete = held.has_obsolete_files().unwrap_or(true);
        drop(held);
        let settles = !has_obsolete && compacted == at_first && clock.now() - begun < STARTUP_DELAY;
        let done = match swept {
            Ok(true) => {
                clock.sleep(STEP_INTERVAL).await;
                continue;
            }
            Ok(false) if settles || freed_at == Some((compacted, has_obsolete)) => Ok(()),
            Ok(false) => {
                freed_at = Some((compacted, has_obsolete));
                free(&state, &maintenance).await
            }
            Err(error) => Err(error),
        };
        // Apply runs into the same error of a write, and the watchdog finds damage.
        if let Err(error) = done {
            tracing::error!(%error, "compaction stopped: cannot remove compacted revisions");
            return;
        }
        clock.tick(POLL_INTERVAL).await;
    }
}

async fn free(state: &Weak<Mvcc>, maintenance: &StateMaintenance) -> Result<(), Error> {
    let Some(state) = state.upgrade() else { return Ok(()) };
    if !state.has_obsolete_files()? && !state.is_fragmented()? {
        return Ok(());
    }
    let before = state.size()?;
    match maintenance.defragment(Arc::clone(&state)).await {
        Ok(()) => {
            tracing::info!(before, now = state.size()?, "freed the space of compacted history");
        }
        // The disk may have room by the next compaction. The watchdog finds lasting failures.
        Err(error) => tracing::warn!(%error, "cannot free the space of compacted history"),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_mvcc::db::{Batch, SharedView, View};
    use quorate_mvcc::{ApplyEntry, Command, EntryKind, MemoryDb, Options, StateDb};
    use quorate_seams::{Host, World, spawn};
    use quorate_store::Txn;
    use quorate_types::{LogIndex, Revision, Term};
    use std::path::Path;
    use std::sync::atomic::{AtomicUsize, Ordering};

    /// A database that always reports garbage, and counts defragmentations.
    #[derive(Debug, Default)]
    struct Fragmented {
        db: MemoryDb,
        freed: AtomicUsize,
    }

    impl StateDb for Fragmented {
        fn write(&self, batch: &Batch) -> Result<(), Error> {
            self.db.write(batch)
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
            Ok(1 << 30)
        }

        fn defragment(&self) -> Result<(), Error> {
            self.freed.fetch_add(1, Ordering::Relaxed);
            Ok(())
        }

        fn garbage(&self) -> Result<u64, Error> {
            self.size()
        }
    }

    #[test]
    fn space_is_freed_after_each_compaction_and_some_time_after_the_start() {
        let world = World::new(1);
        let clock = world.clock(Host::HARNESS);
        let db = Arc::new(Fragmented::default());
        let state = Mvcc::open(Arc::clone(&db) as _, Options::default()).unwrap();
        let apply = |index, command: Command| {
            let kind = EntryKind::Command(command.encode().unwrap());
            state.apply(vec![ApplyEntry { index: LogIndex(index), term: Term(1), kind }]).unwrap();
        };
        apply(1, Command::Txn(Txn::put("k", "v")));
        let played = world.block_on(async {
            let freed_after = async |seconds| {
                clock.sleep(Duration::from_secs(seconds)).await;
                db.freed.load(Ordering::Relaxed)
            };
            let drive =
                || spawn(drive(Arc::downgrade(&state), clock.clone(), StateMaintenance::default()));
            let first = drive();
            assert_eq!(freed_after(30).await, 0, "everybody else reads");
            apply(2, Command::Compact { revision: Revision(2) });
            assert_eq!(freed_after(10).await, 1);
            drop(first);
            let _second = drive();
            assert_eq!(freed_after(30).await, 1);
            assert_eq!(freed_after(40).await, 2, "what the first one may have left");
            assert_eq!(freed_after(100).await, 2, "once is enough");
        });
        assert_eq!(played, Ok(()));
    }
}
