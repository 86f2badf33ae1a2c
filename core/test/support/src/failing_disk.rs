//! The real disk, on which the files of a raft log hang, are slow, or have no room.

use quorate_seams::disk::Open;
use quorate_seams::{Disk, DiskFile, Seams, SharedDisk};
use std::io;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

/// How the log's files behave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    /// As the real disk.
    #[default]
    Healthy,
    /// Each sync takes this long, or until the condition changes.
    Slow(Duration),
    /// No sync returns.
    Hung,
    /// A write that contains these bytes finds no room.
    NoRoomFor(&'static [u8]),
}

/// Controls a disk. Dropping it heals the disk, so that a failed test ends.
#[derive(Debug, Default)]
pub struct FailingDisk(Arc<Switch>);

#[derive(Debug, Default)]
struct Switch {
    condition: Mutex<Condition>,
    changed: Condvar,
}

/// A disk or a file.
#[derive(Debug)]
struct Failing<T> {
    real: T,
    switch: Arc<Switch>,
}

impl FailingDisk {
    /// The system's seams, with this disk.
    pub fn seams(&self) -> Seams {
        let system = Seams::system();
        let disk = Arc::new(Failing { real: system.disk, switch: Arc::clone(&self.0) });
        Seams { disk, ..system }
    }

    /// Takes effect at once, also for syncs that are under way.
    pub fn set(&self, condition: Condition) {
        *self.0.condition.lock().unwrap() = condition;
        self.0.changed.notify_all();
    }
}

impl Drop for FailingDisk {
    fn drop(&mut self) {
        self.set(Condition::Healthy);
    }
}

impl Disk for Failing<SharedDisk> {
    fn open(&self, path: &Path, mode: Open) -> io::Result<Box<dyn DiskFile>> {
        let real = self.real.open(path, mode)?;
        if path.parent().is_some_and(|dir| dir.ends_with("log")) {
            Ok(Box::new(Failing { real, switch: Arc::clone(&self.switch) }))
        } else {
            Ok(real)
        }
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.real.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.real.create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.real.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.real.remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.real.sync_dir(dir)
    }

    fn exists(&self, path: &Path) -> bool {
        self.real.exists(path)
    }
}

impl DiskFile for Failing<Box<dyn DiskFile>> {
    fn len(&self) -> io::Result<u64> {
        self.real.len()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.real.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, slices: &[&[u8]]) -> io::Result<()> {
        let condition = *self.switch.condition.lock().unwrap();
        if let Condition::NoRoomFor(bytes) = condition
            && slices.concat().windows(bytes.len()).any(|it| it == bytes)
        {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.real.write_at(offset, slices)
    }

    fn sync_data(&self) -> io::Result<()> {
        let Switch { condition, changed } = &*self.switch;
        let condition = changed.wait_while(condition.lock().unwrap(), |it| *it == Condition::Hung);
        let condition = condition.unwrap();
        let delay = if let Condition::Slow(delay) = *condition { delay } else { Duration::ZERO };
        drop(changed.wait_timeout_while(condition, delay, |it| *it == Condition::Slow(delay)));
        self.real.sync_data()
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.real.allocate(length)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.real.set_len(length)
    }
}
