//! Interactive sessions with a task: a further command in it (exec), or its main process (attach).

use crate::Error;
use bytes::Bytes;
use futures::sink::{Sink, SinkExt, drain};
use futures::stream::BoxStream;
pub use quorate_types::TerminalSize;
use std::convert::Infallible;
use std::fmt;
use std::pin::Pin;
use std::time::Duration;

/// A command to run in the environment of a running task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExecConfig {
    /// Program and arguments; never empty.
    pub command: Vec<String>,
    /// Whether it gets a terminal. All output then arrives as [`ExecEvent::Stdout`].
    pub tty: bool,
    /// Whether its standard input stays open; otherwise it is at end of file from the start.
    pub stdin: bool,
    /// Initial size of its terminal, if known.
    pub size: Option<TerminalSize>,
    /// For probes and hooks: if it still runs after this time, it is killed with its children, even if its session has
    /// been dropped. What a command that ends in time has started goes on. Executors without
    /// [`Capabilities::exec_timeouts`](crate::Capabilities::exec_timeouts) ignore it, and the kubelet API
    /// does not carry it to another node.
    pub timeout: Option<Duration>,
}

impl ExecConfig {
    /// A command without terminal, input or timeout.
    #[must_use]
    pub fn new(command: Vec<String>) -> Self {
        Self { command, ..Self::default() }
    }
}

/// What a session reports, in order. [`ExecEvent::Exited`] comes last.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExecEvent {
    /// Bytes of standard output.
    Stdout(Bytes),
    /// Bytes of standard error.
    Stderr(Bytes),
    /// The command has exited. If the backend cannot tell a signal from an exit code, this is 128 +
    /// n, as in a shell.
    Exited(i32),
}

/// The sink for a session's standard input. Closing it ends the input.
pub type ExecInput = Pin<Box<dyn Sink<Bytes, Error = Error> + Send>>;

/// The sink for changes of a terminal's size.
pub type ExecResize = Pin<Box<dyn Sink<TerminalSize, Error = Error> + Send>>;

/// A running session. Dropping it disconnects; the command may go on until its task ends.
pub struct ExecSession {
    /// Standard input.
    pub input: ExecInput,
    /// Changes of the terminal's size; ignored if there is no terminal.
    pub resize: ExecResize,
    /// Output and exit. If the stream ends without [`ExecEvent::Exited`], the exit code is unknown.
    pub events: BoxStream<'static, Result<ExecEvent, Error>>,
}

impl ExecSession {
    /// A session without a terminal.
    #[must_use]
    pub fn new(input: ExecInput, events: BoxStream<'static, Result<ExecEvent, Error>>) -> Self {
        let resize =
            Box::pin(drain::<TerminalSize>().sink_map_err(|never: Infallible| match never {}));
        Self { input, resize, events }
    }
}

impl fmt::Debug for ExecSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExecSession").finish_non_exhaustive()
    }
}
