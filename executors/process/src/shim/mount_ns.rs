//! A task's mount namespace: the host's files, with its mounts in their places.
//!
//! A reaper sets it up before it forks the task, so that additional commands share it. A task
//! whose mounts are all at their own paths does not need it.
//!
//! If a mount point does not exist on the host, the nearest existing directory is covered by a
//! tmpfs in which all its entries are mounted again. New paths can be created there. The root is
//! treated the same way, but only if necessary.
//!
//! Invariant: nothing is created on the host, except mount points inside the task's own writable
//! mounts.

use super::file_mounts::FileMounts;
use super::{ALWAYS_WRITABLE, sys, userns};
use crate::context::Context;
use quorate_executor::Mount;
use rustix::fs::{CWD, FileType, Mode, OFlags, fstat, open};
use rustix::io::Errno;
use rustix::mount::{
    MountFlags, MountPropagationFlags, MoveMountFlags, OpenTreeFlags, UnmountFlags, mount,
    mount_change, move_mount, open_tree, unmount,
};
use rustix::process::{chdir, pivot_root};
use std::collections::BTreeSet;
use std::ffi::{CStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::path::{Path, PathBuf};

/// A directory that always exists, in which the new root is assembled.
const STAGE: &str = "/proc";

/// An entry of a directory that is mounted again elsewhere.
enum Remount {
    Link(PathBuf),
    Tree { tree: OwnedFd, directory: bool },
}

/// Whether this process may create a mount namespace. This is tried in a thread, with which the
/// mounts disappear.
pub(crate) fn is_possible() -> bool {
    let attempt = || {
        sys::unshare_mounts()?;
        clone(Path::new("/proc"), true)
    };
    std::thread::spawn(move || attempt().is_ok()).join().unwrap_or(false)
}

/// Checks whether this process can have its own mounts and host name without privileges, by setting
/// them up.
pub(super) fn rehearse() -> io::Result<()> {
    userns::enter().context("creating a user namespace")?;
    sys::take_name("rehearsal").context("setting a host name in it")?;
    // This mount requires all steps that any namespace requires.
    let (host_path, task_path) = ("/dev/null".into(), "/.quorate/null".into());
    enter(&[Mount { host_path, task_path, read_only: true }], &[], true)?;
    userns::give_up_capabilities().context("dropping capabilities")
}

/// Gives this process and its children a mount namespace. The mounts at the paths in `downstream`
/// receive later mounts of the host. Returns those of single files. The error says which step
/// failed.
pub(super) fn enter(
    mounts: &[Mount],
    downstream: &[PathBuf],
    read_only_root: bool,
) -> io::Result<Option<FileMounts>> {
    sys::unshare_mounts().context("creating a mount namespace")?;
    let own_root = read_only_root || mounts.iter().any(|mount| lies_at_root(&mount.task_path));
    // Replacing the root requires private mounts. If the root stays, later mounts of the host
    // become visible, and the host can unmount its file systems.
    let usual =
        if own_root { MountPropagationFlags::PRIVATE } else { MountPropagationFlags::DOWNSTREAM };
    // All mounts are cloned before any of them covers another one. A clone keeps the propagation
    // that its original had then.
    let mut given = Vec::new();
    for (kind, follows) in [(MountPropagationFlags::DOWNSTREAM, true), (usual, false)] {
        mount_change("/", kind | MountPropagationFlags::REC)
            .context("changing the mount propagation")?;
        for mount in mounts.iter().filter(|it| downstream.contains(&it.task_path) == follows) {
            let step = format!("mount {}", mount.host_path.display());
            given.push((mount, clone(&mount.host_path, mount.read_only).context(step)?));
        }
    }
    // Mounts that contain others come first.
    given.sort_by_key(|(mount, _)| mount.task_path.components().count());
    let mut namespace = Namespace::default();
    if own_root {
        namespace.take_root().context("changing its root directory")?;
    }
    let files = given.iter().filter(|(_, tree)| !is_directory(tree)).map(|(mount, _)| *mount);
    FileMounts::watch(&files.collect::<Vec<_>>(), || namespace.attach(&given, read_only_root))
}

/// Makes everything read-only except the paths that are always writable.
fn close_root() -> io::Result<()> {
    // The copies keep their flags, because some of their mounts may be read-only on the host, too.
    let writable = ALWAYS_WRITABLE.map(|path| (path, clone(Path::new(path), false)));
    sys::set_read_only(&open("/", OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?)?;
    writable.into_iter().try_for_each(|(path, tree)| place(&tree?, Path::new(path)))
}

/// Whether a path can only be created in the root directory itself.
fn lies_at_root(path: &Path) -> bool {
    let nearest = path.ancestors().find(|ancestor| ancestor.exists());
    nearest.is_none_or(|nearest| nearest == Path::new("/"))
}

fn at(mount: &Mount) -> String {
    format!("mounting at {}", mount.task_path.display())
}

fn lies_in(mount: &Mount, other: &Mount) -> bool {
    mount.task_path != other.task_path && mount.task_path.starts_with(&other.task_path)
}

/// The file systems that were created for the namespace.
#[derive(Debug, Default)]
struct Namespace {
    own: BTreeSet<u64>,
}

impl Namespace {
    /// Switches to a new root, in which all entries of the old one are mounted again.
    fn take_root(&mut self) -> io::Result<()> {
        let pieces = pieces(Path::new("/"))?;
        self.cover(Path::new(STAGE), &fs::metadata("/")?, pieces)?;
        chdir(STAGE)?;
        // The old root is now mounted on top of the new one, and is unmounted.
        pivot_root(".", ".")?;
        unmount(".", UnmountFlags::DETACH)?;
        Ok(chdir("/")?)
    }

    /// Puts each copy in its place.
    fn attach(&mut self, given: &[(&Mount, OwnedFd)], read_only_root: bool) -> io::Result<()> {
        for (mount, tree) in given {
            if !given.iter().any(|(other, _)| lies_in(mount, other)) {
                self.make(&mount.task_path, is_directory(tree)).context(at(mount))?;
            }
        }
        if read_only_root {
            close_root().context("changing its root directory")?;
        }
        for (mount, tree) in given {
            self.make(&mount.task_path, is_directory(tree)).context(at(mount))?;
            place(tree, &mount.task_path).context(at(mount))?;
        }
        Ok(())
    }

    /// Makes sure that a path exists, without creating it on the host.
    fn make(&mut self, path: &Path, directory: bool) -> io::Result<()> {
        if let Ok(found) = fs::metadata(path) {
            let fits = found.is_dir() == directory;
            let other = if directory { "it is not a directory" } else { "it is a directory" };
            return if fits { Ok(()) } else { Err(io::Error::other(other)) };
        }
        // A link that leads nowhere is as good a mount point for a file as any.
        if !directory && path.is_symlink() {
            return Ok(());
        }
        let parent = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
        if !parent.exists() {
            self.make(parent, true)?;
        } else if !self.own.contains(&fs::metadata(parent)?.dev()) {
            let (pieces, like) = (pieces(parent)?, fs::metadata(parent)?);
            self.cover(parent, &like, pieces)?;
        }
        if directory { fs::create_dir(path) } else { File::create(path).map(drop) }
    }

    /// Mounts a tmpfs over a directory, and the entries into it.
    fn cover(
        &mut self,
        dir: &Path,
        like: &fs::Metadata,
        pieces: Vec<(OsString, Remount)>,
    ) -> io::Result<()> {
        let options = format!("mode={:o}\0", like.mode() & 0o7777);
        let options = CStr::from_bytes_with_nul(options.as_bytes());
        let options = options.map_err(io::Error::other)?;
        mount("quorate", dir, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, options)?;
        // This fails in a user namespace, where no other owner exists.
        let _ = chown(dir, Some(like.uid()), Some(like.gid()));
        self.own.insert(fs::metadata(dir)?.dev());
        for (name, piece) in pieces {
            let path = dir.join(name);
            match piece {
                Remount::Link(to) => symlink(to, path)?,
                Remount::Tree { tree, directory } => {
                    if directory {
                        fs::create_dir(&path)?;
                    } else {
                        File::create(&path)?;
                    }
                    place(&tree, &path)?;
                }
            }
        }
        Ok(())
    }
}

/// All entries of a directory, to be mounted again.
fn pieces(dir: &Path) -> io::Result<Vec<(OsString, Remount)>> {
    let mut pieces = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let piece = match entry.file_type() {
            Ok(kind) if kind.is_symlink() => fs::read_link(entry.path()).map(Remount::Link),
            Ok(kind) => {
                let directory = kind.is_dir();
                clone(&entry.path(), false).map(|tree| Remount::Tree { tree, directory })
            }
            Err(error) => Err(error),
        };
        match piece {
            Ok(piece) => pieces.push((entry.file_name(), piece)),
            // The entry has been deleted meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(pieces)
}

/// A detached copy of the mounts at a path and below.
fn clone(path: &Path, read_only: bool) -> io::Result<OwnedFd> {
    clone_at(CWD, path, read_only)
}

/// Like [`clone`], for a path relative to a descriptor. The empty path stands for that itself.
pub(super) fn clone_at(base: BorrowedFd<'_>, path: &Path, read_only: bool) -> io::Result<OwnedFd> {
    let flags = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_EMPTY_PATH
        | OpenTreeFlags::AT_RECURSIVE;
    let tree = match open_tree(base, path, flags) {
        Err(Errno::NOSYS) => {
            return Err(io::Error::other("the kernel is too old, Linux 5.12 is needed"));
        }
        tree => tree?,
    };
    if read_only {
        sys::set_read_only(&tree)?;
    }
    Ok(tree)
}

/// Attaches mounts at a path. If that is a symbolic link, a directory goes where it leads, but a file
/// covers the link itself: `/etc/resolv.conf` often leads to a file that the host keeps replacing.
fn place(tree: &OwnedFd, path: &Path) -> io::Result<()> {
    place_at(tree, CWD, path)
}

/// Like [`place`], for a path relative to a descriptor.
pub(super) fn place_at(tree: &OwnedFd, base: BorrowedFd<'_>, path: &Path) -> io::Result<()> {
    let mut flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH;
    flags.set(MoveMountFlags::MOVE_MOUNT_T_SYMLINKS, is_directory(tree));
    Ok(move_mount(tree, "", base, path, flags)?)
}

fn is_directory(tree: &OwnedFd) -> bool {
    fstat(tree).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_dir())
}
