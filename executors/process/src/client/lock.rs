//! The lock that proves that a pod is unsupervised.
//!
//! The agent takes it to start a shim or to act in place of a dead one. A started shim and its
//! reapers inherit it. The kernel releases it when the last of them has ended, for whatever reason,
//! so there is no need to compare process IDs or to trust a file.

use rustix::fs::{FlockOperation, flock, fstat};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Name of the lock file in a pod's runtime directory.
pub(crate) const NAME: &str = "lock";

/// Proof that no other process supervises the pod while this value exists.
///
/// Dropping it unlocks explicitly. Closing the descriptor is not enough, because a program that
/// another thread is just starting has a copy of all descriptors until its `execve`.
#[derive(Debug)]
pub(crate) struct PodLock(Option<File>);

impl PodLock {
    /// Takes the lock of a runtime directory; `None` if another process holds it. Fails with
    /// `NotFound` if the directory does not exist.
    pub(crate) fn take(dir: &Path) -> io::Result<Option<Self>> {
        loop {
            let file = OpenOptions::new()
                .create(true)
                .truncate(false)
                .write(true)
                .mode(0o600)
                .open(dir.join(NAME))?;
            match flock(&file, FlockOperation::NonBlockingLockExclusive) {
                Ok(()) => {}
                Err(rustix::io::Errno::WOULDBLOCK) => return Ok(None),
                Err(errno) => return Err(errno.into()),
            }
            // A shim that was shutting down has removed the file between `open` and `flock`, so
            // this lock is meaningless. The next attempt finds a new file or no directory.
            if fstat(&file)?.st_nlink > 0 {
                return Ok(Some(Self(Some(file))));
            }
        }
    }

    /// Converts the lock to a descriptor that another process can inherit, without unlocking it.
    pub(crate) fn into_fd(mut self) -> OwnedFd {
        self.0.take().expect("taken only here and by drop").into()
    }
}

impl Drop for PodLock {
    fn drop(&mut self) {
        if let Some(file) = &self.0 {
            // Unlocking a valid descriptor does not fail. Otherwise, closing it unlocks as well.
            let _ = flock(file, FlockOperation::Unlock);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_holder_at_a_time_and_free_after_it_is_gone() {
        let dir = tempfile::tempdir().unwrap();
        let held = PodLock::take(dir.path()).unwrap();
        assert!(held.is_some());
        assert!(PodLock::take(dir.path()).unwrap().is_none());
        drop(held);
        assert!(PodLock::take(dir.path()).unwrap().is_some());
    }

    #[test]
    fn dropping_the_lock_frees_it_despite_a_duplicated_descriptor() {
        let dir = tempfile::tempdir().unwrap();
        let held = PodLock::take(dir.path()).unwrap().unwrap();
        let copy = held.0.as_ref().unwrap().try_clone().unwrap();
        drop(held);
        assert!(PodLock::take(dir.path()).unwrap().is_some());
        drop(copy);
    }

    #[test]
    fn a_lock_that_is_handed_over_stays_locked() {
        let dir = tempfile::tempdir().unwrap();
        let handed = PodLock::take(dir.path()).unwrap().unwrap().into_fd();
        assert!(PodLock::take(dir.path()).unwrap().is_none());
        drop(handed);
    }

    #[test]
    fn locking_a_missing_directory_is_not_found() {
        let dir = tempfile::tempdir().unwrap();
        let error = PodLock::take(&dir.path().join("gone")).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }
}
