//! Running a node until a signal ends the process.

use crate::node::detected_address::DetectedAddress;
use crate::{Error, Worker};
use quorate_agent::StopMode;
use quorate_agent::init::Signals;
use std::net::IpAddr;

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

    /// Like [`Worker::run_until_signal`], but also stops in order when the node's interface has got another IPv4
    /// address in place of the one that the node has detected. It then returns the new address, which the next start
    /// from the same directory takes. Pods keep running.
    ///
    /// # Errors
    /// As for [`Worker::shutdown`].
    #[quorate_macros::boxed]
    pub async fn run_until_signal_or_new_address(self) -> Result<Option<IpAddr>, Error> {
        let mut signals = Signals::listen()?;
        let (mode, new) = tokio::select! {
            biased;
            mode = signals.next() => (mode, None),
            new = DetectedAddress::replaced(self.detected.clone()) => (StopMode::LeaveTasks, Some(new)),
        };
        let _exit = signals.exit_on_next(mode);
        match self.end(mode).await {
            Err(error) if new.is_none() => return Err(error),
            Err(error) => tracing::warn!(%error, "node did not stop cleanly"),
            Ok(()) => {}
        }
        Ok(new)
    }
}
