//! A transient scope of systemd for the pods of one node, with delegated control groups.
//!
//! Pods in a unit of their own do not depend on the unit of the agent: its restart does not end
//! them, and their lack of memory does not stop it. Delegating the agent's own unit would not do,
//! because systemd cannot start a service again while groups with limits remain below it.
//!
//! systemd removes a scope without processes. So the executor keeps one in it, a `cat` that ends
//! with the agent. The scope goes when both the agent and its pods have gone.

use crate::os::context::Context;
use crate::os::systemd::Manager;
use quorate_seams::OsDisk;
use quorate_types::fnv;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The group of shims, and of tasks without limits.
const SHIMS: &str = "shims";
/// How often to try. A scope whose last process has just ended can be neither joined nor created.
const ATTEMPTS: usize = 3;
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Timeout for systemd to start the scope.
const START_TIMEOUT: Timespec = Timespec { tv_sec: 30, tv_nsec: 0 };

const PROPERTIES: [&str; 5] = [
    "Delegate=yes",
    "TasksMax=infinity",
    // Units stop in reverse order: at shutdown, first all services, so that the agent can end its
    // pods, then what is left of these, and then the file systems.
    "Before=basic.target",
    "After=local-fs.target",
    // The default grace period of a pod.
    "TimeoutStopSec=30",
];

/// The scope of a node, which exists at least as long as this value.
#[derive(Debug)]
pub(super) struct Scope {
    manager: Manager,
    /// The mount point of cgroup v2, and the executor's runtime directory.
    mount: PathBuf,
    node_dir: PathBuf,
    /// The directory of its control group.
    pub(super) dir: PathBuf,
    holder: Holder,
}

impl Scope {
    /// Joins the scope of the node with this runtime directory, or creates it.
    pub(super) fn open(manager: Manager, mount: &Path, node_dir: &Path) -> io::Result<Self> {
        for _ in 1..ATTEMPTS {
            match Self::try_open(manager, mount, node_dir) {
                Err(error) if error.kind() != io::ErrorKind::TimedOut => pause(),
                opened => return opened,
            }
        }
        Self::try_open(manager, mount, node_dir)
    }

    fn try_open(manager: Manager, mount: &Path, node_dir: &Path) -> io::Result<Self> {
        let name = name(node_dir);
        let find = || active_group(manager, &name).context("systemctl");
        let gone = || io::Error::other(format!("{name} is not active"));
        let existing = find()?;
        let holder = match existing {
            Some(_) => Holder::spawn(Command::new("cat")).context("cat")?,
            None => Holder::spawn(run(manager, &name, node_dir)).context("systemd-run")?,
        };
        let dir = mount.join(find()?.ok_or_else(gone)?);
        let shims = dir.join(SHIMS);
        let joined = OsDisk::create_public_dir(&shims)
            .and_then(|()| fs::write(shims.join("cgroup.procs"), holder.0.id().to_string()));
        joined.context(shims.display())?;
        if existing.is_some() {
            // Its last pod may have ended before the holder arrived.
            find()?.ok_or_else(gone)?;
        }
        Ok(Self { manager, mount: mount.to_owned(), node_dir: node_dir.to_owned(), dir, holder })
    }

    /// Opens the scope again if somebody has stopped it.
    pub(super) fn restore(&mut self) -> io::Result<()> {
        if self.holder.0.try_wait()?.is_some() {
            *self = Self::open(self.manager, &self.mount, &self.node_dir)?;
        }
        Ok(())
    }

    /// The group that shims join.
    pub(super) fn shims(&self) -> PathBuf {
        self.dir.join(SHIMS)
    }
}

/// Stops the scope of a node, if it has one, with all processes in it.
pub(super) fn stop(manager: Manager, node_dir: &Path) -> io::Result<()> {
    let name = name(node_dir);
    let Some(_) = active_group(manager, &name)? else { return Ok(()) };
    // It may have ended by itself meanwhile.
    match manager.systemctl(&["stop", &name]) {
        Err(error) if active_group(manager, &name)?.is_some() => Err(error),
        _ => Ok(()),
    }
}

/// The unit's name, with the FNV-1a hash of the directory. Later releases have to find the same.
fn name(node_dir: &Path) -> String {
    let dir = node_dir.canonicalize().unwrap_or_else(|_| node_dir.to_owned());
    let hash = fnv::hash64(dir.as_os_str().as_bytes());
    format!("quorate-{hash:016x}.scope")
}

/// The control group of a unit, relative to the root; `None` unless the unit is active.
fn active_group(manager: Manager, name: &str) -> io::Result<Option<PathBuf>> {
    let shown = manager.systemctl(&["show", "--property=ActiveState,ControlGroup", name])?;
    let is_active = shown.lines().any(|line| line == "ActiveState=active");
    let group = shown.lines().find_map(|line| line.strip_prefix("ControlGroup=/"));
    Ok(group.filter(|_| is_active).map(PathBuf::from))
}

/// The command that creates the scope, and then becomes `cat` in it.
fn run(manager: Manager, name: &str, node_dir: &Path) -> Command {
    // Beside `system.slice`, with a weight that corresponds to the number of CPUs.
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let mut command = manager.command("systemd-run");
    command.args(["--scope", "--quiet", "--collect", "--slice=-.slice"]);
    command.arg(format!("--unit={name}"));
    command.arg(format!("--description=Pods of {}", node_dir.display()));
    command.arg(format!("--property=CPUWeight={}", cores.min(100) * 100));
    command.args(PROPERTIES.map(|property| format!("--property={property}"))).arg("cat");
    command
}

#[allow(clippy::disallowed_methods, reason = "waits for systemd, on a blocking thread")]
fn pause() {
    std::thread::sleep(RETRY_DELAY);
}

/// A `cat` that reads from this process, and so ends with it.
#[derive(Debug)]
struct Holder(Child);

impl Holder {
    /// Runs a command, and waits until it has become `cat`.
    fn spawn(mut command: Command) -> io::Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut holder = Self(command.process_group(0).spawn()?);
        let Child { stdin: Some(input), stdout: Some(output), stderr: Some(errors), .. } =
            &mut holder.0
        else {
            return Err(io::ErrorKind::BrokenPipe.into());
        };
        // If the command has failed already, its error output says why.
        let _ = input.write_all(b"\n");
        let mut ready = [PollFd::new(&*output, PollFlags::IN)];
        if rustix::io::retry_on_intr(|| poll(&mut ready, Some(&START_TIMEOUT)))? == 0 {
            return Err(io::ErrorKind::TimedOut.into());
        }
        if output.read_exact(&mut [0]).is_err() {
            return Err(io::Error::other(io::read_to_string(errors)?.trim()));
        }
        Ok(holder)
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        // These fail only if the process has been collected already.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_scope_never_changes() {
        assert_eq!(name(Path::new("foobar")), "quorate-85944171f73967e8.scope");
    }

    #[test]
    fn a_holder_that_does_not_start_says_why() {
        let mut refused = Command::new("sh");
        refused.args(["-c", "echo Access denied >&2"]);
        assert_eq!(Holder::spawn(refused).unwrap_err().to_string(), "Access denied");
        assert_eq!(Holder::spawn(Command::new("cat")).unwrap().0.try_wait().unwrap(), None);
    }
}
