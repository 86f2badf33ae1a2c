//! A task's mount namespace: the host's files, with its mounts in their places.
//!
//! A reaper sets it up before it forks the task, so that additional commands share it. A task
//! whose mounts are all at their own paths does not need it. The root directory is replaced only if
//! it is read-only or lacks a mount point.
//!
//! Invariants: only mount points are created on the host, with the rights of the task. What is
//! mounted is the descriptor that was found, not its path.

use super::file_mounts::{FileMount, FileMounts};
use super::mount_points::{MountPoints, clone, create_as_task, is_directory, pin, place};
use super::pod_namespaces::replace_file_systems;
use super::{ALWAYS_WRITABLE, sys, userns};
use crate::os::context::Context;
use crate::protocol::launch::MountNamespace;
use quorate_executor::{Descriptor, Mount, memory};
use rustix::fs::CWD;
use rustix::mount::{MountPropagationFlags, mount_change};
use std::collections::BTreeSet;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

/// The directory of mounts that the executor adds. It never exists on the machine.
const OWN_DIR: &str = "/.quorate";

/// What the namespace of an isolated task needs in addition.
#[derive(Debug)]
pub(super) struct Isolated<'t> {
    pub(super) temp_dirs: &'t [Mount],
    pub(super) shared_memory: OwnedFd,
}

/// Whether this process may create a mount namespace. This is tried in a thread, with which the
/// mounts disappear.
pub(crate) fn is_possible() -> bool {
    let attempt = || {
        sys::unshare_mounts()?;
        clone(CWD, "/proc", true)
    };
    std::thread::spawn(move || attempt().is_ok()).join().unwrap_or(false)
}

/// Checks whether this process can have its own mounts and host name without privileges, by setting
/// them up.
pub(super) fn try_unprivileged() -> io::Result<()> {
    userns::enter().context("creating a user namespace")?;
    sys::take_name("rehearsal").context("setting a host name in it")?;
    // This mount requires all steps that any namespace requires.
    let mounts = vec![Mount { read_only: true, ..Mount::new("/dev/null", "/.quorate/null") }];
    enter(&MountNamespace { mounts, read_only_root: true, ..MountNamespace::default() }, None)?;
    userns::give_up_capabilities().context("dropping capabilities")
}

/// Gives this process and its children a mount namespace. Returns its mounts of single files. The
/// error says which step failed.
pub(super) fn enter(
    namespace: &MountNamespace,
    isolated: Option<&Isolated<'_>>,
) -> io::Result<Option<FileMounts>> {
    let MountNamespace { mounts, read_only_root, security, .. } = namespace;
    let copy = |mount: &Mount| copy(namespace, mount, isolated.is_some());
    sys::unshare_mounts().context("creating a mount namespace")?;
    let paths: BTreeSet<&Path> = mounts.iter().map(|mount| mount.task_path.as_path()).collect();
    let is_outermost =
        |mount: &Mount| !mount.task_path.ancestors().skip(1).any(|above| paths.contains(above));
    // A task may write to `/app` if it has a mount at `/app/config`. A mount point such as `/data` is not created in the
    // machine's root, where one pod would need a file of that name and another a directory.
    for mount in mounts {
        let path = &mount.task_path;
        if !*read_only_root
            && lies_at_root(path)
            && is_outermost(mount)
            && let Some(parent) = path.parent()
            && !parent.starts_with(OWN_DIR)
        {
            create_as_task(parent, true, security);
        }
    }
    let own_root = *read_only_root || mounts.iter().any(|mount| lies_at_root(&mount.task_path));
    // Replacing the root requires private mounts. If the root stays, later mounts of the host
    // become visible, and the host can unmount its file systems.
    let usual =
        if own_root { MountPropagationFlags::PRIVATE } else { MountPropagationFlags::DOWNSTREAM };
    let given = copy_all(namespace, usual, isolated.is_some())?;
    let mut points = MountPoints::new(isolated.is_some().then_some(&**security));
    if own_root {
        points.take_root().context("changing its root directory")?;
    }
    // Only a file below the present root can be mounted again later.
    let sources: Vec<Option<Descriptor>> = given
        .iter()
        .map(|(mount, tree)| if is_directory(tree) { None } else { source(namespace, mount).ok() })
        .collect();
    let mut files = FileMounts::watch()?;
    if let Some(Isolated { temp_dirs, shared_memory }) = isolated {
        let trees = temp_dirs.iter().map(copy).collect::<io::Result<Vec<_>>>()?;
        replace_file_systems(shared_memory)?;
        for (dir, tree) in temp_dirs.iter().zip(trees) {
            points.underlay(tree, &dir.task_path).context(at(dir))?;
        }
    }
    for (mount, tree) in &given {
        if is_outermost(mount) {
            create_as_task(&mount.task_path, is_directory(tree), security);
            points.find(&mount.task_path, is_directory(tree)).context(at(mount))?;
        }
    }
    if *read_only_root {
        close_root().context("changing its root directory")?;
    }
    for ((mount, tree), source) in given.iter().zip(sources) {
        create_as_task(&mount.task_path, is_directory(tree), security);
        let point = points.find(&mount.task_path, is_directory(tree)).context(at(mount))?;
        place(tree, &point.file).context(at(mount))?;
        if let Some(source) = source {
            let (directory, name, read_only) = (point.directory, point.name, mount.read_only);
            files.add(FileMount { source, directory, name, read_only });
        }
    }
    points.seal().context("making the covers of directories read-only")?;
    Ok(Some(files).filter(|files| !files.is_empty()))
}

/// Detached copies of all mounts of a task; those that contain others come first. The mounts of this namespace are left
/// with the propagation `usual`.
pub(super) fn copy_all(
    namespace: &MountNamespace,
    usual: MountPropagationFlags,
    forbids_devices: bool,
) -> io::Result<Vec<(&Mount, OwnedFd)>> {
    // All mounts are cloned before any of them covers another one. A clone keeps the propagation
    // that its original had then.
    let mut given = Vec::new();
    for (kind, follows) in [(MountPropagationFlags::DOWNSTREAM, true), (usual, false)] {
        mount_change("/", kind | MountPropagationFlags::REC)
            .context("changing the mount propagation")?;
        for mount in &namespace.mounts {
            if namespace.downstream.contains(&mount.task_path) == follows {
                given.push((mount, copy(namespace, mount, forbids_devices)?));
            }
        }
    }
    given.sort_by_key(|(mount, _)| mount.task_path.components().count());
    Ok(given)
}

fn copy(namespace: &MountNamespace, mount: &Mount, forbids_devices: bool) -> io::Result<OwnedFd> {
    let tree = source(namespace, mount).and_then(|source| clone(source, "", mount.read_only));
    let tree = tree.context(format!("mount {}", mount.host_path.display()))?;
    if memory::contains(&mount.host_path) {
        // Secrets may be scripts, but lie on a tmpfs of the machine that often has `noexec`. In
        // a user namespace, that cannot be changed.
        let _ = sys::allow_execution(&tree);
    }
    if forbids_devices && !mount.host_path.starts_with("/dev") {
        // A container that shares the volume may create a file for any device of the machine.
        sys::forbid_devices(&tree).context(at(mount))?;
    }
    Ok(tree)
}

fn source(namespace: &MountNamespace, mount: &Mount) -> io::Result<Descriptor> {
    match namespace.exact.contains(&mount.task_path) {
        true => Descriptor::open_exact(&mount.host_path),
        false => Descriptor::open(&mount.host_path),
    }
}

/// Makes everything read-only except the paths that are always writable.
fn close_root() -> io::Result<()> {
    // The copies keep their flags, because some of their mounts may be read-only on the host, too.
    let writable = ALWAYS_WRITABLE.map(|path| (path, clone(CWD, path, false)));
    sys::set_read_only(&pin(CWD, "/")?)?;
    writable.into_iter().try_for_each(|(path, tree)| place(&tree?, pin(CWD, path)?))
}

/// Whether a path can only be created in the root directory itself.
fn lies_at_root(path: &Path) -> bool {
    let top: PathBuf = path.components().take(2).collect();
    top == Path::new("/") || Descriptor::open(&top).is_err()
}

pub(super) fn at(mount: &Mount) -> String {
    format!("mounting at {}", mount.task_path.display())
}
