//! Files, and the only way to make them durable.
//!
//! What the functions of this module have changed survives a power failure, unless they return an error. Large files
//! and directories get their name through [`Unfinished`]. The raft log uses [`Disk`] itself, with explicit syncs.
//!
//! All calls block; callers run them on a dedicated thread. [`OsDisk`] is the machine's file
//! system, [`SimDisk`] one in memory that loses and tears unsynced writes as a seed determines.

mod durable;
mod os;
mod sim;
mod uncached;
mod unfinished;

pub use durable::{
    create_new, remove_file, rename, replace, set_aside, sync_file, sync_file_system, sync_tree,
};
pub use os::OsDisk;
pub use sim::{Crash, SimDisk};
pub use unfinished::Unfinished;

use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// How to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Open {
    /// Read an existing file.
    Read,
    /// Read and write an existing file.
    Write,
    /// Create a file that must not exist.
    CreateNew,
}

/// A file system.
///
/// Durability model: bytes written are lost by a crash unless [`DiskFile::sync_data`] succeeded after
/// them; names created, renamed or removed are lost unless [`Disk::sync_dir`] succeeded after them.
pub trait Disk: Send + Sync + fmt::Debug + 'static {
    /// Opens a file.
    ///
    /// # Errors
    /// Any error of the operating system; `AlreadyExists` or `NotFound` according to the mode.
    fn open(&self, path: &Path, mode: Open) -> io::Result<Box<dyn DiskFile>>;
    /// Opens a file for reads that go to the device instead of a cache, where the file system
    /// allows that. They need not see bytes that are not synced.
    ///
    /// # Errors
    /// As [`Disk::open`].
    fn open_uncached(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.open(path, Open::Read)
    }
    /// File names in a directory, sorted.
    ///
    /// # Errors
    /// Any error of the operating system.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    /// Creates a directory and its parents, durably.
    ///
    /// # Errors
    /// Any error of the operating system.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Renames a file, replacing any file at the new path.
    ///
    /// # Errors
    /// Any error of the operating system.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file.
    ///
    /// # Errors
    /// Any error of the operating system.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    ///
    /// # Errors
    /// Any error of the operating system.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Whether a file or directory exists at the path.
    fn exists(&self, path: &Path) -> bool;
}

/// An open file.
pub trait DiskFile: Send + Sync + fmt::Debug {
    /// Length in bytes.
    ///
    /// # Errors
    /// Any error of the operating system.
    fn len(&self) -> io::Result<u64>;
    /// Whether the file has no bytes.
    ///
    /// # Errors
    /// Any error of the operating system.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Reads at an offset; returns fewer bytes than requested only at the end of the file.
    ///
    /// # Errors
    /// Any error of the operating system.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize>;
    /// Writes all slices at an offset, one after the other.
    ///
    /// # Errors
    /// Any error of the operating system; some of the bytes may have been written.
    fn write_at(&self, offset: u64, slices: &[&[u8]]) -> io::Result<()>;
    /// Makes the written bytes and the length durable (`fdatasync`).
    ///
    /// # Errors
    /// Any error of the operating system. After an error the state of unsynced bytes is unknown:
    /// never retry, never acknowledge.
    fn sync_data(&self) -> io::Result<()>;
    /// Reserves disk blocks up to a length and extends the file with zeros.
    ///
    /// # Errors
    /// Any error of the operating system, `StorageFull` when there is no room.
    fn allocate(&self, length: u64) -> io::Result<()>;
    /// Truncates or extends the file.
    ///
    /// # Errors
    /// Any error of the operating system.
    fn set_len(&self, length: u64) -> io::Result<()>;
}

/// Whether a read has failed because device or file system have lost the data.
#[must_use]
pub fn is_bad_block(error: &io::Error) -> bool {
    // Linux's numbers. Direct reads pass on a medium error as `ENODATA`, a wrong checksum as `EILSEQ`.
    const EIO: i32 = 5;
    const ENODATA: i32 = 61;
    const EILSEQ: i32 = 84;
    matches!(error.raw_os_error(), Some(EIO | ENODATA | EILSEQ))
}

/// A file system that components share.
pub type SharedDisk = Arc<dyn Disk>;

/// Reads a whole file.
///
/// # Errors
/// Any error of the operating system.
pub fn read(disk: &dyn Disk, path: &Path) -> io::Result<Vec<u8>> {
    let file = disk.open(path, Open::Read)?;
    let length = usize::try_from(file.len()?).map_err(io::Error::other)?;
    let mut bytes = vec![0; length];
    let got = file.read_at(0, &mut bytes)?;
    bytes.truncate(got);
    Ok(bytes)
}
