//! Running a node until a signal ends the process.

use crate::signals::Signals;
use crate::{Error, Worker};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// SIGPWR, with which supervisors announce that the machine shuts down.
const SIGPWR: i32 = 30;
/// The time that pods then have to terminate: first ordinary pods, and after them critical ones.
const GRACE: Duration = Duration::from_secs(20);
const CRITICAL_GRACE: Duration = Duration::from_secs(10);

impl Worker {
    /// Runs until the process receives SIGINT (Ctrl-C) or SIGTERM, then stops in order like [`Worker::stop`]; pods keep
    /// running. A second signal ends the process at once.
    ///
    /// SIGPWR announces that the machine shuts down: the pods are then terminated first, like with
    /// [`Worker::shut_down`]. Ordinary pods have 20 s for that, and then critical ones 10 s.
    ///
    /// # Errors
    /// As for [`Worker::stop`].
    pub async fn run_until_signal(self) -> Result<(), Error> {
        let (mut signals, mut power) = (Signals::listen()?, signal(SignalKind::from_raw(SIGPWR))?);
        tokio::select! {
            _ = signals.next() => {
                let _exit = signals.exit_on_next();
                self.stop().await
            }
            // Not interrupted by further signals: at shutdown every process gets SIGTERM, which must not end this one
            // too early.
            _ = power.recv() => self.shut_down(GRACE, CRITICAL_GRACE).await,
        }
    }
}
