//! Turns a new process into a shim.
//!
//! The agent passes the listening socket as standard input, the pod's lock as standard output, and
//! a file for error messages as standard error.

use super::pause::Pause;
use super::pod_namespaces::{PodNamespaces, make_shm};
use super::pod_users::PodUsers;
use super::sandbox::Sandbox;
use super::server::Server;
use super::{
    CGROUP_VARIABLE, CONFINE_PROBE, JOBS, OOM_SCORE, REFUSAL, USERNS_PROBE, WATCHDOG,
    container_watchdog, jobs, mount_ns, private_root, sys,
};
use crate::os::context::Context;
use crate::protocol::launch::Launch;
use crate::protocol::records::Records;
use quorate_types::Uid;
use rustix::io::{fcntl_dupfd_cloexec, fcntl_getfd};
use rustix::net::sockopt::socket_acceptconn;
use rustix::process::{
    chdir, getegid, geteuid, getgid, getpid, getuid, set_child_subreaper, setsid,
};
use rustix::stdio::{dup2_stdin, dup2_stdout, stderr, stdin, stdout};
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;

/// The OOM score adjustment of the shim, which makes the kernel spare it. This requires privileges.
const SPARED: &str = "-900";

/// State that the shim and its forked processes share.
#[derive(Debug, Default)]
pub(super) struct Inherited {
    /// The pod's lock, which is held until the last of these processes has ended. A job has none.
    pub(super) lock: Option<OwnedFd>,
    /// The OOM score that tasks get back.
    pub(super) oom_score: Option<String>,
    /// The pod's sandbox, once it has been requested.
    pub(super) sandbox: Option<Sandbox>,
    /// The pod's IPC namespace, once a task has needed one.
    pub(super) ipc: Option<Sandbox>,
    /// The holder of the `/dev/shm` that the pod's containers share.
    pub(super) shm: Option<Sandbox>,
    /// The pod's further namespaces, once an isolated task has needed them.
    pub(super) namespaces: Option<PodNamespaces>,
    /// The PID namespace of the pod's containers, once one has needed it.
    pub(super) pause: Option<Pause>,
    /// The same for their user namespace.
    pub(super) users: Option<PodUsers>,
}

impl Inherited {
    /// Creates what a task needs of the pod's namespaces and shared memory, except its network.
    pub(super) fn ensure_namespaces(&mut self, launch: &Launch) -> io::Result<()> {
        if launch.has_own_ipc() && self.ipc.is_none() {
            self.ipc = Some(Sandbox::make_ipc()?);
        }
        let Some(container) = &launch.container else { return Ok(()) };
        if container.pod_ipc && self.shm.is_none() {
            self.shm = Some(make_shm()?);
        }
        self.pause.take_if(|pause| !pause.lives());
        if container.pod_pids && self.pause.is_none() {
            self.pause = Some(Pause::start()?);
        }
        if container.pod_users && self.users.is_none() {
            self.users = Some(PodUsers::make()?);
        }
        Ok(())
    }
}

/// Runs a shim in the background. Returns the exit code of the foreground process, for which the
/// agent waits.
pub(super) fn run(dir: &Path) -> i32 {
    if let Some(reason) = unfit() {
        log_error(reason);
        return 2;
    }
    if dir == Path::new(USERNS_PROBE) || dir == Path::new(CONFINE_PROBE) {
        let rehearse = if dir == Path::new(USERNS_PROBE) {
            mount_ns::try_unprivileged
        } else {
            private_root::try_unprivileged
        };
        let Err(error) = rehearse() else { return 0 };
        log_error(&error.to_string());
        return 2;
    }
    let started =
        if dir == Path::new(WATCHDOG) { container_watchdog::start() } else { background(dir) };
    match started {
        Ok(()) => 0,
        Err(error) => {
            log_error(&format!("{REFUSAL}{}: {error}", dir.display()));
            2
        }
    }
}

/// Why this process must not become a shim, if there is a reason.
fn unfit() -> Option<&'static str> {
    if is_set_id() {
        return Some(
            "a set-user-ID or set-group-ID shim would let any user run programs as its owner",
        );
    }
    let threads = "it has threads before the shim can begin, started by a shared library, by the \
                   allocator or before maybe_shim()";
    (!sys::is_single_threaded()).then_some(threads)
}

/// Whether this process acts as another user or group than its caller.
pub(super) fn is_set_id() -> bool {
    getuid() != geteuid() || getgid() != getegid()
}

/// Whether standard input is a listening socket, as the agent passes it.
pub(super) fn has_listener() -> bool {
    socket_acceptconn(stdin()) == Ok(true)
}

/// Writes a line to the shim's error file.
pub(super) fn log_error(text: &str) {
    // If writing to the error file fails, the error cannot be reported.
    let _ = writeln!(io::stderr(), "{text}");
}

fn background(dir: &Path) -> io::Result<()> {
    let is_for_jobs = dir == Path::new(JOBS) && jobs::has_socket();
    if !is_for_jobs && !has_listener() {
        return Err(io::Error::other("standard input is not a listening socket"));
    }
    // Rust's runtime has not made sure of these. If one were closed, a file would get its number.
    fcntl_getfd(stdout()).and(fcntl_getfd(stderr()))?;
    let records = records(dir)?;
    if let Some(group) = std::env::var_os(CGROUP_VARIABLE).filter(|group| !group.is_empty()) {
        let file = Path::new(&group).join("cgroup.procs");
        std::fs::write(&file, "0").context(file.display())?;
    }
    if sys::fork()?.is_some() {
        return Ok(());
    }
    let result = if is_for_jobs { jobs::serve() } else { serve(records) };
    if let Err(error) = &result {
        log_error(&format!("the shim has failed: {error}"));
    }
    sys::exit_now(i32::from(result.is_err()));
}

fn records(dir: &Path) -> io::Result<Records> {
    let uid = dir.file_name().and_then(|name| name.to_str());
    let uid =
        uid.ok_or_else(|| io::Error::other("the runtime directory is not named after a pod"))?;
    Ok(Records::new(dir.to_owned(), Uid::from_stored(uid)))
}

fn serve(records: Records) -> io::Result<()> {
    setsid()?;
    let listener = fcntl_dupfd_cloexec(stdin(), 3)?;
    let lock = fcntl_dupfd_cloexec(stdout(), 3)?;
    let null = OpenOptions::new().read(true).write(true).open("/dev/null")?;
    dup2_stdin(&null)?;
    dup2_stdout(&null)?;
    drop(null);
    sys::close_all_but(&[listener.as_raw_fd(), lock.as_raw_fd()])?;
    chdir("/")?;
    sys::ignore_signals();
    set_child_subreaper(Some(getpid()))?;
    let inherited = Inherited { lock: Some(lock), oom_score: protect(), ..Inherited::default() };
    Server::new(records, listener, inherited)?.run()
}

/// Asks the kernel to spare the shim. Returns the former score if that has changed anything.
pub(super) fn protect() -> Option<String> {
    let former = std::fs::read_to_string(OOM_SCORE).ok()?;
    // This requires privileges. Without them, the shim has the same score as its tasks.
    std::fs::write(OOM_SCORE, SPARED).ok().map(|()| former)
}
