//! The last steps in a task's own process before its program starts.
//!
//! Invariant: a path that the pod names is used only after the process has closed the descriptors of
//! its reaper. In an isolated task, it is also used only with the task's own rights.

use super::bundle::Bundle;
use super::confine::Confinement;
use super::file_mounts::FileMounts;
use super::mount_ns::Isolated;
use super::pod_namespaces::PodNamespaces;
use super::sandbox::Sandbox;
use super::setup::Inherited;
use super::{OOM_SCORE, explain, mount_ns, private_root, sys, userns};
use crate::cgroup::Group;
use crate::os::context::Context;
use crate::protocol::exec_request::ExecRequest;
use crate::protocol::isolation::Image;
use crate::protocol::launch::{Launch, MountNamespace, candidates};
use crate::protocol::private_root::{PrivateRoot, ReaperNamespaces};
use quorate_executor::{Descriptor, Mount, Sysctl};
use rustix::fs::{Mode, OFlags, fchown, fstat, open, stat};
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{
    Pid, Resource, Rlimit, Signal, chdir, getppid, getrlimit, ioctl_tiocsctty,
    set_parent_process_death_signal, setpriority_process, setrlimit, setsid, umask,
};
use rustix::stdio::{dup2_stderr, dup2_stdin, dup2_stdout};
use std::ffi::{CString, OsStr};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const CONFINED_HINT: &str = "A confined program sees only the machine's programs and its own mounts: add a \
                             `Job::mount`, or call `Job::unconfined`";
/// The default permissions of new files, as in a container.
const UMASK: u32 = 0o022;
/// Soft and hard limit on the number of open files.
const NOFILE_LIMITS: (u64, u64) = (65_536, 1_048_576);
/// The longest pause before retrying a program file that is open for writing; about a second in
/// total.
const MAX_TEXT_BUSY_DELAY: Duration = Duration::from_millis(512);

/// A task's program, ready to be executed. Everything that allocates memory or may fail early has
/// been done.
#[derive(Debug)]
pub(super) struct Program {
    /// The files to which the command may refer.
    files: Vec<CString>,
    /// The search path for additional commands.
    path: String,
    argv: Vec<CString>,
    env: Vec<CString>,
    cwd: PathBuf,
    /// The OOM score that the shim had before it lowered its own.
    oom_score: Option<String>,
    /// The OOM score that the task should have, if that is permitted.
    wanted_score: Option<String>,
    /// The signal that asks the task to stop.
    pub(super) stop_signal: i32,
    /// Whether standard input is a terminal, which becomes the controlling terminal.
    tty: bool,
    /// The task's mount namespace; `None` if it is the host's.
    mount_namespace: Option<MountNamespace>,
    /// The task's own host name; `None` if it uses the machine's.
    host_name: Option<String>,
    /// The namespaces that the task shares with its pod's other tasks.
    sandboxes: Vec<Sandbox>,
    /// Whether it gets a network of its own, with only a loopback interface.
    no_network: bool,
    /// How long a job may run.
    pub(super) job_timeout: Option<Duration>,
    /// The kernel parameters of these namespaces.
    sysctls: Vec<Sysctl>,
    /// The files through which the process joins its control groups.
    cgroup_procs: Arc<[File]>,
    confinement: Confinement,
    isolation: Option<Isolation>,
    private_root: Option<Box<PrivateRoot>>,
    /// Set if the program is the OCI runtime of this container.
    pub(super) bundle: Option<Bundle>,
}

/// What an isolated task has in addition.
#[derive(Clone, Debug)]
struct Isolation {
    namespaces: PodNamespaces,
    temp_dirs: Vec<Mount>,
    /// The program, if it is the task's image. Mounts may hide that, and the task's user may be
    /// unable to enter the directories of the node's own images.
    image: Option<Arc<Descriptor>>,
}

impl Isolation {
    fn of(launch: &Launch, inherited: &Inherited) -> io::Result<Option<Self>> {
        let Some(asked) = &launch.isolation else { return Ok(None) };
        let namespaces = inherited.namespaces.clone();
        let open = |image: &Image| image.open(&launch.security).context(image.path.display());
        Ok(Some(Self {
            namespaces: namespaces.ok_or_else(|| io::Error::other("the pod has no namespaces"))?,
            temp_dirs: asked.temp_dirs.clone(),
            image: asked.image.as_ref().map(open).transpose()?.map(Arc::new),
        }))
    }
}

/// The standard streams of a task.
#[derive(Debug)]
pub(super) struct Streams {
    pub(super) stdin: File,
    pub(super) stdout: OwnedFd,
    pub(super) stderr: OwnedFd,
}

impl Program {
    /// Prepares a task's program, with its arguments and environment in the kernel's format. A
    /// container joins `pids`.
    pub(super) fn find(
        launch: &Launch,
        inherited: &Inherited,
        pids: Option<Sandbox>,
    ) -> io::Result<Self> {
        let ipc = inherited.ipc.clone().filter(|_| launch.has_own_ipc());
        let bundle = Bundle::of(launch, inherited, pids);
        let runtime = bundle.as_ref().map(Bundle::runtime);
        let launch = runtime.as_ref().unwrap_or(launch);
        let argv = launch.argv.iter().cloned().map(c_string).collect::<Result<_, _>>()?;
        let env = launch.env.iter().map(|(name, value)| c_string(format!("{name}={value}")));
        let sandbox = inherited.sandbox.clone().filter(|_| launch.sandbox);
        if sandbox.is_none() && launch.sandbox {
            return Err(io::Error::other("the pod's network was lost with an earlier shim"));
        }
        // No task gets a lower score than the agent.
        let own = inherited.oom_score.as_deref().and_then(|own| own.trim().parse::<i32>().ok());
        let score = |score: u16| own.map_or(i32::from(score), |own| own.max(i32::from(score)));
        let procs = |group: &Group| group.open_procs().context("control group");
        Ok(Self {
            files: files(&launch.argv, launch.path())?,
            path: launch.path().to_owned(),
            argv,
            env: with_terminal(env.collect::<Result<_, _>>()?, launch.console.tty),
            cwd: launch.cwd.clone(),
            oom_score: inherited.oom_score.clone(),
            wanted_score: launch.oom_score.map(|wanted| score(wanted).to_string()),
            stop_signal: launch.stop_signal.unwrap_or(libc::SIGTERM),
            tty: launch.console.tty,
            mount_namespace: launch.mount_namespace(),
            host_name: launch.host_name.clone(),
            sandboxes: sandbox.into_iter().chain(ipc).collect(),
            no_network: launch.no_network,
            job_timeout: launch.job_timeout,
            sysctls: launch.sysctls.clone(),
            cgroup_procs: launch.groups.iter().map(procs).collect::<Result<_, _>>()?,
            confinement: Confinement::of(&launch.security)
                .map_err(io::Error::other)?
                .isolated(launch.isolation.is_some())
                .write_only_to(launch.writable.clone()),
            isolation: Isolation::of(launch, inherited)?,
            private_root: launch.private_root.clone(),
            bundle,
        })
    }

    /// Prepares another program in the same environment.
    pub(super) fn beside(&self, request: ExecRequest) -> io::Result<Self> {
        Ok(Self {
            files: files(&request.argv, &self.path)?,
            path: self.path.clone(),
            argv: request.argv.into_iter().map(c_string).collect::<Result<_, _>>()?,
            env: with_terminal(self.env.clone(), request.tty),
            cwd: self.cwd.clone(),
            oom_score: self.oom_score.clone(),
            wanted_score: self.wanted_score.clone(),
            stop_signal: self.stop_signal,
            tty: request.tty,
            mount_namespace: None,
            host_name: None,
            sandboxes: Vec::new(),
            no_network: false,
            job_timeout: None,
            sysctls: Vec::new(),
            cgroup_procs: Arc::clone(&self.cgroup_procs),
            confinement: self.confinement.clone(),
            isolation: self.isolation.clone().map(|own| Isolation { image: None, ..own }),
            private_root: self.private_root.clone(),
            bundle: None,
        })
    }

    /// The descriptors that the reaper needs for it, besides its streams.
    pub(super) fn descriptors(&self) -> impl Iterator<Item = RawFd> {
        let sandbox = self.sandboxes.iter().flat_map(Sandbox::descriptors);
        let namespaces = self.isolation.iter().flat_map(|it| it.namespaces.descriptors());
        self.own_descriptors()
            .chain(sandbox)
            .chain(namespaces)
            .chain(self.bundle.iter().flat_map(Bundle::descriptors))
    }

    /// Those of them that its own process needs.
    fn own_descriptors(&self) -> impl Iterator<Item = RawFd> {
        let image = self.image().map(|image| image.as_raw_fd());
        self.cgroup_procs.iter().map(AsRawFd::as_raw_fd).chain(image)
    }

    fn image(&self) -> Option<BorrowedFd<'_>> {
        Some(self.isolation.as_ref()?.image.as_deref()?.as_fd())
    }

    /// The PID namespace of its reaper, if that is not the node's.
    pub(super) fn pid_namespace(&self) -> Option<&Sandbox> {
        self.isolation.as_ref().map(|isolation| &isolation.namespaces.pids)
    }

    /// The namespaces that are created with its reaper.
    pub(super) fn reaper_namespaces(&self) -> ReaperNamespaces {
        ReaperNamespaces::of(self.private_root.as_deref())
    }

    /// Gives this process, and everything that it forks, the program's namespaces. Returns the mounts
    /// that it has to maintain. The error says which step failed.
    pub(super) fn enter_namespaces(&self) -> io::Result<Option<FileMounts>> {
        for sandbox in &self.sandboxes {
            sandbox.enter().context("entering the pod's namespaces")?;
        }
        if self.no_network {
            sys::leave_network().context("cutting off the network")?;
        }
        for sysctl in &self.sysctls {
            let step = format!("setting sysctl {} to {:?}", sysctl.name, sysctl.value);
            std::fs::write(sysctl.path(), &sysctl.value).context(step)?;
        }
        if let Some((root, namespace)) =
            self.private_root.as_ref().zip(self.mount_namespace.as_ref())
        {
            umask(Mode::from_raw_mode(UMASK));
            let command =
                self.argv.first().map(|command| Path::new(OsStr::from_bytes(command.as_bytes())));
            private_root::enter(root, namespace, command.filter(|path| path.is_absolute()))?;
            return Ok(None);
        }
        let unprivileged = self.mount_namespace.is_some() && userns::is_unprivileged();
        if unprivileged {
            userns::enter().context("creating a user namespace")?;
        }
        if let Some(name) = &self.host_name {
            sys::take_name(name).context("setting the host name")?;
        }
        let Some(namespace) = &self.mount_namespace else { return Ok(None) };
        let isolated = match &self.isolation {
            Some(Isolation { namespaces, temp_dirs, .. }) => {
                let shared_memory = namespaces.shared_memory().context("mounting /dev/shm")?;
                Some(Isolated { temp_dirs, shared_memory })
            }
            None => None,
        };
        // The user of the program needs access to the directories of its mounts.
        umask(Mode::from_raw_mode(UMASK));
        let files = mount_ns::enter(namespace, isolated.as_ref())?;
        if unprivileged {
            let dropped = if files.is_some() {
                userns::keep_only_mounting()
            } else {
                userns::give_up_capabilities()
            };
            dropped.context("dropping capabilities")?;
        }
        Ok(files)
    }

    /// Explains why the program could not be executed. Only this process can do that, because
    /// others neither see the same files nor have the same rights.
    fn explain(&self, error: &io::Error) -> String {
        let command = self.argv.first().map(|text| text.to_string_lossy()).unwrap_or_default();
        let files: Vec<PathBuf> = self.files.iter().map(|file| self.place(file)).collect();
        explain::reason(error, &command, &self.path, &files)
    }

    /// The path of a file, relative to the working directory.
    fn place(&self, file: &CString) -> PathBuf {
        self.cwd.join(OsStr::from_bytes(file.as_bytes()))
    }

    /// Replaces this process by the program, in its own session and process group. Returns only if
    /// that fails, with the reason, for which the caller needs `report`. On success, all descriptors
    /// above standard error are closed.
    pub(super) fn execute(&self, streams: &Streams, parent: Pid, report: &OwnedFd) -> String {
        let (error, reason) = match self.enter(streams, parent, report) {
            Ok(open) => {
                let error = self.replace_process(&open);
                (error.kind(), self.explain(&error))
            }
            Err(error) => (error.kind(), explain::plain(&error)),
        };
        match error {
            io::ErrorKind::NotFound if self.private_root.is_some() => {
                format!("{reason}. {CONFINED_HINT}")
            }
            _ => reason,
        }
    }

    /// Takes the steps before `execve`. Returns the result of [`Self::open`].
    fn enter(
        &self,
        streams: &Streams,
        parent: Pid,
        report: &OwnedFd,
    ) -> io::Result<Vec<Option<OwnedFd>>> {
        const PREPARING: &str = "preparing the process";
        userns::leave_mounting_to_reaper().context("dropping capabilities")?;
        // Until `execve`, `/proc/self/fd` would lead to whatever the reaper holds.
        let ends = [streams.stdin.as_fd(), streams.stdout.as_fd(), streams.stderr.as_fd()];
        let ends = ends.into_iter().chain([report.as_fd()]).map(|end| end.as_raw_fd());
        let keep: Vec<RawFd> = ends.chain(self.own_descriptors()).collect();
        sys::close_all_but(&keep).context(PREPARING)?;
        let open = self.open();
        self.prepare(streams).context(PREPARING)?;
        self.join_groups().context("joining its control groups")?;
        self.confinement.apply().context("applying its securityContext")?;
        die_with_parent(parent).context(PREPARING)?;
        chdir(&self.cwd).context(format!("working directory {}", self.cwd.display()))?;
        sys::reset_signals();
        Ok(open)
    }

    /// Opens the files if the program runs as another user, who may be allowed to execute one but
    /// not to enter its directory. An isolated task gets no such help.
    fn open(&self) -> Vec<Option<OwnedFd>> {
        let flags = OFlags::PATH | OFlags::CLOEXEC;
        let is_helped = self.confinement.owner().is_some() && self.isolation.is_none();
        let files = self.files.iter().filter(|_| is_helped);
        files.map(|file| open(self.place(file), flags, Mode::empty()).ok()).collect()
    }

    /// Executes the first file that can be executed. Returns only if there is none.
    fn replace_process(&self, open: &[Option<OwnedFd>]) -> io::Error {
        // A program that is started by its path can find the files beside it.
        if let Some(image) = self.image()
            && !self.files.iter().all(|file| leads_to(file, image))
        {
            return retry_while_busy(|| self.execute_open(image));
        }
        let mut reported = io::Error::from_raw_os_error(libc::ENOENT);
        for (at, file) in self.files.iter().enumerate() {
            let mut error = retry_while_busy(|| sys::execve(file, &self.argv, &self.env));
            if error.kind() == io::ErrorKind::PermissionDenied
                && let Some(Some(program)) = open.get(at)
            {
                error = retry_while_busy(|| self.execute_open(program.as_fd()));
            }
            match error.raw_os_error() {
                Some(libc::ENOENT | libc::ENOTDIR) => {}
                Some(libc::EACCES) => reported = error,
                _ => return error,
            }
        }
        reported
    }

    fn execute_open(&self, program: BorrowedFd<'_>) -> io::Error {
        let error = sys::fexecve(program, &self.argv, &self.env);
        // The interpreter of a script reads the script through this descriptor, so it has to stay
        // open.
        if error.kind() == io::ErrorKind::NotFound && fcntl_setfd(program, FdFlags::empty()).is_ok()
        {
            return sys::fexecve(program, &self.argv, &self.env);
        }
        error
    }

    fn join_groups(&self) -> io::Result<()> {
        self.cgroup_procs.iter().try_for_each(|mut procs| procs.write_all(b"0"))
    }

    fn prepare(&self, streams: &Streams) -> io::Result<()> {
        setsid()?;
        if self.tty {
            ioctl_tiocsctty(&streams.stdin)?;
        }
        umask(Mode::from_raw_mode(UMASK));
        // An agent without privileges cannot raise the priority above its own.
        let _ = setpriority_process(None, 0);
        limit_files();
        if let Some((user, group)) = self.confinement.owner() {
            // Programs may open their streams again, for example through `/dev/stdout`.
            for stream in [&streams.stdout, &streams.stderr] {
                fchown(stream, Some(user), Some(group))?;
            }
            if streams.stdin.metadata()?.file_type().is_fifo() {
                fchown(&streams.stdin, Some(user), Some(group))?;
            }
        }
        if let Some(score) = &self.oom_score {
            std::fs::write(OOM_SCORE, score.trim())?;
        }
        if let Some(score) = &self.wanted_score {
            // Without privileges, the score cannot be lower than the agent's.
            let _ = std::fs::write(OOM_SCORE, score);
        }
        dup2_stdin(&streams.stdin)?;
        dup2_stdout(&streams.stdout)?;
        dup2_stderr(&streams.stderr)?;
        Ok(())
    }
}

/// The files to which a command may refer, in the kernel's format.
fn files(argv: &[String], path: &str) -> io::Result<Vec<CString>> {
    let files = candidates(argv.first().map_or("", String::as_str), path).into_iter();
    files.map(|file| c_string(file.into_os_string().into_vec())).collect()
}

fn leads_to(path: &CString, file: BorrowedFd<'_>) -> bool {
    let both = stat(path).ok().zip(fstat(file).ok());
    both.is_some_and(|(one, other)| (one.st_dev, one.st_ino) == (other.st_dev, other.st_ino))
}

fn c_string(bytes: impl Into<Vec<u8>>) -> io::Result<CString> {
    CString::new(bytes).map_err(|_| io::Error::other("contains a zero byte"))
}

/// Executes a file, and retries if it is busy. This happens if the agent has started another
/// program while it was writing the file: the new process has a copy of the descriptor until its
/// own `execve`.
fn retry_while_busy(execute: impl Fn() -> io::Error) -> io::Error {
    let mut pause = Duration::from_millis(1);
    loop {
        let error = execute();
        if error.kind() != io::ErrorKind::ExecutableFileBusy || pause > MAX_TEXT_BUSY_DELAY {
            return error;
        }
        wait(pause);
        pause *= 2;
    }
}

#[allow(clippy::disallowed_methods, reason = "this process is about to become another program")]
fn wait(pause: Duration) {
    std::thread::sleep(pause);
}

/// Raises the limit of open files to what programs expect, regardless of the agent's limit.
fn limit_files() {
    let (usual, most) = NOFILE_LIMITS;
    let now = getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX);
    let limit = |maximum: u64| Rlimit { current: Some(usual.min(maximum)), maximum: Some(maximum) };
    // Only privileged processes may raise the hard limit.
    if now >= most || setrlimit(Resource::Nofile, limit(most)).is_err() {
        let _ = setrlimit(Resource::Nofile, limit(now));
    }
}

/// Makes the kernel kill this process when its reaper dies. This has to come after the change of
/// user, which resets it.
fn die_with_parent(parent: Pid) -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    match getppid() == Some(parent) {
        true => Ok(()),
        false => Err(io::Error::other("the reaper died meanwhile")),
    }
}

/// Sets `TERM` if there is a terminal and the environment does not specify one.
fn with_terminal(mut env: Vec<CString>, tty: bool) -> Vec<CString> {
    if tty && !env.iter().any(|variable| variable.as_bytes().starts_with(b"TERM=")) {
        env.push(c"TERM=xterm".to_owned());
    }
    env
}
