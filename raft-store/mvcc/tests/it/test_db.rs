//! A database in memory that is observed, and fails on request.

use bytes::Bytes;
use quorate_mvcc::db::{Batch, Family, SharedView, View, Visit};
use quorate_mvcc::{Error, MemoryDb, StateDb};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// Counts lookups, scans and scanned rows; and written rows apart from the metadata.
/// Fails to read the value `unreadable`, and panics at the value `explosive`.
#[derive(Debug, Default)]
pub(crate) struct TestDb {
    db: MemoryDb,
    pub(crate) read: Arc<AtomicUsize>,
    /// The scans among the reads.
    pub(crate) scans: Arc<AtomicUsize>,
    pub(crate) written: AtomicUsize,
}

struct TestView {
    view: SharedView,
    read: Arc<AtomicUsize>,
    scans: Arc<AtomicUsize>,
}

impl View for TestView {
    fn value(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.read.fetch_add(1, Relaxed);
        match self.view.value(family, key)? {
            Some(value) if value.ends_with(b"unreadable") => {
                Err(Error::Database { operation: "read", reason: "bad sector".into() })
            }
            Some(value) if value.ends_with(b"explosive") => panic!("a bug in the database"),
            value => Ok(value),
        }
    }

    fn scan(
        &self,
        family: Family,
        start: &[u8],
        end: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Error> {
        self.read.fetch_add(1, Relaxed);
        self.scans.fetch_add(1, Relaxed);
        self.view.scan(family, start, end, &mut |key, value| {
            self.read.fetch_add(1, Relaxed);
            visit(key, value)
        })
    }
}

impl StateDb for TestDb {
    fn write(&self, batch: &Batch) -> Result<(), Error> {
        let rows = batch.iter().filter(|(family, ..)| *family != Family::Meta);
        self.written.fetch_add(rows.count(), Relaxed);
        self.db.write(batch)
    }

    fn view(&self) -> SharedView {
        let (read, scans) = (Arc::clone(&self.read), Arc::clone(&self.scans));
        Arc::new(TestView { view: self.db.view(), read, scans })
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

    fn defragment(&self) -> Result<(), Error> {
        self.db.defragment()
    }
}
