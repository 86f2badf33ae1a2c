//! Keeps processes in different network namespaces from claiming the same range at the same time.
//!
//! They share the registry but do not see each other's marks. Both would record the range, and the
//! cluster with the earlier entry would move, and restart its pods, when it starts again.

use crate::ClusterRange;
use rustix::fs::OFlags;
use std::fs::{File, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// The extension of lock files. They are empty, and are never removed, because another process
/// may be about to lock them.
pub(crate) const EXTENSION: &str = "lock";

/// A lock on a range, until the value is dropped or the process ends.
#[derive(Debug)]
pub(crate) struct RangeLock {
    _file: File,
}

impl RangeLock {
    /// Locks a range in the directory of a registry; `None` if it is locked already.
    pub(crate) fn try_lock(dir: &Path, range: ClusterRange) -> io::Result<Option<Self>> {
        let file = open(&dir.join(format!("127.{}.{EXTENSION}", range.octet())))?;
        match file.try_lock() {
            Ok(()) => Ok(Some(Self { _file: file })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

fn open(path: &Path) -> io::Result<File> {
    match File::create_new(path) {
        Ok(file) => file.set_permissions(Permissions::from_mode(0o644)).map(|()| file),
        // It belongs to any user, who may also have put a link or a pipe there.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed();
            File::options().read(true).custom_flags(flags).open(path)
        }
        Err(error) => Err(error),
    }
}
