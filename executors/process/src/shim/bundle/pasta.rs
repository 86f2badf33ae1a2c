//! Gives a container a network of its own, which the program pasta connects to that of the machine.

use super::{create, path_of, read};
use crate::os::context::Context;
use crate::shim::sandbox::Sandbox;
use crate::shim::sys;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{CWD, Mode, OFlags, mkfifoat, open};
use rustix::mount::mount_bind;
use rustix::process::{
    Pid, PidfdFlags, Signal, getpid, getppid, pidfd_open, set_parent_process_death_signal,
};
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// The files in the bundle.
const NAMESPACE: &str = "network";
const PID_FILE: &str = "pasta.pid";
const LOG: &str = "pasta.log";

/// Starts pasta as a child that dies with this process, waits until the ports are published, and enters the network.
/// `dir` is the bundle, and the working directory.
pub(super) fn connect(command: &[String], dir: &Path) -> io::Result<Pid> {
    let (network, ()) = Sandbox::unshared(&["net"], sys::leave_network)?;
    // pasta gives up the right to open the descriptors of other processes.
    create(Path::new(NAMESPACE))?;
    mount_bind(path_of(network.first()), NAMESPACE)?;
    // It writes its ID when it is ready.
    mkfifoat(CWD, PID_FILE, Mode::RUSR | Mode::WUSR)?;
    let ready = open(PID_FILE, OFlags::RDWR | OFlags::CLOEXEC, Mode::empty())?;
    let log = create(Path::new(LOG))?;
    let parent = getpid();
    let Some(pid) = sys::fork()? else {
        let Err(error) = execute(command, dir, &log, parent);
        // Without the log, the reaper reports the failure without its reason.
        let _ = writeln!(&log, "{error}");
        sys::exit_now(127)
    };
    let exit = pidfd_open(pid, PidfdFlags::empty())?;
    let mut fds = [PollFd::new(&exit, PollFlags::IN), PollFd::new(&ready, PollFlags::IN)];
    rustix::io::retry_on_intr(|| poll(&mut fds, None))?;
    if !fds[0].revents().is_empty() {
        let said = read(LOG)?;
        let last = said.lines().rfind(|line| !line.contains("syslog")).unwrap_or_default();
        return Err(io::Error::other(format!("pasta has failed: {last}")));
    }
    network.enter().context("entering its network")?;
    Ok(pid)
}

fn execute(
    command: &[String],
    dir: &Path,
    log: &File,
    parent: Pid,
) -> io::Result<std::convert::Infallible> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let (program, options) = command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    if getppid() != Some(parent) {
        return Err(io::Error::other("the reaper died meanwhile"));
    }
    let mut pasta = Command::new(program);
    // A change of user would cancel the signal, and take the right to enter the namespace.
    pasta.args(options).args(["--foreground", "--runas", "0", "--no-netns-quit"]);
    pasta.arg("--netns").arg(dir.join(NAMESPACE)).arg("--pid").arg(dir.join(PID_FILE));
    Err(pasta
        .env_clear()
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log.try_clone()?)
        .exec())
}
