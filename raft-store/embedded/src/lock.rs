//! The lock of a data directory: only one cluster or node uses it at a time.

mod signature;

use crate::Error;
use crate::layout::unusable;
use quorate_seams::{Disk, OsDisk, Seams};
use signature::Signature;
use std::fs::{File, TryLockError};
use std::io::{ErrorKind, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// The file that is locked; it contains the process id of the holder, and may have a [`Signature`] in a second line.
const LOCK_FILE: &str = "lock";
/// No more of the file is read.
const MAX_LOCK_BYTES: u64 = 1024;

/// All names of any group together show that a cluster or node has used the directory before.
const MARKER_FILES: [&[&str]; 4] =
    [&[LOCK_FILE], &["cluster.json"], &["member/identity"], &["journal", "run"]];

/// An exclusive lock on a directory, held until the value is dropped or the process ends, however it ends.
#[derive(Debug)]
pub struct DirLock {
    /// `None` only while it is dropped.
    file: Option<File>,
    /// What the previous holder has left in the file.
    former: Option<Signature>,
    is_signed: bool,
}

impl DirLock {
    /// Fails if a directory has the data of another user. It changes nothing. An unused directory, such as a mount
    /// point, may belong to anybody.
    pub fn check_owner(dir: &Path) -> Result<(), Error> {
        let checked = match dir.join(LOCK_FILE).metadata() {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => OsDisk::check_owner(dir),
            _ => markers(dir).try_for_each(|name| OsDisk::check_owner(&dir.join(name))),
        };
        checked.map_err(|error| Error::Layout { path: dir.to_owned(), reason: error.to_string() })
    }

    /// Locks a directory that passes [`Self::check_owner`], and creates it if necessary.
    pub fn take(dir: &Path) -> Result<Self, Error> {
        Self::check_owner(dir)?;
        Self::take_to_clean_up(dir)
    }

    /// Locks the directory of any user, for work that adds no files to it.
    pub fn take_to_clean_up(dir: &Path) -> Result<Self, Error> {
        let path = dir.join(LOCK_FILE);
        let io = |source| unusable(dir, &source);
        // An earlier run may have left its directory readable to others. The first release made no lock file.
        let is_ours = markers(dir).next().is_some();
        OsDisk.create_dir_all(dir).map_err(io)?;
        let mut options = File::options();
        let file =
            options.create(true).truncate(false).read(true).write(true).mode(0o600).open(&path);
        let file = file.map_err(io)?;
        if is_ours && let Err(error) = OsDisk::restrict(dir).and_then(|()| OsDisk::restrict(&path))
        {
            tracing::warn!("other users may be able to read {}: {error}", dir.display());
        }
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(in_use(dir, &file)),
            Err(TryLockError::Error(source)) => return Err(io(source)),
        }
        let former = read(&file).split_once('\n').and_then(|(_, line)| Signature::parse(line));
        let pid = std::process::id().to_string();
        file.set_len(0).map_err(io)?;
        match file.write_all_at(pid.as_bytes(), 0) {
            // The id is only for messages, and an instance without a vote can work on a full disk.
            Err(error) if is_ours && error.kind() == ErrorKind::StorageFull => {}
            written => written.map_err(io)?,
        }
        Ok(Self { file: Some(file), former, is_signed: false })
    }

    /// Returns a random number that this process shares only with earlier holders of the lock whose
    /// processes have ended. `None` if the system cannot tell that.
    #[doc(hidden)]
    pub fn succession(&mut self) -> Option<u64> {
        let file = self.file.as_ref()?;
        let mut own = Signature::new(file, Seams::system().random.next_u64())?;
        if let Some(former) = self.former.take().filter(|former| own.succeeds(former)) {
            own.succession = former.succession;
        }
        self.is_signed = true;
        let text = format!("{}\n{}", std::process::id(), own.to_line());
        file.write_all_at(text.as_bytes(), 0).ok()?;
        Some(own.succession)
    }
}

impl Drop for DirLock {
    fn drop(&mut self) {
        if self.is_signed
            && let Some(file) = self.file.take()
            && let Err(error) = file.set_len(0)
        {
            // The signature would tell the next holder that this process has ended.
            tracing::warn!(%error, "cannot clear the lock file: it stays locked until the process ends");
            std::mem::forget(file);
        }
    }
}

/// The text of the lock file; empty if it cannot be read.
fn read(file: &File) -> String {
    let mut text = String::new();
    let _ = file.take(MAX_LOCK_BYTES).read_to_string(&mut text);
    text
}

/// The names that show that a directory has been used.
fn markers(dir: &Path) -> impl Iterator<Item = &'static str> {
    let is_complete = move |names: &&[&str]| names.iter().all(|name| dir.join(name).exists());
    MARKER_FILES.into_iter().filter(is_complete).flatten().copied()
}

fn in_use(dir: &Path, file: &File) -> Error {
    // The process id is only for the error message: the holder may not have written it yet.
    let holder = match read(file).lines().next().unwrap_or_default().parse::<u32>() {
        Ok(pid) if pid == std::process::id() => {
            "this process, which has started it already".to_owned()
        }
        Ok(pid) => format!("process {pid}"),
        Err(_) => "another process".to_owned(),
    };
    let reason = format!("is in use by {holder}: stop it first, or choose another directory");
    Error::Layout { path: dir.to_owned(), reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_has_one_user_at_a_time() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("data");
        let held = DirLock::take(&dir).unwrap();
        let error = DirLock::take(&dir).unwrap_err().to_string();
        for words in [dir.to_str().unwrap(), "is in use by this process"] {
            assert!(error.contains(words), "{error}");
        }
        drop(held);
        DirLock::take(&dir).unwrap();
    }

    #[test]
    fn the_directory_and_its_lock_are_made_private() {
        use std::os::unix::fs::PermissionsExt;
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("data");
        for _ in 0..2 {
            drop(DirLock::take(&dir).unwrap());
            for (path, wanted) in [(dir.clone(), 0o700), (dir.join(LOCK_FILE), 0o600)] {
                let mode = std::fs::metadata(&path).unwrap().permissions().mode() & 0o777;
                assert_eq!(mode, wanted, "{}: {mode:o}", path.display());
                std::fs::set_permissions(&path, PermissionsExt::from_mode(wanted | 0o044)).unwrap();
            }
        }
    }

    #[test]
    fn a_directory_of_the_first_release_is_closed_at_the_next_start() {
        use std::os::unix::fs::PermissionsExt;
        let mode_after = |names: &[&str]| {
            let root = tempfile::tempdir().unwrap();
            for name in names {
                std::fs::create_dir_all(root.path().join(name)).unwrap();
            }
            std::fs::set_permissions(root.path(), PermissionsExt::from_mode(0o755)).unwrap();
            drop(DirLock::take(root.path()).unwrap());
            std::fs::metadata(root.path()).unwrap().permissions().mode() & 0o777
        };
        for names in &MARKER_FILES[1..] {
            assert_eq!(mode_after(names), 0o700, "{names:?}");
        }
        assert_eq!(mode_after(&["journal"]), 0o755, "other directories have a journal, too");
    }
}
