//! Running a node until a signal ends the process.

use crate::{Error, Worker};
use quorate_agent::init::Signals;

impl Worker {
    /// Runs until the process receives SIGINT (Ctrl-C) or SIGTERM, then stops in order like [`Worker::shutdown`]; pods keep
    /// running. A second signal ends the process at once. A service with `Type=notify` is ready once this is called.
    ///
    /// Pods are stopped first if they could not keep running: when systemd shuts the machine down, if this is the main
    /// process of a container, and at SIGPWR, like with [`Worker::stop_pods_and_shutdown`]. Ordinary pods have 20 s for that, and
    /// then critical ones 10 s.
    ///
    /// # Errors
    /// As for [`Worker::shutdown`].
    #[quorate_macros::boxed]
    pub async fn run_until_signal(self) -> Result<(), Error> {
        let mut signals = Signals::listen()?;
        let mode = signals.next().await;
        let _exit = signals.exit_on_next(mode);
        self.end(mode).await
    }
}
