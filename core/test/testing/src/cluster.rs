//! A control plane from the builder of an application's cluster.

use crate::ControlPlane;
use crate::builder::{HEARTBEAT, LEASE};
use quorate::{Cluster, ClusterBuilder, NodeTiming};
use quorate_seams::{RuntimeClock, Seams};
use quorate_server::Api;

impl ControlPlane {
    /// Starts the cluster that a builder describes, with its kinds, reconcilers, state machines and scheduler plugins, on
    /// the clock that [`ControlPlane::advance`] moves. `Handle::of` works in its reconcilers. Needs the feature `cluster`.
    ///
    /// It has no service proxy, and its nodes renew their leases rarely. Leave out `data_dir` and `agents`, whose disks and
    /// processes do not follow that clock; `simulated_nodes` adds nodes.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let builder = quorate::Cluster::builder().simulated_nodes(3);
    /// let plane = quorate_testing::ControlPlane::from_cluster(builder).await?;
    /// plane.advance(std::time::Duration::from_secs(3600)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As for [`ClusterBuilder::start`].
    pub async fn from_cluster(builder: ClusterBuilder) -> quorate::Result<Self> {
        let seams = Seams { clock: RuntimeClock::shared(), ..Seams::system() };
        let timing = NodeTiming { heartbeat: HEARTBEAT, lease: LEASE, ..NodeTiming::default() };
        let cluster = builder
            .seams(seams)
            .disable(quorate::Component::ServiceProxy)
            .nodes(|nodes| nodes.timing(timing))
            .start()
            .await?;
        let (objects, cache) = (cluster.objects().clone(), cluster.cache().clone());
        Ok(Self { api: Api::new(objects.clone()), objects, cache, running: Box::new(cluster) })
    }

    /// The cluster, if this control plane comes from [`ControlPlane::from_cluster`].
    #[must_use]
    pub fn cluster(&self) -> Option<&Cluster> {
        self.running.downcast_ref()
    }
}
