//! In place of RocksDB: a state in memory, of which a directory has everything up to the last flush.

use crate::disk::{copy_dir, remove_dir};
use quorate_mvcc::db::{Batch, SharedView, View};
use quorate_mvcc::{Error, MemoryDb, StateDb};
use std::path::{Path, PathBuf};

/// The state of a simulated member.
#[derive(Debug)]
pub struct SavedState {
    db: MemoryDb,
    dir: PathBuf,
}

impl SavedState {
    /// Opens the state in a directory.
    ///
    /// # Errors
    /// It is damaged.
    pub fn open(dir: &Path) -> Result<Self, Error> {
        let (db, copy) = (MemoryDb::new(), dir.with_extension("copy"));
        if dir.exists() {
            copy_dir(dir, &copy).expect("temporary files can be copied");
            db.replace(&copy, &mut |_| Ok(()))?;
        }
        Ok(Self { db, dir: dir.to_owned() })
    }
}

impl StateDb for SavedState {
    fn write(&self, batch: &Batch) -> Result<(), Error> {
        self.db.write(batch)
    }

    fn view(&self) -> SharedView {
        self.db.view()
    }

    fn flush(&self) -> Result<(), Error> {
        remove_dir(&self.dir).expect("temporary files can be removed");
        self.db.checkpoint(&self.dir)
    }

    fn checkpoint(&self, dir: &Path) -> Result<(), Error> {
        self.flush()?;
        self.db.checkpoint(dir)
    }

    fn replace(
        &self,
        dir: &Path,
        accept: &mut dyn FnMut(&dyn View) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.db.replace(dir, accept)?;
        self.flush()
    }

    fn size(&self) -> Result<u64, Error> {
        self.db.size()
    }

    fn defragment(&self) -> Result<(), Error> {
        Ok(())
    }
}
