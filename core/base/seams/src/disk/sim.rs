//! A disk in memory for tests and simulation. It loses and tears unsynced writes and fails as real
//! disks do.
//!
//! Model: a write is a list of 512-byte sector changes that wait for [`DiskFile::sync_data`]; a
//! name waits for [`Disk::sync_dir`]. A crash keeps some of the waiting changes and returns a new
//! disk; the crashed one fails every call. Directories themselves are durable at once.
//!
//! Invariant: the same calls and the same seed give the same bytes.

mod faults;
mod image;
mod names;

use super::{Disk, DiskFile, Open, SharedDisk};
use crate::random::{Random, SeededRandom};
use crate::sync::{Condvar, Mutex};
use faults::Faults;
use image::Image;
use names::{FileId, Names};
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::path::Path;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

/// What a crash does to changes that no sync has covered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Crash {
    /// All are kept: the process died, the machine did not.
    KeepAll,
    /// All are lost.
    LoseAll,
    /// Of each file, and of the names, the changes up to some point are kept.
    Prefix,
    /// Each sector and each name is kept or lost by itself, in any order.
    Tear,
}

/// A file system in memory; clones share it.
#[derive(Clone, Default)]
pub struct SimDisk {
    inner: Arc<Inner>,
}

/// What the clones of a disk share.
#[derive(Default)]
struct Inner {
    fs: Mutex<SimFileSystem>,
    gate: Condvar,
}

/// Everything on the disk, and the faults ordered for it.
#[derive(Debug, Default)]
struct SimFileSystem {
    names: Names,
    files: BTreeMap<FileId, Image>,
    next_file: FileId,
    faults: Faults,
}

impl SimDisk {
    /// An empty disk without faults.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The disk as the trait object that components take.
    #[must_use]
    pub fn shared(&self) -> SharedDisk {
        Arc::new(self.clone())
    }

    /// Cuts the power: this disk fails from now on; the result is what the next start finds.
    #[must_use]
    pub fn crash(&self, crash: Crash, seed: u64) -> Self {
        self.lock().faults.kill();
        self.inner.gate.notify_all();
        self.survivor(crash, seed)
    }

    /// What the next start would find if the power went off now. This disk stays usable.
    #[must_use]
    pub fn survivor(&self, crash: Crash, seed: u64) -> Self {
        let fs = self.lock();
        let random = SeededRandom::new(seed);
        let (mut names, mut files) = (fs.names.clone(), fs.files.clone());
        // The kernel keeps the changes of a process that ends, and they stay unsynced.
        if crash != Crash::KeepAll {
            names = names.survivor(choice(crash, &random, names.pending_len()));
            for image in files.values_mut() {
                *image = image.survivor(choice(crash, &random, image.pending_len()));
            }
        }
        let fs = SimFileSystem { names, files, next_file: fs.next_file, faults: Faults::default() };
        Self { inner: Arc::new(Inner { fs: Mutex::new(fs), gate: Condvar::default() }) }
    }

    /// Lets `count` more changes (writes, syncs, names) succeed. The next one takes effect but
    /// returns an error, and everything later fails; [`SimDisk::crash`] then returns what is left.
    pub fn power_off_after(&self, count: u64) {
        self.lock().faults.changes_left = Some(count);
    }

    /// Lets `count` further syncs (of files or directories) succeed and the one after them fail once.
    /// The bytes it should have saved stay readable, and no later sync saves them.
    pub fn fail_sync_after(&self, count: u64) {
        self.lock().faults.syncs_left = Some(count);
    }

    /// Limits the total length of all files in bytes. Calls that would exceed it fail with
    /// `StorageFull`.
    pub fn set_capacity(&self, bytes: u64) {
        self.lock().faults.capacity = Some(bytes);
    }

    /// Whether the power is off.
    #[must_use]
    pub fn is_dead(&self) -> bool {
        self.lock().faults.admit_read().is_err()
    }

    /// Flips one bit of a file, in memory and on disk.
    ///
    /// # Errors
    /// `NotFound` when there is no such file.
    pub fn flip_bit(&self, path: &Path, offset: u64, bit: u32) -> io::Result<()> {
        let mut fs = self.lock();
        let id = fs.names.find(path)?;
        fs.image(id)?.flip_bit(offset, bit);
        Ok(())
    }

    /// Overwrites a part of a file on the device alone. Until the power fails, only reads through
    /// [`Disk::open_uncached`] see it. The file keeps its length.
    ///
    /// # Errors
    /// `NotFound` when there is no such file.
    pub fn damage_device(&self, path: &Path, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut fs = self.lock();
        let id = fs.names.find(path)?;
        fs.image(id)?.damage_device(offset, bytes);
        Ok(())
    }

    /// Makes every later [`DiskFile::sync_data`] wait until [`SimDisk::release_syncs`].
    pub fn hold_syncs(&self) {
        self.lock().faults.hold(true);
    }

    /// Lets the waiting syncs continue.
    pub fn release_syncs(&self) {
        self.lock().faults.hold(false);
        self.inner.gate.notify_all();
    }

    /// Waits until a sync is held; false if none is within the limit.
    #[must_use]
    pub fn wait_for_held_sync(&self, limit: Duration) -> bool {
        let fs =
            self.inner.gate.wait_timeout_while(self.lock(), limit, |fs| !fs.faults.someone_held());
        fs.faults.someone_held()
    }

    /// Syncs of file bytes so far, the failed ones included.
    #[must_use]
    pub fn data_syncs(&self) -> u64 {
        self.lock().faults.data_syncs
    }

    fn lock(&self) -> MutexGuard<'_, SimFileSystem> {
        self.inner.fs.lock()
    }

    fn change<T>(&self, work: impl FnOnce(&mut SimFileSystem) -> io::Result<T>) -> io::Result<T> {
        let mut fs = self.lock();
        let last = fs.faults.admit_change()?;
        let result = work(&mut fs)?;
        if last {
            self.inner.gate.notify_all();
            return Err(fs.faults.kill());
        }
        Ok(result)
    }

    fn wait_at_gate(&self) {
        let mut fs = self.lock();
        fs.faults.at_gate += 1;
        if fs.faults.held {
            // Only when syncs are held, because notifying is a system call.
            self.inner.gate.notify_all();
        }
        while fs.faults.held {
            fs = self.inner.gate.wait(fs);
        }
        fs.faults.at_gate -= 1;
    }
}

/// Decides for each of `pending` changes whether a crash keeps it.
fn choice(crash: Crash, random: &SeededRandom, pending: usize) -> impl FnMut() -> bool + '_ {
    let mut left = random.below(pending as u64 + 1);
    move || match crash {
        Crash::KeepAll => true,
        Crash::LoseAll => false,
        Crash::Prefix => {
            let keep = left > 0;
            left = left.saturating_sub(1);
            keep
        }
        Crash::Tear => random.next_u64() & 1 == 0,
    }
}

impl SimFileSystem {
    fn image(&mut self, id: FileId) -> io::Result<&mut Image> {
        self.files.get_mut(&id).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn grow(&mut self, id: FileId, length: u64) -> io::Result<()> {
        let used =
            self.names.files().filter_map(|file| self.files.get(&file)).map(Image::len).sum();
        let now = self.image(id)?.len();
        self.faults.admit_growth(used, length.saturating_sub(now))
    }
}

impl Disk for SimDisk {
    fn open(&self, path: &Path, mode: Open) -> io::Result<Box<dyn DiskFile>> {
        let id = if mode == Open::CreateNew {
            self.change(|fs| {
                let id = fs.next_file;
                fs.names.create(path, id)?;
                fs.next_file += 1;
                fs.files.insert(id, Image::default());
                Ok(id)
            })?
        } else {
            let fs = self.lock();
            fs.faults.admit_read()?;
            fs.names.find(path)?
        };
        Ok(Box::new(SimFile { disk: self.clone(), id, writable: mode != Open::Read, cached: true }))
    }

    fn open_uncached(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let fs = self.lock();
        fs.faults.admit_read()?;
        let id = fs.names.find(path)?;
        Ok(Box::new(SimFile { disk: self.clone(), id, writable: false, cached: false }))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let fs = self.lock();
        fs.faults.admit_read()?;
        fs.names.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.change(|fs| {
            fs.names.create_dir_all(dir);
            Ok(())
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(|fs| fs.names.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.change(|fs| fs.names.remove(path))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.change(|fs| {
            fs.faults.admit_sync()?;
            fs.names.sync_dir(dir)
        })
    }

    fn exists(&self, path: &Path) -> bool {
        self.lock().names.exists(path)
    }
}

#[derive(Debug)]
struct SimFile {
    disk: SimDisk,
    id: FileId,
    writable: bool,
    cached: bool,
}

impl SimFile {
    fn change(&self, work: impl FnOnce(&mut SimFileSystem) -> io::Result<()>) -> io::Result<()> {
        if !self.writable {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        self.disk.change(work)
    }
}

impl DiskFile for SimFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.disk.lock().image(self.id)?.len())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut fs = self.disk.lock();
        fs.faults.admit_read()?;
        let image = fs.image(self.id)?;
        Ok(if self.cached { image.read(offset, buffer) } else { image.read_device(offset, buffer) })
    }

    fn write_at(&self, offset: u64, slices: &[&[u8]]) -> io::Result<()> {
        let bytes = slices.concat();
        self.change(|fs| {
            fs.grow(self.id, offset + bytes.len() as u64)?;
            fs.image(self.id)?.write(offset, &bytes);
            Ok(())
        })
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk.wait_at_gate();
        self.change(|fs| {
            fs.faults.data_syncs += 1;
            if let Err(error) = fs.faults.admit_sync() {
                fs.image(self.id)?.lose_pending();
                return Err(error);
            }
            fs.image(self.id)?.sync();
            Ok(())
        })
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.change(|fs| {
            fs.grow(self.id, length)?;
            let image = fs.image(self.id)?;
            image.set_len(length.max(image.len()));
            Ok(())
        })
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.change(|fs| {
            fs.grow(self.id, length)?;
            fs.image(self.id)?.set_len(length);
            Ok(())
        })
    }
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimDisk").field("files", &self.lock().files.len()).finish()
    }
}

#[cfg(test)]
mod tests;
