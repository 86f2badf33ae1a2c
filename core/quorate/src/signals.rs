//! Signals with which a person or a supervisor ends a program.

use crate::Error;
use quorate_seams::{Task, spawn};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Receives SIGINT and SIGTERM. Once it exists, they no longer end the process by themselves.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    pub(crate) fn listen() -> Result<Self, Error> {
        let listen = |kind| Ok::<_, Error>(signal(kind)?);
        let interrupt = listen(SignalKind::interrupt())?;
        Ok(Self { interrupt, terminate: listen(SignalKind::terminate())? })
    }

    /// Waits for the next signal, and returns the exit code of a process that it ends.
    pub(crate) async fn next(&mut self) -> i32 {
        let signal = tokio::select! {
            _ = self.interrupt.recv() => SignalKind::interrupt(),
            _ = self.terminate.recv() => SignalKind::terminate(),
        };
        128 + signal.as_raw_value()
    }

    /// Ends the process at the next signal, even if an orderly stop hangs. It applies until the returned task is
    /// dropped.
    pub(crate) fn exit_on_next(mut self) -> Task<()> {
        spawn(async move { std::process::exit(self.next().await) })
    }
}
