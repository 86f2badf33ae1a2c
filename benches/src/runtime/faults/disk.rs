//! The machine's disk, on which the syncs of the Raft log can be made to hang for good.

use quorate_seams::OsDisk;
use quorate_seams::disk::{Disk, DiskFile, Open};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Clone, Debug, Default)]
pub(super) struct HangingDisk {
    hangs: Arc<AtomicBool>,
}

impl HangingDisk {
    pub(super) fn hang(&self) {
        self.hangs.store(true, Ordering::Relaxed);
    }
}

impl Disk for HangingDisk {
    fn open(&self, path: &Path, mode: Open) -> io::Result<Box<dyn DiskFile>> {
        let file = OsDisk.open(path, mode)?;
        if path.parent().is_some_and(|dir| dir.ends_with("log")) {
            return Ok(Box::new(LogFile { file, hangs: self.hangs.clone() }));
        }
        Ok(file)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        OsDisk.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        OsDisk.create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        OsDisk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        OsDisk.remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        OsDisk.sync_dir(dir)
    }

    fn exists(&self, path: &Path) -> bool {
        OsDisk.exists(path)
    }
}

#[derive(Debug)]
struct LogFile {
    file: Box<dyn DiskFile>,
    hangs: Arc<AtomicBool>,
}

impl DiskFile for LogFile {
    fn sync_data(&self) -> io::Result<()> {
        while self.hangs.load(Ordering::Relaxed) {
            std::thread::park();
        }
        self.file.sync_data()
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, slices: &[&[u8]]) -> io::Result<()> {
        self.file.write_at(offset, slices)
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.file.allocate(length)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }
}
