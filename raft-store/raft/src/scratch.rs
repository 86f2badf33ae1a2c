//! Temporary directories for snapshots in transfer. They are next to the state, on the same file
//! system, so that files can be hard linked and renamed. What a crash leaves behind is removed at
//! the next start.
//!
//! These files belong to the state database and use `std::fs`, as the database does.

use quorate_seams::{Disk, OsDisk};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The root of the temporary directories.
#[derive(Clone, Debug)]
pub(crate) struct Scratch {
    root: PathBuf,
    next: Arc<AtomicU64>,
}

impl Scratch {
    /// Empties the root.
    pub(crate) fn open(root: &Path) -> Result<Self, io::Error> {
        match std::fs::remove_dir_all(root) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            // Only its owner has access, whatever the umask: the state holds Secrets.
            _ => OsDisk.create_dir_all(root)?,
        }
        Ok(Self { root: root.to_owned(), next: Arc::default() })
    }

    /// Creates a new empty directory.
    pub(crate) fn dir(&self, purpose: &str) -> Result<ScratchDir, io::Error> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let path = self.root.join(format!("{purpose}-{number}"));
        std::fs::create_dir(&path)?;
        Ok(ScratchDir { path })
    }
}

/// A directory that is removed with its contents on drop.
#[derive(Debug)]
pub(crate) struct ScratchDir {
    path: PathBuf,
}

impl ScratchDir {
    pub(crate) fn join(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        // It may have gone with its root, as when the check of a backup is cancelled.
        if let Err(error) = std::fs::remove_dir_all(&self.path)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(
                path = %self.path.display(),
                %error,
                "cannot remove a temporary directory; the next start removes it"
            );
        }
    }
}
