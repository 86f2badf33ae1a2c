//! How this process presents itself to placements.

use super::ClusterBuilder;
use quorate_runtime::InstanceInfo;
use std::time::Duration;

impl ClusterBuilder {
    /// The zone, labels and capacity of [`Handle::instance`](crate::Handle::instance). An empty name or address stands
    /// for that of the server.
    ///
    /// ```
    /// let info = quorate::runtime::InstanceInfo::default().with_zone("a").with_capacity(100);
    /// let builder = quorate::Cluster::builder().instance_info(info);
    /// ```
    #[must_use]
    pub fn instance_info(mut self, info: InstanceInfo) -> Self {
        self.profile.info = info;
        self
    }

    /// How long the items that are placed on this process wait for new owners after it has gone silent; 10 seconds by
    /// default.
    #[must_use]
    pub fn instance_lease(mut self, lease: Duration) -> Self {
        self.profile.lease = lease;
        self
    }
}
