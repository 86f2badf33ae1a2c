//! Running until a signal ends the process.

use crate::{Cluster, Error};
use futures::FutureExt;
use quorate_agent::StopMode;
use quorate_agent::init::Signals;
use quorate_seams::timeout;
use std::pin::pin;
use std::time::Duration;

/// The graceful shutdown of the application's own work.
#[derive(Debug, Default)]
pub(super) struct Drain {
    grace: Duration,
    has_begun: bool,
}

impl Cluster {
    /// Runs until the process receives SIGINT (Ctrl-C) or SIGTERM, then stops in order like [`Cluster::shutdown`]; pods
    /// keep running. A second signal ends the process at once, which the next start handles like a crash.
    ///
    /// Pods are stopped first if they could not keep running: when systemd shuts the machine down, at SIGPWR, and if
    /// this is the main process of a container. A service with `Type=notify` is ready once this is called.
    ///
    /// ```no_run
    /// # async fn example() -> quorate::Result<()> {
    /// quorate::Cluster::builder().data_dir("data").start().await?.run_until_signal().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As for [`Cluster::failed`], or something could not stop in order.
    #[quorate_macros::boxed]
    pub async fn run_until_signal(self) -> Result<(), Error> {
        let stopping = self.shutdown_signal(Duration::ZERO);
        self.run_until(stopping.map(Ok::<(), Error>)).await
    }

    /// Like [`Cluster::run_until_signal`], but also stops in order when the interface of a
    /// [joinable](crate::ClusterBuilder::joinable) server has got another IPv4 address in place of the one that the
    /// server has detected. It then returns the new address, which the next start from the same directory takes.
    /// Pods keep running.
    ///
    /// # Errors
    /// As for [`Cluster::run_until_signal`].
    #[cfg(feature = "server")]
    #[quorate_macros::boxed]
    pub async fn run_until_signal_or_new_address(self) -> Result<Option<std::net::IpAddr>, Error> {
        use crate::node::detected_address::DetectedAddress;
        let replaced = DetectedAddress::replaced(self.parts.nodes.options.detected.clone());
        let mut new = None;
        let work = async {
            new = Some(replaced.await);
            Ok::<(), Error>(())
        };
        let stopped = self.run_until(work).await;
        match stopped {
            Err(error) if new.is_none() => return Err(error),
            Err(error) => tracing::warn!(%error, "cluster did not shut down cleanly"),
            Ok(()) => {}
        }
        Ok(new)
    }

    /// Like [`Cluster::run_until_signal`], beside the application's own work, such as its HTTP server. When either of
    /// the two ends, so does the other. With [`Cluster::shutdown_signal`], the work first gets time to finish.
    ///
    /// # Errors
    /// The error of `work`, or as for [`Cluster::run_until_signal`].
    pub async fn run_until<E: Into<Error>>(
        self,
        work: impl IntoFuture<Output = Result<(), E>>,
    ) -> Result<(), Error> {
        let mut signals = Signals::listen()?;
        let (mode, failure, _exit) = {
            let mut work =
                pin!(work.into_future().map(|ended| ended.err().map(Into::<Error>::into)));
            let (mode, mut failure, is_running) = tokio::select! {
                biased;
                mode = signals.next() => (mode, None, true),
                failure = self.failed() => (StopMode::LeaveTasks, Some(failure), true),
                failure = &mut work => (StopMode::LeaveTasks, failure, false),
            };
            let exit = signals.exit_on_next(mode);
            self.drain.send_modify(|drain| drain.has_begun = true);
            let grace = self.drain.borrow().grace;
            if is_running && !grace.is_zero() {
                match timeout(&*self.parts.seams.clock, grace, work).await {
                    Some(ended) => failure = failure.or(ended),
                    None => tracing::warn!(?grace, "the application has not drained in time"),
                }
            }
            (mode, failure, exit)
        };
        let stopped = self.stop(mode).await;
        failure.map_or(stopped, Err)
    }

    /// Completes when [`Cluster::run_until`] is about to stop the cluster, or the cluster is gone. `run_until` then waits
    /// up to `grace` for its work to end, and the cluster serves meanwhile. Of several calls, the longest grace counts.
    ///
    /// ```no_run
    /// # async fn serve_until(stop: impl Future) -> std::io::Result<()> { Ok(()) }
    /// # async fn example(cluster: quorate::Cluster) -> quorate::Result<()> {
    /// let stop = cluster.shutdown_signal(std::time::Duration::from_secs(10));
    /// cluster.run_until(serve_until(stop)).await // with axum: `.with_graceful_shutdown(stop)`
    /// # }
    /// ```
    pub fn shutdown_signal(&self, grace: Duration) -> impl Future<Output = ()> + Send + use<> {
        self.drain.send_modify(|drain| drain.grace = drain.grace.max(grace));
        let mut drain = self.drain.subscribe();
        async move { drop(drain.wait_for(|drain| drain.has_begun).await) }
    }

    /// Waits until the cluster can no longer work, and returns the reason: more than half of the members in this
    /// process have failed in a way that only a restart repairs, the only one was removed from its cluster, or the data
    /// directory was moved or removed. Call [`Cluster::shutdown`] afterwards.
    #[quorate_macros::boxed]
    pub async fn failed(&self) -> Error {
        self.hosted.failed().await.into()
    }
}
