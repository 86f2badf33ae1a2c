//! Directories in memory, for what must not reach a disk.
//!
//! Such a directory lies on a tmpfs that the machine has anyway, and a symbolic link in the data
//! directory leads to it. This needs no privileges, and leaves no mount that would keep the data
//! directory from being deleted. The contents outlive the agent, but not a reboot.
//!
//! ```text
//! DATA/…/NAME -> /run/quorate-memory-UID/DEVICE-INODE-NAME/files
//! ```
//!
//! The variable `QUORATE_MEMORY_DIR` names a directory to use in place of `/run` and `/dev/shm`.

use crate::remove_tree;
use rustix::fs::{StatVfsMountFlags, statfs, statvfs};
use rustix::process::geteuid;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Once;

const ROOT_PREFIX: &str = "quorate-memory-";
const TMPFS_MAGIC: i128 = 0x0102_1994;
/// The entries of a directory in memory: its contents, a link to the link that leads to them, and
/// the mount namespace in which that has this path.
const FILES: &str = "files";
const OWNER: &str = "owner";
const NAMESPACE: &str = "namespace";

/// The directories that may contain this user's directories in memory, the preferred one first.
/// They need not exist, and only this user can enter them.
#[must_use]
pub fn roots() -> Vec<PathBuf> {
    let chosen = std::env::var_os("QUORATE_MEMORY_DIR").filter(|dir| !dir.is_empty());
    let bases = chosen.map_or_else(|| vec!["/run".into(), "/dev/shm".into()], |dir| vec![dir]);
    // Every user is the root of their own namespaces. Directories may exist under either ID.
    let own = geteuid().as_raw();
    let users = crate::rootless::outer_root().filter(|outer| own == 0 && *outer != 0);
    let names = users.into_iter().chain([own]).map(|user| format!("{ROOT_PREFIX}{user}"));
    let mut bases: Vec<PathBuf> = bases.iter().filter_map(|it| fs::canonicalize(it).ok()).collect();
    // Secrets may contain scripts, and some distributions mount `/run` with `noexec`.
    bases.sort_by_cached_key(|base| {
        statvfs(base).is_ok_and(|found| found.f_flag.contains(StatVfsMountFlags::NOEXEC))
    });
    names.flat_map(|name| bases.iter().map(move |base| base.join(&name))).collect()
}

/// Whether a path lies in one of the [`roots`].
#[doc(hidden)]
#[must_use]
pub fn contains(path: &Path) -> bool {
    path.to_string_lossy().contains(ROOT_PREFIX)
        && roots().iter().any(|root| path.starts_with(root))
}

/// Makes `path` a link to a directory in memory, unless it is one already. Its parent must exist.
/// Blocks.
///
/// Returns `false` if `path` is a plain directory instead: because it was one before and may be in
/// use, or because there is no tmpfs that this user can write.
///
/// # Errors
/// The link or the directory cannot be created.
pub fn link(path: &Path) -> io::Result<bool> {
    static SWEPT: Once = Once::new();
    let roots = roots();
    SWEPT.call_once(|| roots.iter().for_each(|root| sweep(root)));
    link_in(&roots, path)
}

fn link_in(roots: &[PathBuf], path: &Path) -> io::Result<bool> {
    if fs::symlink_metadata(path).is_ok_and(|found| found.is_dir()) {
        return Ok(false);
    }
    let (name, target) = (name_of(path)?, fs::read_link(path).ok());
    let is_linked = |root: &PathBuf| target == Some(root.join(&name).join(FILES));
    if roots.iter().any(|root| is_linked(root) && is_private(root)) && path.is_dir() {
        return Ok(true);
    }
    remove_tree(path)?;
    let Some(root) = roots.iter().find(|root| prepare(root)) else {
        return fs::create_dir(path).map(|()| false);
    };
    let (_lock, dir) = (lock(root)?, root.join(name));
    // The parent's inode may have belonged to a directory that was deleted.
    remove_tree(&dir)?;
    fs::create_dir(&dir)?;
    symlink(namespace()?, dir.join(NAMESPACE))?;
    symlink(std::path::absolute(path)?, dir.join(OWNER))?;
    symlink(dir.join(FILES), path)?;
    fs::create_dir(dir.join(FILES)).map(|()| true)
}

/// Removes what [`link`] has made of `path`, with the contents. Succeeds if there is nothing.
/// Blocks.
///
/// # Errors
/// Something cannot be deleted.
pub fn remove(path: &Path) -> io::Result<()> {
    remove_in(&roots(), path)
}

/// Like [`remove`], for all links to memory below a directory. Blocks.
///
/// # Errors
/// Something cannot be deleted.
pub fn remove_below(dir: &Path) -> io::Result<()> {
    remove_below_in(&roots(), dir)
}

fn remove_below_in(roots: &[PathBuf], dir: &Path) -> io::Result<()> {
    let Ok(dir) = dir.canonicalize() else { return Ok(()) };
    for root in roots.iter().filter(|root| is_private(root)) {
        for entry in fs::read_dir(root)? {
            let Ok(link) = fs::read_link(entry?.path().join(OWNER)) else { continue };
            let parent = link.parent().and_then(|parent| parent.canonicalize().ok());
            if link.is_symlink() && parent.is_some_and(|parent| parent.starts_with(&dir)) {
                remove_in(roots, &link)?;
            }
        }
    }
    Ok(())
}

fn remove_in(roots: &[PathBuf], path: &Path) -> io::Result<()> {
    if path.is_symlink() {
        // Where the link leads does not matter: in a copy of a data directory, it is the original's.
        let name = name_of(path)?;
        for root in roots.iter().filter(|root| is_private(root)) {
            let _lock = lock(root)?;
            remove_tree(&root.join(&name))?;
        }
    }
    remove_tree(path)
}

/// The name of the directory for a link, which no other link of the machine has.
fn name_of(path: &Path) -> io::Result<String> {
    let (parent, name) = path.parent().zip(path.file_name()).ok_or(ErrorKind::InvalidInput)?;
    let parent = fs::metadata(parent)?;
    Ok(format!("{:x}-{:x}-{}", parent.dev(), parent.ino(), name.display()))
}

/// Creates a root if it would be in memory. Returns whether it can be used.
fn prepare(root: &Path) -> bool {
    let base = statfs(root.parent().unwrap_or(root));
    if !base.is_ok_and(|base| i128::from(base.f_type) == TMPFS_MAGIC) {
        return false;
    }
    // It may exist already.
    let _ = DirBuilder::new().mode(0o700).create(root);
    is_private(root) && rustix::fs::access(root, rustix::fs::Access::WRITE_OK).is_ok()
}

/// Anybody may have created something of this name in `/dev/shm`.
fn is_private(root: &Path) -> bool {
    fs::symlink_metadata(root).is_ok_and(|found| {
        found.is_dir() && found.uid() == geteuid().as_raw() && found.mode() & 0o077 == 0
    })
}

/// Excludes the other threads and processes that change a root.
fn lock(root: &Path) -> io::Result<File> {
    let root = File::open(root)?;
    root.lock()?;
    Ok(root)
}

fn namespace() -> io::Result<PathBuf> {
    fs::read_link("/proc/thread-self/ns/mnt")
}

/// Removes the directories whose links are gone, as after a data directory was deleted.
fn sweep(root: &Path) {
    if !is_private(root) {
        return;
    }
    let (Ok(_lock), Ok(own)) = (lock(root), namespace()) else { return };
    for dir in fs::read_dir(root).into_iter().flatten().flatten().map(|entry| entry.path()) {
        let is_orphan = match fs::read_link(dir.join(OWNER)).and_then(fs::read_link) {
            Ok(target) => target != dir.join(FILES),
            Err(error) => error.kind() == ErrorKind::NotFound,
        };
        // In another namespace, the same path may be another file.
        let is_foreign = fs::read_link(dir.join(NAMESPACE)).is_ok_and(|other| other != own);
        if is_orphan
            && !is_foreign
            && let Err(error) = remove_tree(&dir)
        {
            tracing::warn!(dir = %dir.display(), %error, "cannot remove an abandoned directory");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;
    use tempfile::TempDir;

    /// A data directory, and a root in memory that nothing else uses.
    fn places() -> (TempDir, TempDir, [PathBuf; 1]) {
        let shm = tempfile::tempdir_in("/dev/shm").unwrap();
        let roots = [shm.path().canonicalize().unwrap().join("root")];
        (tempfile::tempdir().unwrap(), shm, roots)
    }

    fn count(root: &Path) -> usize {
        fs::read_dir(root).unwrap().count()
    }

    #[test]
    fn contents_stay_in_memory_until_they_are_removed_or_the_machine_reboots() {
        let (data, _shm, roots) = places();
        let (path, file) = (data.path().join("keys"), data.path().join("keys/key"));
        assert!(link_in(&roots, &path).unwrap());
        fs::write(&file, "secret").unwrap();
        assert!(link_in(&roots, &path).unwrap());
        assert!(file.canonicalize().unwrap().starts_with(&roots[0]));
        fs::remove_dir_all(&roots[0]).unwrap();
        assert!(link_in(&roots, &path).unwrap() && !file.exists() && path.is_dir());
        for _ in 0..2 {
            remove_in(&roots, &path).unwrap();
            assert_eq!((count(data.path()), count(&roots[0])), (0, 0));
        }
    }

    #[test]
    fn a_deleted_data_directory_is_swept_and_a_copy_does_not_harm_its_original() {
        let (kept, _shm, roots) = places();
        let (deleted, copy) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let [path, other, copied] = [&kept, &deleted, &copy].map(|dir| dir.path().join("keys"));
        assert!(link_in(&roots, &path).unwrap() && link_in(&roots, &other).unwrap());
        deleted.close().unwrap();
        symlink(fs::read_link(&path).unwrap(), &copied).unwrap();
        remove_in(&roots, &copied).unwrap();
        sweep(&roots[0]);
        remove_below_in(&roots, copy.path()).unwrap();
        assert!(path.is_dir() && count(&roots[0]) == 1);
        remove_below_in(&roots, kept.path()).unwrap();
        assert_eq!((count(kept.path()), count(&roots[0])), (0, 0));
    }

    #[test]
    fn a_directory_in_use_or_without_a_private_root_is_on_disk() {
        let (data, _shm, roots) = places();
        let (old, new) = (data.path().join("old"), data.path().join("new"));
        fs::create_dir(&old).unwrap();
        assert!(!link_in(&roots, &old).unwrap() && !old.is_symlink());
        fs::create_dir(&roots[0]).unwrap();
        fs::set_permissions(&roots[0], fs::Permissions::from_mode(0o777)).unwrap();
        assert!(!link_in(&roots, &new).unwrap() && new.is_dir() && !new.is_symlink());
        assert!(!prepare(Path::new("/proc/root")), "it is no tmpfs");
    }
}
