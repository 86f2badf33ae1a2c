//! Checks whether a program can become a shim, before any pod depends on it.
//!
//! The program is executed with an invalid directory, and has to reject it as a shim does. The
//! running program is executed only if [`crate::options::self_exec`] finds no obstacle.

use super::self_exec;
use crate::options::ShimCommand;
use crate::protocol::convert::unreachable;
use crate::protocol::launch::is_executable;
use crate::shim::{CONFINE_PROBE, MARKER, REFUSAL, REFUSAL_PROBE, USERNS_PROBE, is_unprivileged};
use quorate_executor::{Error, in_user_namespace};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;
use std::process::Stdio;
use std::sync::OnceLock;

/// Timeout for the program's response.
const RESPONSE_TIMEOUT: Timespec = Timespec { tv_sec: 10, tv_nsec: 0 };

impl ShimCommand {
    /// Checks whether this program can hold pods, by running it once. Blocks until it has
    /// responded.
    ///
    /// # Errors
    /// [`Error::Unreachable`], which says why the program does not become a shim, and what to do.
    pub fn check(&self) -> Result<(), Error> {
        self.is_ready()?;
        let program = self.program();
        let answer = ask(&program, REFUSAL_PROBE);
        let (_, answer) = answer.map_err(|error| not_a_shim(&program, &error.to_string()))?;
        if answer.contains(REFUSAL) {
            return Ok(());
        }
        let said = answer.lines().last().unwrap_or("no error output");
        Err(not_a_shim(&program, said))
    }

    /// Whether tasks can have mounts although this user has no privileges. The program tries it,
    /// once for all nodes in this process. Blocks until it has finished.
    pub(crate) fn can_mount_unprivileged(&self) -> bool {
        static SUPPORTED: OnceLock<bool> = OnceLock::new();
        let try_unprivileged = || {
            let answer = ask(&self.program(), USERNS_PROBE);
            let (can, said) = answer.unwrap_or_else(|error| (false, error.to_string()));
            if !can {
                let reason = said.trim();
                tracing::info!(
                    reason,
                    "no user namespaces, so processes cannot have volumes without root"
                );
            }
            can
        };
        is_unprivileged() && *SUPPORTED.get_or_init(try_unprivileged)
    }

    /// Whether tasks can be confined in a user namespace, likewise. The machine's root is too powerful even there.
    pub(crate) fn can_confine_without_root(&self) -> bool {
        static SUPPORTED: OnceLock<bool> = OnceLock::new();
        let rehearse = || match ask(&self.program(), CONFINE_PROBE) {
            Ok((true, _)) => true,
            other => {
                let reason = other.map_or_else(|error| error.to_string(), |(_, said)| said);
                tracing::info!(reason = reason.trim(), "processes cannot be confined without root");
                false
            }
        };
        (!rustix::process::geteuid().is_root() || in_user_namespace())
            && *SUPPORTED.get_or_init(rehearse)
    }

    /// The checks that do not require running the program.
    pub(crate) fn is_ready(&self) -> Result<(), Error> {
        match self {
            Self::Program(path) if is_executable(path) => Ok(()),
            Self::Program(path) => Err(unreachable(format!(
                "the shim program {} is not an executable file; install it",
                path.display()
            ))),
            Self::SelfExec => self_exec::check().map_err(|obstacle| {
                unreachable(format!(
                    "the running program cannot hold pods: {obstacle}. Install the program {MARKER} \
                     beside it, or name that as the shim"
                ))
            }),
        }
    }
}

/// Runs a program with this argument in place of a shim's directory. Returns whether it succeeds,
/// and its error output.
fn ask(program: &Path, word: &str) -> io::Result<(bool, String)> {
    let mut answer = File::from(memfd_create("quorate-shim-answer", MemfdFlags::CLOEXEC)?);
    let mut child = super::shim_command(program)
        .arg(word)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(answer.try_clone()?)
        .spawn()?;
    let ended = ends(&child);
    if !matches!(ended, Ok(true)) {
        child.kill()?;
    }
    let status = child.wait()?;
    if !ended? {
        return Err(io::Error::other("it was still running after 10 seconds"));
    }
    let mut text = Vec::new();
    answer.rewind()?;
    answer.read_to_end(&mut text)?;
    Ok((status.success(), String::from_utf8_lossy(&text).into_owned()))
}

/// Waits for a child to exit; `false` if it does not do so in time.
fn ends(child: &std::process::Child) -> io::Result<bool> {
    let handle = pidfd_open(Pid::from_child(child), PidfdFlags::empty())?;
    let mut ready = [PollFd::new(&handle, PollFlags::IN)];
    Ok(rustix::io::retry_on_intr(|| poll(&mut ready, Some(&RESPONSE_TIMEOUT)))? > 0)
}

fn not_a_shim(program: &Path, said: &str) -> Error {
    let program = match std::fs::read_link(program) {
        Ok(running) if program.starts_with("/proc") => running,
        _ => program.to_owned(),
    };
    unreachable(format!(
        "{} does not become a shim ({said}): use the program {MARKER} as the shim",
        program.display()
    ))
}
