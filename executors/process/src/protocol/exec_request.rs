//! Additional commands in a running task (`exec`): the order to the task's reaper, and the report
//! about the exit.
//!
//! The shim forwards the order to the reaper. The reaper reports the exit directly to the agent,
//! through a pipe for this command. The shim keeps no state.

use crate::os::scm_rights;
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

/// Maximum length in bytes of an order to a reaper, including the arguments, because it has to fit
/// into one message.
pub(crate) const MAX_REQUEST_BYTES: usize = 128 * 1024;

/// A command to run with the environment and working directory of a task.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExecRequest {
    /// Program and arguments.
    pub(crate) argv: Vec<String>,
    /// Whether its standard input is a terminal, which then becomes its controlling terminal.
    pub(crate) tty: bool,
    /// How long it may run before it is killed.
    pub(crate) timeout: Option<Duration>,
    /// Whether its output is discarded after its session.
    pub(crate) drain: bool,
}

impl ExecRequest {
    /// Sends the order to a reaper, with the three streams and the pipe for the report.
    pub(crate) fn send(&self, reaper: &OwnedFd, descriptors: &[OwnedFd]) -> io::Result<()> {
        let order = serde_json::to_vec(self)?;
        if order.len() > MAX_REQUEST_BYTES {
            let reason = format!("it is longer than {MAX_REQUEST_BYTES} bytes; put it into a file");
            return Err(io::Error::other(reason));
        }
        let descriptors: Vec<_> = descriptors.iter().map(AsFd::as_fd).collect();
        match scm_rights::send(reaper, &order, &descriptors) {
            Ok(_) => Ok(()),
            Err(Errno::PIPE | Errno::CONNRESET) => Err(io::Error::other("its task is ending")),
            Err(errno) => Err(errno.into()),
        }
    }
}

/// The outcome of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ExecStatus {
    /// It could not be started; the text says why.
    Failed(String),
    Exited(i32),
    Killed(i32),
}

impl ExecStatus {
    /// Reports the outcome. Only the first report counts.
    pub(crate) fn send(&self, pipe: &OwnedFd) {
        let Ok(mut line) = serde_json::to_vec(self) else { return };
        line.push(b'\n');
        // The line is short enough to be written atomically. The receiver may be gone.
        let _ = rustix::io::write(pipe, &line);
    }

    /// Reads the report from everything that was received on the pipe; `None` if there is none.
    pub(crate) fn read(reported: &[u8]) -> io::Result<Option<Self>> {
        let first = reported.split(|byte| *byte == b'\n').next().filter(|line| !line.is_empty());
        Ok(first.map(serde_json::from_slice).transpose()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;

    #[test]
    fn only_the_first_exec_status_counts() {
        let (mut reading, writing) = io::pipe().unwrap();
        let writing = OwnedFd::from(writing);
        ExecStatus::Failed("no such file".to_owned()).send(&writing);
        ExecStatus::Exited(127).send(&writing);
        drop(writing);
        let mut reported = Vec::new();
        reading.read_to_end(&mut reported).unwrap();
        assert_eq!(
            ExecStatus::read(&reported).unwrap(),
            Some(ExecStatus::Failed("no such file".to_owned()))
        );
        assert_eq!(ExecStatus::read(b"").unwrap(), None);
    }
}
