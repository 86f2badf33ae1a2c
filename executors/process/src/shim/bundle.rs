//! The OCI bundle of a container, and the calls of its runtime.
//!
//! The reaper builds the bundle on a tmpfs in a mount namespace of its own, and works in it. So the
//! container's variables reach no disk, and its mounts and the runtime's state end with the reaper.
//! The runtime is called with `create` and then `start`, as wrappers expect it. After the first call,
//! the container's first process is a child of the reaper.

mod console;
mod detached;
mod mounts;
mod pasta;
mod reserved;

pub(super) use detached::exec_in_container;

use super::exec::Streams;
use super::pod_users::{self, PodUsers};
use super::sandbox::Sandbox;
use super::setup::Inherited;
use crate::cgroup::cgroup_path;
use crate::os::context::Context;
use crate::os::scm_rights;
use crate::procfs::Process;
use crate::protocol::container::Container;
use crate::protocol::environment::DEFAULT_PATH;
use crate::protocol::exec_request::ExecRequest;
use crate::protocol::launch::Launch;
use quorate_executor::{Console, Descriptor, in_user_namespace};
use rustix::fs::{MemfdFlags, Mode, OFlags, memfd_create, open, symlink};
use rustix::process::{Pid, Signal, WaitStatus};
use serde_json::{Value, json};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

/// The name of every container, since each has a state directory of its own.
const ID: &str = "task";
/// Makes the runtime write its errors to the file `log` of the bundle.
const LOG: [&str; 4] = ["--log", "log", "--log-format", "json"];

#[derive(Debug)]
pub(super) struct Bundle {
    container: Container,
    task: Launch,
    dir: PathBuf,
    shm: Option<Sandbox>,
    /// The PID namespace that it joins.
    pids: Option<Sandbox>,
    users: Option<PodUsers>,
}

impl Bundle {
    pub(super) fn of(
        launch: &Launch,
        inherited: &Inherited,
        pids: Option<Sandbox>,
    ) -> Option<Self> {
        let mut task = launch.clone();
        let container = *task.container.take()?;
        let shm = inherited.shm.clone().filter(|_| container.pod_ipc);
        let users = inherited.users.clone().filter(|_| container.pod_users);
        // The runtime mounts the bundle's parts as the pod's root, who cannot enter the node's directories.
        let dir =
            if users.is_some() { pod_users::LOCKS.into() } else { container.dir.join("bundle") };
        Some(Self { container, task, dir, shm, pids, users })
    }

    pub(super) fn descriptors(&self) -> impl Iterator<Item = RawFd> {
        let users = self.users.iter().flat_map(PodUsers::descriptors);
        self.shm.iter().chain(&self.pids).flat_map(Sandbox::descriptors).chain(users)
    }

    /// Kills what the first process of a joined PID namespace has adopted. Returns whether there was anything.
    pub(super) fn kill_orphans(&self) -> bool {
        let Some(group) = self.task.groups.first().filter(|_| self.pids.is_some()) else {
            return false;
        };
        let left: Vec<_> = group.processes().into_iter().filter_map(Process::read).collect();
        left.iter().for_each(|process| process.signal(Signal::KILL));
        !left.is_empty()
    }

    /// The runtime's `create` as a task. It is privileged, so nothing of the pod is in its arguments or variables.
    pub(super) fn runtime(&self) -> Launch {
        let dir = self.dir.display().to_string();
        let mut args = [&LOG[..], &["create", "--bundle", &dir, "--pid-file", "pid"]].concat();
        if self.task.console.tty {
            args.extend(["--console-socket", "console"]);
        }
        Launch {
            argv: self.command(&args),
            env: vec![("PATH".to_owned(), DEFAULT_PATH.to_owned())],
            cwd: self.dir.clone(),
            console: Console::default(),
            mounts: Vec::new(),
            groups: Vec::new(),
            ..self.task.clone()
        }
    }

    /// The runtime's `start`.
    pub(super) fn start(&self) -> ExecRequest {
        ExecRequest {
            argv: self.command(&[&LOG[..], &["start"]].concat()),
            tty: false,
            timeout: None,
            drain: false,
        }
    }

    /// The result of either call.
    pub(super) fn outcome(status: WaitStatus) -> io::Result<()> {
        if status.exit_status() == Some(0) {
            return Ok(());
        }
        let log = read("log").unwrap_or_default();
        let last: Value = log.lines().last().and_then(|it| it.parse().ok()).unwrap_or_default();
        let said =
            last["msg"].as_str().unwrap_or("the runtime has failed; see the container's log");
        Err(io::Error::other(format!("{said:.2000}")))
    }

    fn command(&self, args: &[&str]) -> Vec<String> {
        let [runtime, state] =
            [&self.container.runtime, &self.dir.join("state")].map(|it| it.display().to_string());
        let words = [&*runtime, "--root", &state].into_iter().chain(args.iter().copied());
        words.chain([ID]).map(str::to_owned).collect()
    }

    /// Turns a command into a call of the runtime, which needs the file until it has ended.
    pub(super) fn wrap(&self, request: &mut ExecRequest, streams: &Streams) -> io::Result<File> {
        self.give_streams(streams)?;
        let mut process = self.container.config["process"].clone();
        (process["args"], process["terminal"]) = (json!(request.argv), json!(request.tty));
        if let Some(env) = process["env"].as_array_mut().filter(|_| request.tty)
            && !env.iter().filter_map(Value::as_str).any(|it| it.starts_with("TERM="))
        {
            env.push(json!("TERM=xterm"));
        }
        if let Ok(size) = rustix::termios::tcgetwinsize(&streams.stdin) {
            process["consoleSize"] = json!({ "height": size.ws_row, "width": size.ws_col });
        }
        let mut file = File::from(memfd_create("process", MemfdFlags::CLOEXEC)?);
        file.write_all(process.to_string().as_bytes())?;
        let path = path_of(&file);
        let [socket, pid_file] = detached::file_names(&file);
        let mut args = vec!["exec", "--process", &path, "--detach", "--pid-file", &pid_file];
        if std::mem::take(&mut request.tty) {
            args.extend(["--tty", "--console-socket", &socket]);
        }
        request.argv = self.command(&args);
        Ok(file)
    }

    /// The runtime gives them to the container's user, but only if they belong to one of the pod's.
    fn give_streams(&self, streams: &Streams) -> io::Result<()> {
        let Some(users) = &self.users else { return Ok(()) };
        let all = [streams.stdin.as_fd(), streams.stdout.as_fd(), streams.stderr.as_fd()];
        all.into_iter().try_for_each(|stream| users.give_stream(stream))
    }

    /// Builds the bundle and makes it the working directory.
    pub(super) fn enter(&self, streams: &Streams) -> io::Result<Starting> {
        let mut config = self.container.config.clone();
        self.mount(config["mounts"].as_array_mut().ok_or(io::ErrorKind::InvalidInput)?)?;
        if let Some(users) = &self.users {
            // From any path in `/proc/PID`, runc concludes that the namespace has the ID map of that process.
            symlink(path_of(users.namespace.first()), "userns")?;
            join(&mut config, "user", &self.dir.join("userns").to_string_lossy());
            config["linux"]["uidMappings"] = users.mappings();
            config["linux"]["gidMappings"] = users.mappings();
        }
        self.give_streams(streams)?;
        if let Some(pids) = &self.pids {
            join(&mut config, "pid", &path_of(pids.first()));
        }
        match self.task.groups.first().and_then(|group| cgroup_path(group.dir())) {
            Some(group) => config["linux"]["cgroupsPath"] = json!(Path::new("/").join(group)),
            None if in_user_namespace() => {}
            None => return Err(io::Error::other("it has no control group")),
        }
        config["root"]["path"] = json!(self.dir.join("rootfs"));
        create(Path::new("config.json"))?.write_all(config.to_string().as_bytes())?;
        let console = self.task.console.tty.then(|| UnixListener::bind("console")).transpose()?;
        let pasta = self.container.pasta.as_ref().map(|command| pasta::connect(command, &self.dir));
        Ok(Starting { console, pasta: pasta.transpose().context("creating its network")? })
    }
}

/// A container that its runtime has not started yet.
#[derive(Debug)]
pub(super) struct Starting {
    console: Option<UnixListener>,
    pub(super) pasta: Option<Pid>,
}

impl Starting {
    /// After the runtime's `start`: the container's first process and its terminal.
    pub(super) fn finish(self) -> io::Result<(Pid, Option<OwnedFd>)> {
        Ok((read_pid("pid")?, self.console.as_ref().map(receive_terminal).transpose()?))
    }
}

fn read_pid(file: &str) -> io::Result<Pid> {
    let pid = read(file)?.trim().parse().ok().and_then(Pid::from_raw);
    pid.ok_or_else(|| io::Error::other("the runtime has named no process"))
}

/// What a runtime that has exited has sent to its console socket.
fn receive_terminal(console: &UnixListener) -> io::Result<OwnedFd> {
    console.set_nonblocking(true)?;
    let (stream, _) = console.accept().context("receiving its terminal")?;
    stream.set_nonblocking(true)?;
    let terminal = scm_rights::receive(&stream, &mut [0; 256])?.1.pop();
    terminal.ok_or_else(|| io::Error::other("the runtime has sent no terminal"))
}

/// Makes a namespace of the configuration an existing one.
fn join(config: &mut Value, kind: &str, path: &str) {
    let all = config["linux"]["namespaces"].as_array_mut().into_iter().flatten();
    all.filter(|it| it["type"] == kind).for_each(|it| it["path"] = json!(path));
}

/// Where the runtime finds a descriptor of the reaper.
fn path_of(file: impl AsFd) -> String {
    format!("/proc/{}/fd/{}", std::process::id(), file.as_fd().as_raw_fd())
}

fn create(path: &Path) -> io::Result<File> {
    Ok(open(path, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC, Mode::RUSR)?
        .into())
}

fn read(name: &str) -> io::Result<String> {
    io::read_to_string(Descriptor::open(name)?.reader()?)
}
