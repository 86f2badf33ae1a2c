//! Whether pods outlive their cluster.

use super::ClusterBuilder;

impl ClusterBuilder {
    /// Whether [`Cluster::shutdown`](crate::Cluster::shutdown) and the `run_until` methods also stop the pods of this
    /// process's nodes, in the way of [`Offline::stop_pods`](crate::Offline::stop_pods). By default pods keep running, so that the program can be
    /// upgraded without downtime. They always do if the cluster is dropped or the program is killed.
    #[must_use]
    pub fn stop_pods_on_shutdown(mut self, stop: bool) -> Self {
        self.stops_pods = stop;
        self
    }
}
