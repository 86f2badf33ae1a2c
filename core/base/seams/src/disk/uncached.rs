//! Reads a file of the machine from its device, past the page cache.

use super::{Disk, DiskFile, Open, OsDisk};
use rustix::fs::{Mode, OFlags};
use rustix::io::{Errno, pread, retry_on_intr};
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

/// `O_DIRECT` needs offsets, lengths and addresses that are multiples of the device's block size.
const ALIGN: usize = 4096;

#[derive(Debug)]
struct DirectFile(File);

/// Opens a file with `O_DIRECT`, or as usual if its file system refuses that.
pub(super) fn open(path: &Path) -> io::Result<Box<dyn DiskFile>> {
    let file = match open_direct(path) {
        Err(Errno::INVAL) => return OsDisk.open(path, Open::Read),
        opened => DirectFile(opened?.into()),
    };
    // Some file systems refuse only the reads. Other errors are left to the caller's own reads.
    if file.read_at(0, &mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::InvalidInput) {
        return OsDisk.open(path, Open::Read);
    }
    Ok(Box::new(file))
}

#[cfg(not(target_os = "macos"))]
fn open_direct(path: &Path) -> Result<OwnedFd, Errno> {
    rustix::fs::open(path, OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC, Mode::empty())
}

/// macOS has no `O_DIRECT`. With `F_NOCACHE`, pages that are cached already are still read from the cache.
#[cfg(target_os = "macos")]
fn open_direct(path: &Path) -> Result<OwnedFd, Errno> {
    let file = rustix::fs::open(path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())?;
    rustix::fs::fcntl_nocache(&file, true)?;
    Ok(file)
}

impl DiskFile for DirectFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let skipped = usize::try_from(offset % ALIGN as u64).map_err(io::Error::other)?;
        let start = offset - skipped as u64;
        let length = (skipped + buffer.len()).next_multiple_of(ALIGN);
        let mut memory = vec![0_u8; length + ALIGN];
        let address = memory.as_ptr().addr();
        let blocks = &mut memory[address.next_multiple_of(ALIGN) - address..][..length];
        let mut done = 0;
        while done < length {
            let read = retry_on_intr(|| pread(&self.0, &mut blocks[done..], start + done as u64))?;
            done += read;
            if read == 0 || !read.is_multiple_of(ALIGN) {
                break;
            }
        }
        let count = done.saturating_sub(skipped).min(buffer.len());
        buffer[..count].copy_from_slice(&blocks[skipped..][..count]);
        Ok(count)
    }

    fn write_at(&self, _: u64, _: &[&[u8]]) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn allocate(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }
}
