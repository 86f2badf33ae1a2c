//! Operations on a machine or a data directory, without a running cluster.

use super::ClusterBuilder;
use crate::Error;
use std::time::Duration;

/// Operations that need no running cluster: checks, cleaning up, and with the feature `raft` the ways back from a loss.
/// They use the settings of the builder that [`ClusterBuilder::offline`] was called on. For those of a running cluster,
/// see [`Maintenance`](crate::Maintenance).
#[derive(Debug)]
pub struct Offline(pub(super) ClusterBuilder);

impl ClusterBuilder {
    /// Ends the configuration without a start, for an operation such as a restore.
    ///
    /// ```no_run
    /// # async fn example() -> quorate::Result<()> {
    /// let stopped = quorate::Cluster::builder().data_dir("data").offline().stop_pods().await?;
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn offline(self) -> Offline {
        Offline(self)
    }
}

impl Offline {
    /// A doctor for a node with these settings, whose report includes the checks that a start makes of them. Without a
    /// data directory, it checks the current one.
    #[quorate_macros::boxed]
    pub async fn doctor(self) -> crate::doctor::Doctor {
        self.0.node.doctor(&self.0.store.data_dir.unwrap_or_else(|| ".".into())).await
    }

    /// For tools that clean up after a program: stops all pods of the data directory, in place of starting the cluster.
    /// Returns the number of pods that were running. The cluster must have been shut down, or have crashed. The
    /// directory may also be that of a node with a process of its own.
    ///
    /// All containers get their stop signal at once, without `preStop` hooks, and are killed after their pod's grace
    /// period. Objects and volumes stay, so the next start runs the pods again, unless their restart policy is `Never`.
    ///
    /// Only the data directory, the shim and the executors of the builder matter.
    ///
    /// # Errors
    /// The directory has no nodes or is in use, or some pods could not be stopped, for example because their executor
    /// is not configured. The other pods are stopped nevertheless.
    pub async fn stop_pods(self) -> Result<usize, Error> {
        self.stop_pods_within(Duration::MAX).await
    }

    /// Like [`Self::stop_pods`], but no pod gets a longer grace period than `max_grace`.
    #[doc(hidden)]
    pub async fn stop_pods_within(self, max_grace: Duration) -> Result<usize, Error> {
        let Some(dir) = self.0.store.data_dir else {
            let reason = "is required to stop pods".to_owned();
            return Err(Error::Builder { field: "data_dir", reason });
        };
        self.0.node.stop_pods(dir, self.0.store.seams, max_grace).await
    }
}
