//! Times the syncs of the raft log's disk.

use super::Histograms;
use quorate_seams::disk::Open;
use quorate_seams::{Disk, DiskFile, SharedClock, SharedDisk};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Longer syncs are logged (etcd's rule): if they persist, elections follow.
const SLOW: Duration = Duration::from_secs(1);

/// A disk whose syncs are timed.
#[derive(Debug)]
pub(crate) struct MeasuredDisk {
    pub(crate) disk: SharedDisk,
    pub(crate) clock: SharedClock,
    pub(crate) times: Arc<Histograms>,
}

impl Disk for MeasuredDisk {
    fn open(&self, path: &Path, mode: Open) -> io::Result<Box<dyn DiskFile>> {
        let file = self.disk.open(path, mode)?;
        let (clock, times) = (SharedClock::clone(&self.clock), Arc::clone(&self.times));
        Ok(Box::new(MeasuredFile { file, clock, times }))
    }

    fn open_uncached(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.disk.open_uncached(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.disk.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.disk.create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }

    fn exists(&self, path: &Path) -> bool {
        self.disk.exists(path)
    }
}

#[derive(Debug)]
struct MeasuredFile {
    file: Box<dyn DiskFile>,
    clock: SharedClock,
    times: Arc<Histograms>,
}

impl DiskFile for MeasuredFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, slices: &[&[u8]]) -> io::Result<()> {
        self.file.write_at(offset, slices)
    }

    fn sync_data(&self) -> io::Result<()> {
        let begin = self.clock.now();
        let synced = self.file.sync_data();
        let took = self.clock.now() - begin;
        self.times.log_syncs.observe(took);
        if took > SLOW {
            tracing::warn!(?took, expected_duration = ?SLOW, "slow fdatasync");
        }
        synced
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.file.allocate(length)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::ManualClock;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use tracing::span::{Attributes, Id, Record};
    use tracing::{Event, Level, Metadata, Subscriber};

    /// A file whose syncs only take time.
    #[derive(Debug)]
    struct Slow {
        clock: Arc<ManualClock>,
        takes: Duration,
    }

    impl DiskFile for Slow {
        fn len(&self) -> io::Result<u64> {
            Ok(0)
        }

        fn read_at(&self, _: u64, _: &mut [u8]) -> io::Result<usize> {
            Ok(0)
        }

        fn write_at(&self, _: u64, _: &[&[u8]]) -> io::Result<()> {
            Ok(())
        }

        fn sync_data(&self) -> io::Result<()> {
            self.clock.advance(self.takes);
            Ok(())
        }

        fn allocate(&self, _: u64) -> io::Result<()> {
            Ok(())
        }

        fn set_len(&self, _: u64) -> io::Result<()> {
            Ok(())
        }
    }

    /// Counts the warnings in the log.
    struct Warnings(Arc<AtomicUsize>);

    impl Subscriber for Warnings {
        fn enabled(&self, metadata: &Metadata<'_>) -> bool {
            *metadata.level() == Level::WARN
        }

        fn new_span(&self, _: &Attributes<'_>) -> Id {
            Id::from_u64(1)
        }

        fn record(&self, _: &Id, _: &Record<'_>) {}

        fn record_follows_from(&self, _: &Id, _: &Id) {}

        fn event(&self, _: &Event<'_>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }

        fn enter(&self, _: &Id) {}

        fn exit(&self, _: &Id) {}
    }

    #[test]
    fn a_sync_that_takes_too_long_is_in_the_log() {
        let (clock, times) = (ManualClock::new(), Arc::<Histograms>::default());
        let warnings = Arc::<AtomicUsize>::default();
        let warned_after = |takes| {
            let file = Box::new(Slow { clock: Arc::clone(&clock), takes });
            let times = Arc::clone(&times);
            let file = MeasuredFile { file, clock: Arc::clone(&clock) as _, times };
            let log = Warnings(Arc::clone(&warnings));
            tracing::subscriber::with_default(log, || file.sync_data()).unwrap();
            warnings.load(Ordering::Relaxed)
        };
        assert_eq!([SLOW, SLOW + Duration::from_millis(1)].map(warned_after), [0, 1]);
        assert_eq!(times.read().log_syncs.count, 2);
    }
}
