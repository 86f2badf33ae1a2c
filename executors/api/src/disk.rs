//! Measures, shares and removes directory trees that tasks fill, and may be changing meanwhile.
//!
//! Links are not followed and mounts not entered. Neither the stack nor the number of open files
//! grows with the depth of a tree, and no path is ever longer than one name.

use rustix::fs::{
    AtFlags, CWD, Dir, FileType, Gid, Mode, OFlags, ResolveFlags, Stat, XattrFlags, chmod, chownat,
    fstat, lsetxattr, openat, openat2, setxattr, statat, unlinkat,
};
use rustix::io::Errno;
use std::ffi::{CStr, CString};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;

const DIRECTORY: OFlags = OFlags::RDONLY.union(OFlags::DIRECTORY).union(OFlags::CLOEXEC);

/// The bytes that the files and directories below a directory occupy on its disk, without other file
/// systems that are mounted there. Files that disappear meanwhile do not count.
///
/// This blocks, and takes long if there are many files. The caller cannot rely on a limit: tasks
/// create as many files and nest directories as deeply as they like.
///
/// # Errors
/// The directory itself cannot be read.
pub fn disk_usage(directory: &Path) -> io::Result<u64> {
    tree_usage(directory).map(|(bytes, _)| bytes)
}

/// [`disk_usage`] and [`inode_usage`] in one walk.
#[doc(hidden)]
pub fn tree_usage(directory: &Path) -> io::Result<(u64, u64)> {
    let root = openat(CWD, directory, DIRECTORY, Mode::empty())?;
    let (disk, mut bytes, mut inodes) = (fstat(&root)?.st_dev, 0_u64, 0);
    // What cannot be read does not count.
    let _ = walk(&root, |dir, name, file| {
        inodes += 1;
        let file = file.copied().or_else(|| statat(dir, name, AtFlags::SYMLINK_NOFOLLOW).ok());
        if let Some(file) = file.filter(|file| file.st_dev == disk) {
            let more = u64::try_from(i128::from(file.st_blocks) * 512).unwrap_or(u64::MAX);
            bytes = bytes.saturating_add(more);
        }
        Ok(())
    });
    Ok((bytes, inodes))
}

/// The number of files and directories below a directory, without those in other file systems. It
/// blocks like [`disk_usage`].
///
/// # Errors
/// The directory itself cannot be read.
pub fn inode_usage(directory: &Path) -> io::Result<u64> {
    tree_usage(directory).map(|(_, inodes)| inodes)
}

/// Removes a file, a link, or a directory with all that it contains. Succeeds if there is nothing
/// at the path. Unlike [`std::fs::remove_dir_all`], it copes with any depth, and deletes nothing in
/// a file system that is mounted below the path. It blocks like [`disk_usage`].
///
/// # Errors
/// Something cannot be deleted; the rest is gone.
pub fn remove_tree(path: &Path) -> io::Result<()> {
    let unlink = |dir: &OwnedFd, name: &CStr, file: Option<&Stat>| {
        unlinkat(dir, name, if file.is_some() { AtFlags::empty() } else { AtFlags::REMOVEDIR })
    };
    let removed = match openat(CWD, path, DIRECTORY | OFlags::NOFOLLOW, Mode::empty()) {
        Ok(root) => walk(&root, unlink).and_then(|()| unlinkat(CWD, path, AtFlags::REMOVEDIR)),
        Err(Errno::NOTDIR | Errno::LOOP) => unlinkat(CWD, path, AtFlags::empty()),
        Err(errno) => Err(errno),
    };
    match removed {
        Err(Errno::NOENT) => Ok(()),
        removed => Ok(removed?),
    }
}

/// Gives a file, or a directory and its contents, an SELinux label. It follows no link, and blocks like [`disk_usage`].
///
/// # Errors
/// Something cannot be labelled. A file system without labels is no error.
pub fn label_tree(root: &crate::Descriptor, label: &str) -> io::Result<()> {
    const NAME: &str = "security.selinux";
    match setxattr(root.proc_path(), NAME, label.as_bytes(), XattrFlags::empty()) {
        Err(Errno::NOTSUP) => return Ok(()),
        labelled => labelled?,
    }
    let label_entry = |dir: &OwnedFd, name: &CStr, _: Option<&Stat>| {
        let path =
            [format!("/proc/self/fd/{}/", dir.as_raw_fd()).as_bytes(), name.to_bytes()].concat();
        lsetxattr(path, NAME, label.as_bytes(), XattrFlags::empty())
    };
    match openat(root, c".", DIRECTORY, Mode::empty()) {
        Err(Errno::NOTDIR) => Ok(()),
        dir => Ok(walk(&dir?, label_entry)?),
    }
}

/// Gives a directory and its contents to a group, which may then read and write them, as `fsGroup`
/// does. Does nothing if the directory itself is shared with the group already: it is changed last.
/// It blocks like [`disk_usage`].
///
/// # Errors
/// Something cannot be changed.
pub fn share_tree(directory: &Path, group: u32) -> io::Result<()> {
    // The setgid bit makes new files belong to the group as well.
    const SHARED: u32 = 0o2770;
    let root = openat(CWD, directory, DIRECTORY, Mode::empty())?;
    let top = fstat(&root)?;
    // To the kernel, the largest id means "no change".
    if group == u32::MAX || (top.st_gid == group && top.st_mode & SHARED == SHARED) {
        return Ok(());
    }
    let share = |file: &OwnedFd| {
        let found = fstat(file)?;
        let added = match FileType::from_raw_mode(found.st_mode) {
            _ if found.st_dev != top.st_dev => return Ok(()),
            FileType::Directory => SHARED,
            FileType::RegularFile | FileType::Fifo | FileType::Socket => 0o660,
            _ => return Ok(()),
        };
        chownat(file, "", None, Some(Gid::from_raw(group)), AtFlags::EMPTY_PATH)?;
        // That has cleared the set-ID bits of a program.
        let mode = Mode::from_raw_mode(fstat(file)?.st_mode | added);
        chmod(format!("/proc/self/fd/{}", file.as_raw_fd()), mode)
    };
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    walk(&root, |dir, name, file| {
        match if file.is_some() {
            openat(dir, name, flags, Mode::empty())
        } else {
            enter(dir, name)
        } {
            Err(Errno::XDEV) => Ok(()),
            found => share(&found?),
        }
    })?;
    Ok(share(&root)?)
}

/// A directory on the way from the root to the one that is being read.
struct Level {
    name: CString,
    identity: (i128, i128),
    /// Its subdirectories that have not been entered yet.
    pending: Vec<CString>,
}

/// Calls `visit` with the directory and the name of everything below `root`: for a file with its
/// status, for a directory without one and after its contents. Returns the first error, but goes on
/// after it.
fn walk(
    root: &OwnedFd,
    mut visit: impl FnMut(&OwnedFd, &CStr, Option<&Stat>) -> Result<(), Errno>,
) -> Result<(), Errno> {
    let mut first = Ok(());
    let mut note = |step: Result<(), Errno>| {
        if step != Err(Errno::NOENT) {
            first = first.and(step);
        }
    };
    let (mut levels, mut dir) = (Vec::<Level>::new(), enter(root, c".")?);
    let mut entered = Some(CString::default());
    loop {
        if let Some(name) = entered.take() {
            let mut pending = Vec::new();
            note(each_entry(&dir, |name, found| match FileType::from_raw_mode(found.st_mode) {
                FileType::Directory => {
                    pending.push(name.to_owned());
                    Ok(())
                }
                _ => visit(&dir, name, Some(found)),
            }));
            levels.push(Level { name, identity: identity(&dir)?, pending });
        }
        if let Some(name) = levels.last_mut().and_then(|level| level.pending.pop()) {
            match enter(&dir, &name) {
                Ok(below) => (dir, entered) = (below, Some(name)),
                // An empty directory can be removed without entering it.
                Err(_) => note(visit(&dir, &name, None)),
            }
            continue;
        }
        let (Some(left), Some(above)) = (levels.pop(), levels.last()) else { break };
        match enter(&dir, c"..").ok().filter(|up| identity(up) == Ok(above.identity)) {
            Some(up) => {
                dir = up;
                note(visit(&dir, &left.name, None));
            }
            None => dir = descend_again(root, &mut levels)?,
        }
    }
    first
}

/// The deepest of these levels that is still in its place, after a directory has been moved. Drops
/// those below it.
fn descend_again(root: &OwnedFd, levels: &mut Vec<Level>) -> Result<OwnedFd, Errno> {
    let (mut dir, mut reached) = (enter(root, c".")?, 1);
    while let Some(below) = levels.get(reached).and_then(|level| enter(&dir, &level.name).ok()) {
        (dir, reached) = (below, reached + 1);
    }
    levels.truncate(reached);
    Ok(dir)
}

/// Returns the first error, but goes on after it.
fn each_entry(
    dir: &OwnedFd,
    mut visit: impl FnMut(&CStr, &Stat) -> Result<(), Errno>,
) -> Result<(), Errno> {
    let mut first = Ok(());
    for entry in Dir::read_from(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        if name == c"." || name == c".." {
            continue;
        }
        match statat(dir, name, AtFlags::SYMLINK_NOFOLLOW).and_then(|found| visit(name, &found)) {
            Err(Errno::NOENT) => {}
            step => first = first.and(step),
        }
    }
    first
}

/// Opens a directory in another one, unless it is a link or a mount point.
fn enter(dir: &OwnedFd, name: &CStr) -> Result<OwnedFd, Errno> {
    let flags = DIRECTORY | OFlags::NOFOLLOW;
    match openat2(dir, name, flags, Mode::empty(), ResolveFlags::NO_XDEV) {
        Err(Errno::NOSYS | Errno::PERM) => {
            let below = openat(dir, name, flags, Mode::empty())?;
            if identity(&below)?.0 == identity(dir)?.0 { Ok(below) } else { Err(Errno::XDEV) }
        }
        entered => entered,
    }
}

/// The device and the inode, whose types differ between platforms.
fn identity(dir: &OwnedFd) -> Result<(i128, i128), Errno> {
    fstat(dir).map(|found| (found.st_dev.into(), found.st_ino.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::MetadataExt;

    /// What a small directory itself takes, which depends on the file system.
    fn own_bytes(dir: &Path) -> u64 {
        fs::metadata(dir).unwrap().blocks() * 512
    }

    #[test]
    fn disk_usage_counts_a_directorys_own_files() {
        let dir = tempfile::tempdir().unwrap();
        let deep = dir.path().join("a/".repeat(300));
        fs::create_dir_all(&deep).unwrap();
        fs::write(deep.join("file"), vec![1; 100_000]).unwrap();
        std::os::unix::fs::symlink("/usr", dir.path().join("link")).unwrap();
        let used = disk_usage(dir.path()).unwrap() - 300 * own_bytes(&deep);
        assert!((100_000..200_000).contains(&used), "{used}");
        assert_eq!(inode_usage(dir.path()).unwrap(), 302);
        assert!(disk_usage(&deep.join("file")).is_err());
        assert!(disk_usage(&dir.path().join("none")).is_err());
    }

    #[test]
    fn a_tree_of_any_depth_is_measured_and_removed_without_following_links() {
        let (dir, depth) = (tempfile::tempdir().unwrap(), 5000);
        let (volume, outside) = (dir.path().join("volume"), dir.path().join("outside"));
        fs::create_dir(&volume).unwrap();
        fs::create_dir(&outside).unwrap();
        fs::write(outside.join("kept"), vec![1; 500_000]).unwrap();
        fs::write(dir.path().join("file"), vec![1; 100_000]).unwrap();
        let mut deepest = openat(CWD, &volume, DIRECTORY, Mode::empty()).unwrap();
        for _ in 0..depth {
            rustix::fs::mkdirat(&deepest, "d", Mode::RWXU).unwrap();
            deepest = enter(&deepest, c"d").unwrap();
        }
        rustix::fs::renameat(CWD, dir.path().join("file"), &deepest, "file").unwrap();
        rustix::fs::symlinkat(&outside, &deepest, "link").unwrap();
        drop(deepest);
        let check = || {
            let used = disk_usage(&volume).unwrap() - depth * own_bytes(&volume);
            assert!((100_000..200_000).contains(&used), "{used}");
            assert_eq!(inode_usage(&volume).unwrap(), depth + 2);
            remove_tree(&volume).unwrap();
        };
        let small_stack = std::thread::Builder::new().stack_size(128 << 10);
        std::thread::scope(|scope| drop(small_stack.spawn_scoped(scope, check).unwrap()));
        assert!(!volume.exists() && outside.join("kept").exists());
        remove_tree(&volume).unwrap();
    }

    #[test]
    fn a_walk_does_not_follow_a_directory_that_is_moved_out() {
        let dir = tempfile::tempdir().unwrap();
        let (volume, outside) = (dir.path().join("volume"), dir.path().join("outside"));
        for name in ["a", "b"] {
            fs::create_dir_all(volume.join(name)).unwrap();
            fs::write(volume.join(name).join(name), "").unwrap();
            fs::create_dir_all(outside.join(name).join("foreign")).unwrap();
        }
        let (root, mut files) = (openat(CWD, &volume, DIRECTORY, Mode::empty()).unwrap(), 0);
        let walked = walk(&root, |_, name, file| {
            let name = name.to_str().unwrap();
            assert_ne!(name, "foreign");
            if file.is_some() {
                fs::rename(volume.join(name), outside.join(format!("moved-{name}"))).unwrap();
                files += 1;
            }
            Ok(())
        });
        assert_eq!((walked, files), (Ok(()), 2));
    }
}
