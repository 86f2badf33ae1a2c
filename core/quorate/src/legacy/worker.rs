//! The earlier names of the ways to stop a worker.

use crate::{Error, Worker};
use std::time::Duration;

impl Worker {
    /// The earlier name of [`Worker::shutdown`].
    #[deprecated(since = "0.4.0", note = "use `shutdown`")]
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn stop(self) -> Result<(), Error> {
        self.shutdown().await
    }

    /// The earlier name of [`Worker::stop_pods_and_shutdown`].
    #[deprecated(
        since = "0.4.0",
        note = "use `stop_pods_and_shutdown`; `shutdown` leaves pods running"
    )]
    #[doc(hidden)]
    pub async fn shut_down(self, grace: Duration, critical_grace: Duration) -> Result<(), Error> {
        self.stop_pods_and_shutdown(grace, critical_grace).await
    }
}
