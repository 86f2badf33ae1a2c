//! Finds and creates mount points in a task's mount namespace.
//!
//! A missing mount point is created with the task's rights, on the machine or in the volume that contains it. If these
//! do not suffice, the nearest existing directory is covered by a tmpfs in which all its entries are mounted again.
//!
//! Invariants:
//! - Outside of file systems that were mounted here, nothing is created that the task's user could not create.
//! - A cover is read-only before the task starts, because what is written to it would be lost.
//! - A pod names these paths, and its other tasks can change them meanwhile. So each is walked name
//!   by name, and all that follows uses the descriptors that the walk has found.

use super::sys;
use quorate_executor::Security;
use rustix::fs::{
    AtFlags, CWD, Dir, FileType, Mode, OFlags, PROC_SUPER_MAGIC, ResolveFlags, StatxFlags, chownat,
    fstat, fstatfs, mkdirat, mknodat, openat, openat2, readlinkat, statx, symlinkat,
};
use rustix::io::Errno;
use rustix::mount::{
    FsMountFlags, FsOpenFlags, FsPickFlags, MountAttrFlags, MoveMountFlags, OpenTreeFlags,
    UnmountFlags, fsconfig_create, fsconfig_reconfigure, fsconfig_set_flag, fsconfig_set_string,
    fsmount, fsopen, fspick, move_mount, open_tree, unmount,
};
use rustix::path::Arg;
use rustix::process::{Gid, Uid, chdir, fchdir, pivot_root};
use std::collections::BTreeMap;
use std::ffi::{CString, OsStr, OsString};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// A directory that always exists, in which a new root is assembled.
const STAGE: &str = "/proc";

/// Maximum number of symbolic links in a path, as in the kernel.
const MAX_LINKS: usize = 40;
/// Where clusters claim their address ranges. Whoever locks or writes files there makes them move.
const RANGE_REGISTRY: &str = "/var/tmp/quorate";

/// Maximum number of entries in all directories that are covered for an isolated task. Each becomes
/// a mount, whose memory no limit of the pod counts.
const MAX_ENTRIES: usize = 8192;

/// A place for a mount.
#[derive(Debug)]
pub(super) struct MountPoint {
    pub(super) directory: OwnedFd,
    pub(super) name: OsString,
    pub(super) file: OwnedFd,
}

/// The mount points of one namespace.
#[derive(Debug)]
pub(super) struct MountPoints<'s> {
    /// The mounts in which files may be created, by their IDs. The kernel does not reuse the ID of
    /// an open mount.
    own: BTreeMap<u64, OwnedFd>,
    /// Those of them that are a tmpfs in place of a directory.
    covers: Vec<OwnedFd>,
    /// The rights of a task that is isolated.
    isolated: Option<&'s Security>,
    /// The number of entries in the directories that were covered for mount points.
    covered: usize,
}

/// An entry of a directory that is mounted again elsewhere.
enum Entry {
    Link(CString),
    Tree(OwnedFd),
}

impl<'s> MountPoints<'s> {
    pub(super) fn new(isolated: Option<&'s Security>) -> Self {
        Self { own: BTreeMap::new(), covers: Vec::new(), isolated, covered: 0 }
    }

    /// Switches to a new root, in which all entries of the old one are mounted again.
    pub(super) fn take_root(&mut self) -> io::Result<()> {
        let old = pin(CWD, "/")?;
        // The stage is one of them, so they are copied before it is covered.
        let entries: Vec<_> = entries(&old)?.collect();
        self.replace_root(tmpfs_like(&old)?, |new| {
            entries.into_iter().try_for_each(|(name, entry)| remount(new, &name, entry))
        })
    }

    /// Switches to a tmpfs as the root. It is the working directory while `fill` runs, which still sees the old root.
    pub(super) fn replace_root(
        &mut self,
        tmpfs: OwnedFd,
        fill: impl FnOnce(&OwnedFd) -> io::Result<()>,
    ) -> io::Result<()> {
        let new = self.cover(tmpfs, &pin(CWD, STAGE)?)?;
        fchdir(&new)?;
        fill(&new)?;
        // The old root is now mounted on top of the new one, and is unmounted.
        pivot_root(".", ".")?;
        unmount(".", UnmountFlags::DETACH)?;
        Ok(chdir("/")?)
    }

    /// Mounts a directory of the pod over one of the machine, whose present entries stay visible.
    pub(super) fn underlay(&mut self, tree: OwnedFd, path: &Path) -> io::Result<()> {
        let old = self.find(path, true)?.file;
        let new = self.own(tree, &old)?;
        for (name, entry) in
            entries(&old)?.filter(|(name, _)| path.join(name) != Path::new(RANGE_REGISTRY))
        {
            // The pod may have a file of that name, and some entries are closed even to root.
            let _ = remount(&new, &name, entry);
        }
        Ok(())
    }

    /// Finds a mount point, and creates it if it is missing. If it is a symbolic link, a directory
    /// goes where that leads, but a file covers the link itself: `/etc/resolv.conf` often leads to a
    /// file that the host keeps replacing.
    pub(super) fn find(&mut self, path: &Path, for_directory: bool) -> io::Result<MountPoint> {
        let (mut directory, mut rest, mut links) = (pin(CWD, "/")?, names(path), 0);
        while let Some(name) = rest.pop() {
            self.check_not_proc(&directory)?;
            if self.is_closed(&directory)? {
                // Whether the rest of the path exists there is none of the task's business.
                directory = self.cover(tmpfs(0o755)?, &directory)?;
            }
            let needs_directory = for_directory || !rest.is_empty();
            let file = match pin(&directory, &name) {
                Err(Errno::NOENT) => {
                    directory = self.make_own(directory)?;
                    create(&directory, &name, needs_directory)?
                }
                found => found?,
            };
            match (kind(&file)?, needs_directory) {
                (FileType::Symlink, true) if links == MAX_LINKS => return Err(Errno::LOOP.into()),
                (FileType::Symlink, true) => {
                    let target = readlinkat(&file, "", Vec::new())?;
                    let target = Path::new(OsStr::from_bytes(target.as_bytes()));
                    if target.is_absolute() {
                        directory = pin(CWD, "/")?;
                    }
                    rest.extend(names(target));
                    links += 1;
                }
                (FileType::Directory, true) if !rest.is_empty() => directory = file,
                (FileType::Directory, false) => return Err(io::Error::other("it is a directory")),
                (FileType::Directory, true) | (_, false) => {
                    self.check_not_proc(&file)?;
                    if self.isolated.is_some() && is_root(&file)? {
                        return Err(io::Error::other("it is the root directory"));
                    }
                    return Ok(MountPoint { directory, name, file });
                }
                (_, true) => return Err(io::Error::other("it is not a directory")),
            }
        }
        Err(Errno::NOENT.into())
    }

    /// A reaper is root in this namespace, and believes what it finds in `/proc`.
    fn check_not_proc(&self, file: &OwnedFd) -> io::Result<()> {
        match self.isolated.is_some() && fstatfs(file)?.f_type == PROC_SUPER_MAGIC {
            true => Err(io::Error::other("a pod without rights cannot replace anything in /proc")),
            false => Ok(()),
        }
    }

    /// Whether an isolated task may not enter a directory.
    fn is_closed(&self, directory: &OwnedFd) -> io::Result<bool> {
        let Some(security) = self.isolated else { return Ok(false) };
        if Mode::from_raw_mode(fstat(directory)?.st_mode).contains(Mode::XOTH) {
            return Ok(false);
        }
        security.with_rights(|| Ok(pin(directory, ".").is_err()))
    }

    /// A directory with the same entries, in which files can be created.
    fn make_own(&mut self, old: OwnedFd) -> io::Result<OwnedFd> {
        if self.own.contains_key(&identity(&old)?.0) {
            return Ok(old);
        }
        if is_root(&old)? {
            return Err(io::Error::other("a link leads to a path that the root directory lacks"));
        }
        let mut entries = entries(&old)?;
        self.covered += entries.len();
        if self.isolated.is_some() && self.covered > MAX_ENTRIES {
            return Err(io::Error::other(format!(
                "the directories that lack mount points exceed the limit of {MAX_ENTRIES} entries; \
                 choose a path that exists"
            )));
        }
        let new = self.cover(tmpfs_like(&old)?, &old)?;
        entries.try_for_each(|(name, entry)| remount(&new, &name, entry))?;
        Ok(new)
    }

    /// Attaches a tmpfs in which files may be created until [`Self::seal`]. Returns its root.
    fn cover(&mut self, tmpfs: OwnedFd, over: &OwnedFd) -> io::Result<OwnedFd> {
        self.covers.push(tmpfs.try_clone()?);
        self.own(tmpfs, over)
    }

    /// Makes the covers read-only, but not what is mounted in them. It changes their file systems instead of their
    /// mounts, of which a later cover may have copies.
    pub(super) fn seal(self) -> io::Result<()> {
        for cover in self.covers {
            let flags = FsPickFlags::FSPICK_EMPTY_PATH | FsPickFlags::FSPICK_CLOEXEC;
            let context = fspick(&cover, "", flags)?;
            fsconfig_set_flag(&context, "ro")?;
            fsconfig_reconfigure(&context)?;
        }
        Ok(())
    }

    /// Attaches a mount in which files may be created. Returns its root.
    pub(super) fn own(&mut self, tree: OwnedFd, over: &OwnedFd) -> io::Result<OwnedFd> {
        place(&tree, over)?;
        self.own.insert(identity(&tree)?.0, tree.try_clone()?);
        Ok(tree)
    }
}

/// Creates as much of a missing mount point as the task's user can. [`MountPoints::find`] provides the rest.
pub(super) fn create_as_task(path: &Path, is_directory: bool, security: &Security) {
    let walk = || {
        let mut directory = pin(CWD, "/")?;
        let mut rest = names(path);
        while let Some(name) = rest.pop() {
            create(&directory, &name, is_directory || !rest.is_empty())?;
            // The links in `/proc` lead to directories that this process holds and the task cannot reach.
            let flags = OFlags::PATH | OFlags::CLOEXEC;
            directory =
                openat2(&directory, &name, flags, Mode::empty(), ResolveFlags::NO_MAGICLINKS)?;
        }
        Ok(())
    };
    if pin(CWD, path).is_err() {
        // A task that names only its user has the group of root.
        let security = Security { group: security.group.or(Some(0)), ..security.clone() };
        let _ = security.with_rights(walk);
    }
}

/// The names in a path, the last one first; never none.
fn names(path: &Path) -> Vec<OsString> {
    let names: Vec<_> = path.iter().rev().filter(|name| *name != "/").map(Into::into).collect();
    if names.is_empty() { vec![".".into()] } else { names }
}

/// Finds an entry of a directory, without following it if it is a link.
pub(super) fn pin(directory: impl AsFd, name: impl Arg) -> Result<OwnedFd, Errno> {
    openat(directory, name, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())
}

fn kind(file: &OwnedFd) -> Result<FileType, Errno> {
    Ok(FileType::from_raw_mode(fstat(file)?.st_mode))
}

pub(super) fn is_directory(file: &OwnedFd) -> bool {
    kind(file) == Ok(FileType::Directory)
}

/// The ID of a file's mount, and its inode.
fn identity(file: &OwnedFd) -> Result<(u64, u64), Errno> {
    let found = statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::MNT_ID | StatxFlags::INO)?;
    Ok((found.stx_mnt_id, found.stx_ino))
}

fn is_root(file: &OwnedFd) -> Result<bool, Errno> {
    Ok(identity(file)? == identity(&pin(CWD, "/")?)?)
}

/// Creates an empty file or directory unless the name is taken, and returns what has that name.
fn create(directory: &OwnedFd, name: &OsStr, is_directory: bool) -> Result<OwnedFd, Errno> {
    let created = match is_directory {
        true => mkdirat(directory, name, Mode::from_raw_mode(0o755)),
        false => mknodat(directory, name, FileType::RegularFile, Mode::from_raw_mode(0o644), 0),
    };
    match created {
        Ok(()) | Err(Errno::EXIST) => pin(directory, name),
        Err(errno) => Err(errno),
    }
}

/// The entries of a directory. Each is copied only when its turn comes, because there may be more
/// of them than this process can have open files.
fn entries(
    directory: &OwnedFd,
) -> io::Result<impl ExactSizeIterator<Item = (OsString, io::Result<Entry>)>> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let mut names = Vec::new();
    for entry in Dir::new(openat(directory, ".", flags, Mode::empty())?)? {
        names.push(OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned());
    }
    names.retain(|name| name != "." && name != "..");
    Ok(names.into_iter().map(move |name| {
        let entry = match readlinkat(directory, &name, Vec::new()) {
            Ok(target) => Ok(Entry::Link(target)),
            Err(_) => clone(directory, &name, false).map(Entry::Tree),
        };
        (name, entry)
    }))
}

fn remount(directory: &OwnedFd, name: &OsStr, entry: io::Result<Entry>) -> io::Result<()> {
    let placed = entry.and_then(|entry| match entry {
        Entry::Link(target) => Ok(symlinkat(target, directory, name)?),
        Entry::Tree(tree) => place(&tree, create(directory, name, is_directory(&tree))?),
    });
    match placed {
        // The entry has been deleted meanwhile.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        placed => placed,
    }
}

/// A new tmpfs that is not attached yet.
pub(super) fn tmpfs(mode: u32) -> io::Result<OwnedFd> {
    let context = fsopen("tmpfs", FsOpenFlags::FSOPEN_CLOEXEC)?;
    fsconfig_set_string(&context, "source", "quorate")?;
    fsconfig_set_string(&context, "mode", format!("{mode:o}"))?;
    fsconfig_create(&context)?;
    let attributes = MountAttrFlags::MOUNT_ATTR_NOSUID | MountAttrFlags::MOUNT_ATTR_NODEV;
    Ok(fsmount(&context, FsMountFlags::FSMOUNT_CLOEXEC, attributes)?)
}

/// A new tmpfs with the mode and the owner of a directory.
fn tmpfs_like(directory: &OwnedFd) -> io::Result<OwnedFd> {
    let like = fstat(directory)?;
    let tree = tmpfs(like.st_mode & 0o7777)?;
    let (user, group) = (Uid::from_raw(like.st_uid), Gid::from_raw(like.st_gid));
    // This fails in a user namespace, where no other owner exists.
    let _ = chownat(&tree, "", Some(user), Some(group), AtFlags::EMPTY_PATH);
    Ok(tree)
}

/// A detached copy of the mounts at an entry of a directory and below. The empty name stands for
/// the descriptor itself. A link is not followed.
pub(super) fn clone(base: impl AsFd, name: impl Arg, read_only: bool) -> io::Result<OwnedFd> {
    let flags = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_EMPTY_PATH
        | OpenTreeFlags::AT_SYMLINK_NOFOLLOW
        | OpenTreeFlags::AT_RECURSIVE;
    let tree = match open_tree(base, name, flags) {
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

/// Attaches detached mounts on top of a file or directory.
pub(super) fn place(tree: &OwnedFd, over: impl AsFd) -> io::Result<()> {
    let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_EMPTY_PATH;
    Ok(move_mount(tree, "", over, "", flags)?)
}
