//! Reads and writes the file `metainfo`.
//!
//! Invariants: it never names a group that is not durable; it has every acknowledged vote durably.

use crate::error::DiskError;
use crate::format::{MAX_METAINFO, Metainfo};
use crate::segments::LogDirectory;
use quorate_seams::sync::Mutex;
use quorate_seams::{DiskFile, disk};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The open file. Only the writer writes it; anybody may sync it.
#[derive(Debug)]
pub(crate) struct MetainfoFile {
    path: PathBuf,
    file: Mutex<Arc<dyn DiskFile>>,
    written: Mutex<Metainfo>,
    is_dirty: AtomicBool,
}

impl MetainfoFile {
    /// Reads the file in a log's directory; `None` if it is missing or damaged.
    pub(crate) fn read(
        dir: &Path,
        open: impl FnOnce(&Path) -> io::Result<Box<dyn DiskFile>>,
    ) -> Result<Option<Metainfo>, DiskError> {
        let path = path_in(dir);
        let mut bytes = vec![0; MAX_METAINFO];
        match open(&path).and_then(|file| file.read_at(0, &mut bytes)) {
            Ok(length) => Ok(Metainfo::decode(&bytes[..length])),
            Err(error) if error.kind() == io::ErrorKind::NotFound || disk::is_bad_block(&error) => {
                Ok(None)
            }
            Err(error) => Err(DiskError::of("reading", &path)(error)),
        }
    }

    /// Replaces the file durably.
    pub(crate) fn create(directory: &LogDirectory, metainfo: Metainfo) -> Result<Self, DiskError> {
        let path = path_in(&directory.path);
        let file = Mutex::new(replace(directory, &metainfo)?);
        Ok(Self { path, file, written: Mutex::new(metainfo), is_dirty: AtomicBool::new(false) })
    }

    /// Replaces the file durably by one with what was last written.
    pub(crate) fn recreate(&self, directory: &LogDirectory) -> Result<(), DiskError> {
        *self.file.lock() = replace(directory, &self.written())?;
        Ok(())
    }

    pub(crate) fn written(&self) -> Metainfo {
        self.written.lock().clone()
    }

    /// Overwrites the file, and syncs it if the vote has changed or the log is closed.
    pub(crate) fn write(&self, metainfo: Metainfo) -> Result<(), DiskError> {
        let mut written = self.written.lock();
        let must_sync = metainfo.is_closed || metainfo.vote != written.vote;
        self.file
            .lock()
            .write_at(0, &[&metainfo.encode()])
            .map_err(DiskError::of("writing", &self.path))?;
        *written = metainfo;
        drop(written);
        self.is_dirty.store(true, Ordering::SeqCst);
        if must_sync { self.sync() } else { Ok(()) }
    }

    pub(crate) fn sync(&self) -> Result<(), DiskError> {
        self.is_dirty.store(false, Ordering::SeqCst);
        let file = Arc::clone(&self.file.lock());
        file.sync_data().map_err(DiskError::of("syncing", &self.path))
    }

    /// Whether it was written since the last sync began.
    pub(crate) fn is_dirty(&self) -> bool {
        self.is_dirty.load(Ordering::SeqCst)
    }
}

fn path_in(dir: &Path) -> PathBuf {
    dir.join("metainfo")
}

fn replace(directory: &LogDirectory, metainfo: &Metainfo) -> Result<Arc<dyn DiskFile>, DiskError> {
    let path = path_in(&directory.path);
    disk::replace(&*directory.disk, &path, &metainfo.encode())
        .map_err(DiskError::of("writing", &path))?;
    directory.open(&path)
}
