//! The PID namespace that the containers of a pod share, and its first process.
//!
//! Invariant: before any container sees that process, it has nothing of the node or of the shim left: no file, descriptor,
//! memory, network or privilege. A container with `CAP_SYS_PTRACE` can take it over.

use super::confine::Confinement;
use super::mount_points::{place, tmpfs};
use super::sandbox::Sandbox;
use super::sys;
use quorate_executor::{Descriptor, Seccomp, Security, pause};
use rustix::fs::{Mode, OFlags, fchmod, openat};
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::mount::{MountPropagationFlags, UnmountFlags, mount_change, unmount};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{
    Pid, Resource, Rlimit, Signal, WaitOptions, fchdir, pivot_root,
    set_parent_process_death_signal, setrlimit, setsid, waitpid,
};
use rustix::stdio::{stderr, stdin, stdout};
use std::convert::Infallible;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;

/// The user and group of Kubernetes' pause container.
const USER: u32 = 65_535;
/// What the process reports just before `execve`.
const READY: &str = "\n";

/// A child of the shim, which ends with it.
#[derive(Debug)]
pub(super) struct Pause {
    pub(super) pids: Sandbox,
    pub(super) pid: Pid,
}

impl Pause {
    pub(super) fn start() -> io::Result<Self> {
        let (reading, writing) = pipe_with(PipeFlags::CLOEXEC)?;
        let (pids, pid) = Sandbox::unshared(&["pid_for_children"], || {
            sys::unshare_pids()?;
            let mut report = File::from(writing);
            let Some(pid) = sys::fork()? else {
                let Err(error) = execute(&mut report);
                // The shim may be gone.
                let _ = write!(report, "{error}");
                sys::exit_now(127)
            };
            Ok(pid)
        })?;
        let report = io::read_to_string(File::from(reading))?;
        if report != READY {
            waitpid(Some(pid), WaitOptions::empty())?;
            return Err(io::Error::other(format!(
                "the pause process has failed: {}",
                report.trim()
            )));
        }
        Ok(Self { pids, pid })
    }

    /// Collects the process if it has exited.
    pub(super) fn lives(&self) -> bool {
        matches!(waitpid(Some(self.pid), WaitOptions::NOHANG), Ok(None))
    }
}

fn execute(report: &mut File) -> io::Result<Infallible> {
    sys::close_all_but(&[report.as_raw_fd()])?;
    for stream in [stdin(), stdout(), stderr()] {
        fcntl_setfd(stream, FdFlags::CLOEXEC)?;
    }
    setsid()?;
    sys::unshare_host()?;
    sys::unshare_ipc()?;
    enter_own_root()?;
    let mut security = Security::default();
    (security.user, security.group) = (Some(USER), Some(USER));
    (security.seccomp, security.no_new_privileges) = (Seccomp::RuntimeDefault, true);
    Confinement::of(&security).map_err(io::Error::other)?.apply()?;
    setrlimit(Resource::Nproc, Rlimit { current: Some(0), maximum: Some(0) })?;
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // This fails if the shim has died too early for that signal.
    report.write_all(READY.as_bytes())?;
    let argv = [c"/pause".to_owned()];
    Err(sys::execve(&argv[0], &argv, &[]))
}

/// Replaces all mounts by a read-only one that has only the program.
fn enter_own_root() -> io::Result<()> {
    sys::unshare_mounts()?;
    mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?;
    let root = tmpfs(0o555)?;
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::CLOEXEC;
    let mut program = File::from(openat(&root, "pause", flags, Mode::empty())?);
    program.write_all(&pause::program())?;
    // A program that its user cannot read cannot be traced by that user either.
    fchmod(program, Mode::XOTH)?;
    sys::set_read_only(&root)?;
    place(&root, Descriptor::open("/dev")?)?;
    fchdir(&root)?;
    pivot_root(".", ".")?;
    Ok(unmount(".", UnmountFlags::DETACH)?)
}
