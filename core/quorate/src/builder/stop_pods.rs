//! Stopping the pods that a cluster or a node has left running.

use super::ClusterBuilder;
use crate::Error;

impl ClusterBuilder {
    /// Whether [`Cluster::shutdown`](crate::Cluster::shutdown) and the `run_until` methods also stop the pods of this
    /// process's nodes, in the way of [`Self::stop_pods`]. By default pods keep running, so that the program can be
    /// upgraded without downtime. They always do if the cluster is dropped or the program is killed.
    #[must_use]
    pub fn stop_pods_on_shutdown(mut self, stop: bool) -> Self {
        self.stops_pods = stop;
        self
    }

    /// For tools that clean up after a program: stops all pods of the data directory, in place of starting the cluster.
    /// Returns the number of pods that were running. The cluster must have been shut down, or have crashed. The
    /// directory may also be that of a node with a process of its own.
    ///
    /// All containers get their stop signal at once, without `preStop` hooks, and are killed after their pod's grace
    /// period. Objects and volumes stay, so the next start runs the pods again, unless their restart policy is `Never`.
    ///
    /// Only the data directory, the shim and the executors of this builder matter.
    ///
    /// # Errors
    /// The directory has no nodes or is in use, or some pods could not be stopped, for example because their executor
    /// is not configured. The other pods are stopped nevertheless.
    pub async fn stop_pods(self) -> Result<usize, Error> {
        let Some(dir) = self.store.data_dir else {
            let reason = "is required to stop pods".to_owned();
            return Err(Error::Builder { field: "data_dir", reason });
        };
        self.node.stop_pods(dir, self.store.seams).await
    }
}
