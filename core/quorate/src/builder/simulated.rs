//! Simulated nodes, which exist only as objects.

use super::ClusterBuilder;
use crate::addon::Addon;
use crate::{Error, NodeTiming};
use async_trait::async_trait;
use quorate_reconcile::{Cache, Context, Reconciler};
use quorate_resources::Objects;
use quorate_simulated::{PodBehavior, SimulatedNodes};
use std::sync::Arc;

impl ClusterBuilder {
    /// Adds simulated nodes, thousands if need be: they exist only as objects, and pods on them only report that they
    /// run. They are called `simulated-1` and so on, and have the label `quorate.dev/simulated`; other nodes that are
    /// created with this label are simulated as well. Needs the feature `simulated`.
    ///
    /// ```
    /// use quorate::{Cluster, kinds::Node};
    ///
    /// # tokio::runtime::Runtime::new().unwrap().block_on(async {
    /// let cluster = Cluster::builder().simulated_nodes(1000).start().await?;
    /// assert_eq!(cluster.snapshot().list::<Node>().count(), 1000);
    /// # cluster.shutdown().await
    /// # }).unwrap();
    /// ```
    #[must_use]
    pub fn simulated_nodes(mut self, count: u32) -> Self {
        self.simulated =
            Some(self.simulated.unwrap_or_else(|| SimulatedNodes::new(0)).count(count));
        self
    }

    /// Decides the outcome of each pod on a simulated node. By default pods of Jobs succeed at once, and all others
    /// run.
    #[must_use]
    pub fn simulated_pods(
        mut self,
        behavior: impl Fn(&quorate_kinds::Pod) -> PodBehavior + Send + Sync + 'static,
    ) -> Self {
        self.simulated =
            Some(self.simulated.unwrap_or_else(|| SimulatedNodes::new(0)).pods(behavior));
        self
    }
}

#[async_trait]
impl Addon for SimulatedNodes {
    fn reconcilers(&self, timing: NodeTiming) -> Vec<Arc<dyn Reconciler>> {
        self.clone().heartbeat(timing.heartbeat, timing.lease).reconcilers().into()
    }

    async fn register(&self, cache: &Cache, objects: &Objects) -> Result<(), Error> {
        let cx = Context::new("quorate", cache.snapshot(), objects.clone());
        cache.wait_for(Self::register(self, &cx).await?).await;
        Ok(())
    }
}
