//! Keeps what expands from filling the disk.

use rustix::fs::statvfs;
use std::io::{self, Read};
use std::path::Path;

/// How much may be written between two looks at the disk.
const CHECK_BYTES: u64 = 1 << 20;
/// What a file, a directory or a part of a sparse file takes at least.
pub(super) const BLOCK_BYTES: u64 = 4096;

/// The disk of a directory, down to the thresholds at which the agent evicts pods.
#[derive(Clone)]
pub(crate) struct Space<'a> {
    dir: &'a Path,
    make_room: &'a dyn Fn(u64),
    taken: u64,
    checked: u64,
    /// How much may be taken, however large the disk is.
    pub(super) limit: u64,
}

impl<'a> Space<'a> {
    /// `make_room` is asked for the bytes that are lacking.
    pub(crate) fn new(dir: &'a Path, make_room: &'a dyn Fn(u64)) -> Self {
        Self { dir, make_room, taken: 0, checked: 0, limit: u64::MAX }
    }

    /// Fails with [`io::ErrorKind::StorageFull`] unless this much more may be written.
    pub(crate) fn take(&mut self, bytes: u64) -> io::Result<()> {
        self.taken = self.taken.saturating_add(bytes);
        if self.taken > self.limit {
            let reason =
                format!("it unpacks to more than this node's limit of {} bytes", self.limit);
            return Err(io::Error::other(reason));
        }
        if self.taken - self.checked < CHECK_BYTES {
            return Ok(());
        }
        self.checked = self.taken;
        let Some((lacking, _)) = self.lack(bytes)? else { return Ok(()) };
        (self.make_room)(lacking);
        self.lack(bytes)?.map_or(Ok(()), |(_, error)| Err(error))
    }

    fn lack(&self, bytes: u64) -> io::Result<Option<(u64, io::Error)>> {
        let full = |why: String| {
            io::Error::new(io::ErrorKind::StorageFull, format!("no space left on the disk: {why}"))
        };
        let disk = statvfs(self.dir)?;
        let [all, free] = [disk.f_blocks, disk.f_bavail].map(|it| it.saturating_mul(disk.f_frsize));
        // A file system without a limit reports no blocks, or no inodes.
        if all == 0 {
            return Ok(None);
        }
        // This also ends a stream whose entries only replace each other.
        if self.taken > all {
            return Err(full(format!("it expands to more than the disk's {} MiB", all >> 20)));
        }
        let kept = (all / 10).min(1 << 30);
        let wanted = kept.saturating_add(bytes).saturating_add(CHECK_BYTES);
        if free < wanted {
            let why = format!("less than {} MiB would stay free", kept >> 20);
            return Ok(Some((wanted - free, full(why))));
        }
        let inodes = (disk.f_files / 20).saturating_sub(disk.f_favail);
        let why = || full("less than 5 % of its inodes are free".to_owned());
        Ok((inodes > 0).then(|| (inodes.saturating_mul(BLOCK_BYTES), why())))
    }
}

/// A reader that takes space for all that is read.
pub(super) struct Limited<'a, R>(pub(super) R, pub(super) Space<'a>);

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        self.1.take(length as u64)?;
        Ok(length)
    }
}
