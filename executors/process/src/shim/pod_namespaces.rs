//! The namespaces of an [isolated](crate::protocol::isolation) pod, which all its tasks share: for process
//! IDs, and for the memory of `/dev/shm`.
//!
//! Reapers run inside the PID namespace, because only there they adopt the orphans of their tasks.
//! Its init process does nothing but exist, and ends when the shim and all reapers are gone.
//!
//! Invariant: a task finds no file system that shows processes, terminals or message queues of
//! another pod.

use super::mount_points::{clone, place, tmpfs};
use super::sandbox::Sandbox;
use super::{landlock_rules, sys};
use crate::os::context::Context;
use quorate_executor::Descriptor;
use rustix::fs::{CWD, FsWord, Mode, OFlags, PROC_SUPER_MAGIC, openat, statfs};
use rustix::io::Errno;
use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_change, unmount,
};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{Pid, PidfdFlags, WaitOptions, pidfd_open, waitpid};
use std::ffi::CStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::path::Path;
use std::sync::Arc;

/// Where the pod's shared memory is mounted in the namespace that only holds it.
const SHM_STAGE: &str = "/dev";
const SHM: &str = "/dev/shm";

/// The file systems that a task gets anew: type, magic number, usual place and options.
const KERNEL_FILE_SYSTEMS: [(&str, FsWord, &str, &CStr); 3] = [
    ("proc", PROC_SUPER_MAGIC, "/proc", c""),
    ("devpts", 0x1cd1, "/dev/pts", c"newinstance,ptmxmode=0666,mode=0620"),
    ("mqueue", 0x1980_0202, "/dev/mqueue", c""),
];

/// The namespaces of one pod.
#[derive(Clone, Debug)]
pub(super) struct PodNamespaces {
    pub(super) pids: Sandbox,
    /// The first process of `pids`, a child of the shim.
    pub(super) init: Pid,
    /// The pipe on whose end `init` waits.
    keep_alive: Arc<OwnedFd>,
    /// A mount namespace without processes. Mounts can be copied only from within a namespace.
    shm: Sandbox,
}

impl PodNamespaces {
    /// Creates the namespaces, unless they exist and their init process lives.
    pub(super) fn ensure(known: &mut Option<Self>) -> io::Result<()> {
        let lives =
            |known: &Self| matches!(waitpid(Some(known.init), WaitOptions::NOHANG), Ok(None));
        if known.as_ref().is_some_and(lives) {
            return Ok(());
        }
        let former = known.take().map(|former| former.shm);
        let is_first = former.is_none();
        let shm = former.map_or_else(make_shm, Ok)?;
        let (waiting, keep_alive) = pipe_with(PipeFlags::CLOEXEC)?;
        let (pids, init) = Sandbox::unshared(&["pid_for_children"], || {
            sys::unshare_pids()?;
            Ok(sys::fork()?.unwrap_or_else(|| run_init(&waiting)))
        })?;
        if is_first {
            // All reapers inherit the shim's domain, so the pod's tasks still reach each other.
            landlock_rules::scope_abstract_sockets()?;
        }
        *known = Some(Self { pids, init, keep_alive: Arc::new(keep_alive), shm });
        Ok(())
    }

    /// The descriptors that a reaper has to keep.
    pub(super) fn descriptors(&self) -> impl Iterator<Item = RawFd> {
        self.shm.descriptors().chain([self.keep_alive.as_raw_fd()])
    }

    /// A detached mount of the pod's shared memory.
    pub(super) fn shared_memory(&self) -> io::Result<OwnedFd> {
        shared_memory_of(&self.shm)
    }
}

/// A detached mount of what [`make_shm`] has created.
pub(super) fn shared_memory_of(holder: &Sandbox) -> io::Result<OwnedFd> {
    holder.visit(|| clone(CWD, SHM_STAGE, false))
}

pub(super) fn make_shm() -> io::Result<Sandbox> {
    let made = Sandbox::unshared(&["mnt"], || {
        sys::unshare_mounts()?;
        mount_change("/", MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC)?;
        place(&tmpfs(0o1777)?, Descriptor::open(SHM_STAGE)?)
    });
    made.map(|(sandbox, ())| sandbox)
}

fn run_init(waiting: &OwnedFd) -> ! {
    if sys::close_all_but(&[waiting.as_raw_fd()]).is_ok() {
        sys::discard_exits_of_children();
        while rustix::io::read(waiting, &mut [0; 1]) == Err(Errno::INTR) {}
    }
    sys::exit_now(0)
}

/// Replaces the kernel's file systems in the mount namespace of a reaper by those of its pod.
pub(super) fn replace_file_systems(shared_memory: &OwnedFd) -> io::Result<()> {
    let mounts = fs::read("/proc/self/mounts")?; // The agent's own path.
    let mounts = String::from_utf8_lossy(&mounts);
    for (kind, magic, usual, options) in KERNEL_FILE_SYSTEMS {
        let is_mounted = |dir: &str| statfs(dir).is_ok_and(|found| found.f_type == magic);
        // A chroot on the machine has its own mounts of them, for example.
        for dir in mounted(&mounts, kind).filter(|dir| !Path::new(dir).starts_with(usual)) {
            if is_mounted(&dir) {
                let flags = UnmountFlags::DETACH | UnmountFlags::NOFOLLOW;
                unmount(dir.as_str(), flags).context(format!("unmounting {dir}"))?;
            }
        }
        if is_mounted(usual) {
            let flags = MountFlags::NOSUID | MountFlags::NOEXEC;
            mount(kind, usual, kind, flags, options).context(format!("mounting {usual}"))?;
        }
    }
    match Descriptor::open(SHM) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        found => place(shared_memory, found?),
    }
}

/// The mount points of one type of file system in the text of `/proc/self/mounts`, latest first.
fn mounted(mounts: &str, kind: &str) -> impl Iterator<Item = String> {
    const ESCAPES: [(&str, &str); 4] =
        [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];
    mounts.lines().rev().filter_map(move |line| {
        let mut words = line.split(' ').skip(1);
        let (dir, found) = (words.next()?, words.next()?);
        let plain = |dir: String, (escaped, plain): (&str, &str)| dir.replace(escaped, plain);
        (found == kind).then(|| ESCAPES.into_iter().fold(dir.to_owned(), plain))
    })
}

/// Tells a reaper which ID its child has on the node.
#[derive(Debug)]
pub(super) struct NodePids(Descriptor);

impl NodePids {
    /// Has to be called while `/proc` is still the node's.
    pub(super) fn open() -> io::Result<Self> {
        Descriptor::open("/proc/self/fdinfo").map(Self)
    }

    /// The ID of a child that has not been collected.
    pub(super) fn of(self, child: Pid) -> io::Result<i32> {
        let handle = pidfd_open(child, PidfdFlags::empty())?;
        let flags = OFlags::RDONLY | OFlags::CLOEXEC;
        let file = openat(&self.0, handle.as_raw_fd().to_string(), flags, Mode::empty())?;
        let info = io::read_to_string(File::from(file))?;
        let pid = info.lines().find_map(|line| line.strip_prefix("Pid:")?.trim().parse().ok());
        pid.ok_or_else(|| io::Error::other("the kernel does not name its ID on the node"))
    }
}
