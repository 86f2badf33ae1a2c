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
    pub(crate) written: AtomicUsize,
}

struct TestView(SharedView, Arc<AtomicUsize>);

impl View for TestView {
    fn value(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.1.fetch_add(1, Relaxed);
        match self.0.value(family, key)? {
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
        self.1.fetch_add(1, Relaxed);
        self.0.scan(family, start, end, &mut |key, value| {
            self.1.fetch_add(1, Relaxed);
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
        Arc::new(TestView(self.db.view(), Arc::clone(&self.read)))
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
