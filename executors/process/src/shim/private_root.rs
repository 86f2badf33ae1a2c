//! The root directory of a confined task: the [system's files](super::system_files), its devices, and its mounts.
//!
//! The reaper builds it as the first process of the task's PID namespace, so the kernel ends all processes of the task
//! with the reaper.
//!
//! Invariants: no other file of the machine can be reached, and so no socket. Only the task's writable mounts, `/tmp` and
//! `/dev` can be written, so nothing is written by mistake to a place that does not last.

use super::mount_ns::{at, copy_all};
use super::mount_points::{MountPoints, clone, create_as_task, is_directory, pin, place, tmpfs};
use super::sandbox::Sandbox;
use super::{landlock_rules, sys, system_files, userns};
use crate::os::context::Context;
use crate::protocol::launch::MountNamespace;
use crate::protocol::private_root::{DYNAMIC_IDS, PrivateRoot, ReaperNamespaces, WORK_DIR};
use quorate_executor::{Descriptor, DeviceNode};
use rustix::fs::{CWD, FileType, Gid, Mode, Uid, chmod, chown, fstat, mknodat, stat, symlink};
use rustix::io::Errno;
use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_bind, mount_remount};
use rustix::process::{WaitOptions, getegid, geteuid, waitpid};
use std::collections::btree_map::{BTreeMap, Entry};
use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

const HARMLESS_DEVICES: [&str; 6] =
    ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", "/dev/tty"];
const DEVICE_LINKS: [(&str, &str); 5] = [
    ("dev/fd", "/proc/self/fd"),
    ("dev/stdin", "/proc/self/fd/0"),
    ("dev/stdout", "/proc/self/fd/1"),
    ("dev/stderr", "/proc/self/fd/2"),
    ("dev/ptmx", "pts/ptmx"),
];
/// With these, root changes the machine even without capabilities.
const KERNEL_SETTINGS: [&str; 5] =
    ["proc/sys", "proc/sysrq-trigger", "proc/irq", "proc/bus", "proc/fs"];

/// Checks whether tasks can be confined without privileges, by confining a child.
pub(super) fn try_unprivileged() -> io::Result<()> {
    let own_user = Some((geteuid().as_raw(), getegid().as_raw()));
    let Some(child) =
        sys::fork_into(ReaperNamespaces::PrivateUsers).context("creating a user namespace")?
    else {
        return enter(
            &PrivateRoot { own_user, ..PrivateRoot::default() },
            &MountNamespace::default(),
            None,
        );
    };
    match waitpid(Some(child), WaitOptions::empty())? {
        Some((_, status)) if status.exit_status() == Some(0) => Ok(()),
        _ => Err(io::Error::other("a process cannot confine itself")),
    }
}

/// Replaces the root of this process, which has been forked into [`ReaperNamespaces`] of its own. The file of `program`
/// stays visible. The error says which step failed.
pub(super) fn enter(
    root: &PrivateRoot,
    namespace: &MountNamespace,
    program: Option<&Path>,
) -> io::Result<()> {
    let security = &*namespace.security;
    let owner = match root.own_user {
        Some((user, group)) => {
            userns::keep_ids(user, group).context("creating a user namespace")?;
            Owner { user, group }
        }
        None => Owner { user: security.user.unwrap_or(0), group: security.group.unwrap_or(0) },
    };
    let given = copy_all(namespace, MountPropagationFlags::PRIVATE, true)?;
    let program = program.map(ProgramFile::find).transpose()?.flatten();
    let mut temp_dirs = Vec::new();
    if let Some(dir) = &root.temp_dir {
        for path in ["/tmp", "/var/tmp"] {
            temp_dirs.push((path, clone(CWD, dir, false).context(dir.display())?));
        }
    }

    let mut points = MountPoints::new(Some(security));
    points
        .replace_root(tmpfs(0o755)?, |new| fill(new, root, owner))
        .context("building its root directory")?;
    for (path, tree) in temp_dirs {
        let point = points.find(Path::new(path), true)?;
        points.own(tree, &point.file).context(path)?;
    }
    let mut maps = IdMaps { owner, namespaces: BTreeMap::new() };
    for (at_index, (mount, tree)) in given.iter().enumerate() {
        if root.mapped.contains(&mount.task_path) && !mount.host_path.starts_with("/dev") {
            maps.apply(tree, !mount.read_only).context(at(mount))?;
        }
        if given[..at_index].iter().any(|(outer, _)| mount.task_path.starts_with(&outer.task_path))
        {
            create_as_task(&mount.task_path, is_directory(tree), security);
        }
        let point = points.find(&mount.task_path, is_directory(tree)).context(at(mount))?;
        place(tree, &point.file).context(at(mount))?;
    }
    if let Some(program) = program {
        program.show(&mut points, &mut maps).context("mounting its program")?;
    }
    points.seal().context("making its root directory read-only")?;
    landlock_rules::scope_abstract_sockets()?;
    if root.own_user.is_some() {
        // The one capability keeps the task from tracing its reaper.
        userns::keep_only_mounting().context("dropping capabilities")?;
    }
    Ok(())
}

/// The user and group of a task.
#[derive(Clone, Copy)]
struct Owner {
    user: u32,
    group: u32,
}

/// Fills the new root, which is the working directory.
fn fill(new: &OwnedFd, root: &PrivateRoot, owner: Owner) -> io::Result<()> {
    system_files::mount_all()?;
    system_files::write_accounts(owner.user, owner.group, WORK_DIR)?;
    sys::set_read_only(new)?;
    // Only the root itself takes further mount points.
    mount_remount(".", MountFlags::BIND | MountFlags::NOSUID | MountFlags::NODEV, c"")?;

    let plain = MountFlags::NOSUID | MountFlags::NOEXEC;
    fs::create_dir("proc")?;
    mount("proc", "proc", "proc", plain | MountFlags::NODEV, c"").context("/proc")?;
    if owner.user == 0 {
        for path in KERNEL_SETTINGS.into_iter().filter(|path| Path::new(path).exists()) {
            place(&clone(CWD, path, true)?, pin(CWD, path)?)?;
        }
    }

    fs::create_dir("dev")?;
    mount("quorate", "dev", "tmpfs", MountFlags::NOSUID, c"mode=755").context("/dev")?;
    fs::create_dir("dev/shm")?;
    chmod("dev/shm", Mode::from_raw_mode(0o1777))?;
    fs::create_dir("dev/pts")?;
    mount("devpts", "dev/pts", "devpts", plain, c"newinstance,ptmxmode=0666,mode=0620")
        .context("/dev/pts")?;
    DEVICE_LINKS.into_iter().try_for_each(|(link, target)| symlink(target, link))?;
    let harmless = HARMLESS_DEVICES.map(|path| DeviceNode::new(path, path));
    for device in harmless.iter().chain(&root.devices) {
        add_device(device, owner).context(device.host_path.display())?;
    }
    Ok(())
}

/// Creates a file of the task's own for a device. A user namespace allows only a mount of the machine's file.
fn add_device(device: &DeviceNode, owner: Owner) -> io::Result<()> {
    let path = device.task_path.strip_prefix("/").map_err(io::Error::other)?;
    if let Some(parent) = path.parent().filter(|parent| *parent != Path::new("dev")) {
        fs::create_dir_all(parent)?;
    }
    let found = stat(&device.host_path)?;
    let kind = FileType::from_raw_mode(found.st_mode);
    let mode = if device.permissions.contains('w') { Mode::RUSR | Mode::WUSR } else { Mode::RUSR };
    if path.starts_with("dev") && matches!(kind, FileType::CharacterDevice | FileType::BlockDevice)
    {
        match mknodat(CWD, path, kind, mode, found.st_rdev) {
            Ok(()) => {
                return Ok(chown(
                    path,
                    Some(Uid::from_raw(owner.user)),
                    Some(Gid::from_raw(owner.group)),
                )?);
            }
            Err(Errno::PERM) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
    mknodat(CWD, path, FileType::RegularFile, Mode::empty(), 0)?;
    Ok(mount_bind(&device.host_path, path)?)
}

/// Makes the owners of mounts appear as the task's identity.
struct IdMaps {
    owner: Owner,
    /// By the user and the group on the disk.
    namespaces: BTreeMap<(u32, u32), Sandbox>,
}

impl IdMaps {
    /// Maps the owner of a detached mount's top. A mount that is only read can do without that.
    fn apply(&mut self, tree: &OwnedFd, is_required: bool) -> io::Result<()> {
        let top = fstat(tree)?;
        let Owner { user, group } = self.owner;
        let namespace = match self.namespaces.entry((top.st_uid, top.st_gid)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(missing) => missing.insert(userns::with_maps(
                &format!("{} {user} 1", top.st_uid),
                &format!("{} {group} 1", top.st_gid),
            )?),
        };
        match sys::map_ids(tree, namespace.first()) {
            Err(error) if is_required => Err(io::Error::other(format!(
                "its file system cannot map owners ({error}). Name a user that may write there with `Job::security`, or call \
                 `Job::unconfined`"
            ))),
            _ => Ok(()),
        }
    }
}

/// The file of a task's program, with a detached mount for each path at which it may be needed.
struct ProgramFile(Vec<(PathBuf, OwnedFd)>);

impl ProgramFile {
    /// `None` if the machine has no such file. The task's mounts may have one.
    fn find(path: &Path) -> io::Result<Option<Self>> {
        let Some(real) = path.canonicalize().ok().filter(|real| real.is_file()) else {
            return Ok(None);
        };
        let file = Descriptor::open_exact(&real)?;
        let mut paths = vec![real, path.to_owned()];
        paths.dedup();
        let trees = paths.into_iter().map(|path| Ok((path, clone(&file, "", true)?)));
        Ok(Some(Self(trees.collect::<io::Result<_>>()?)))
    }

    /// Mounts the file where a link to it leads, and at its own path, as far as nothing is there.
    fn show(self, points: &mut MountPoints<'_>, maps: &mut IdMaps) -> io::Result<()> {
        for (path, tree) in self.0 {
            // An earlier run has left an empty mount point in `/tmp`.
            if path.metadata().is_ok_and(|found| found.len() > 0) {
                continue;
            }
            let is_public =
                Mode::from_raw_mode(fstat(&tree)?.st_mode).contains(Mode::ROTH | Mode::XOTH);
            if DYNAMIC_IDS.contains(&maps.owner.user) && !is_public {
                maps.apply(&tree, false)?;
            }
            place(&tree, &points.find(&path, false)?.file)?;
        }
        Ok(())
    }
}
