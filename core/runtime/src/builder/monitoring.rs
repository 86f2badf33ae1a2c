//! The settings by which an instance is observed, and the part of its start that they concern.

use super::{InstanceBuilder, system_runtime};
use crate::status::Monitor;
#[cfg(feature = "http")]
use crate::status::Token;
use crate::{Instance, Result};
use quorate_seams::unstable::{Spawner, is_simulated};

/// # Monitoring
impl InstanceBuilder {
    /// Lets a monitor observe the instance, also while [`start`](Self::start) still waits. Without it,
    /// [`Instance::monitor`] has one after the start.
    pub fn monitor(mut self, monitor: &Monitor) -> Self {
        self.profile.monitor = Some(monitor.clone());
        self
    }

    /// Serves [`/livez` and `/readyz`](Monitor::probes) at this `host:port`, from the beginning of the start to the end of the stop.
    /// Probes, metrics and the page may share an address.
    #[cfg(feature = "http")]
    pub fn serve_probes(mut self, address: impl Into<String>) -> Self {
        self.listeners.probes = Some(address.into());
        self
    }

    /// Likewise serves [`/metrics`](Monitor::metrics), to anybody who reaches the address.
    #[cfg(feature = "http")]
    pub fn serve_metrics(mut self, address: impl Into<String>) -> Self {
        self.listeners.metrics = Some(address.into());
        self
    }

    /// Likewise serves [the page](Monitor::page) at `/`. Beyond loopback, it needs a [`page_token`](Self::page_token).
    #[cfg(feature = "http")]
    pub fn serve_page(mut self, address: impl Into<String>) -> Self {
        self.listeners.page = Some(address.into());
        self
    }

    /// The token for [`serve_page`](Self::serve_page). It travels without TLS, so do not use the cluster's secret.
    #[cfg(feature = "http")]
    pub fn page_token(mut self, token: &str) -> Self {
        self.listeners.token = Some(Token::new(token));
        self
    }

    pub(super) async fn start_monitored(mut self) -> Result<Instance> {
        let monitor = self.profile.monitor.get_or_insert_default().clone();
        monitor.begin_start(&self.profile.info.name, self.store.seams.clock.clone());
        let start = async {
            let application = Spawner::current();
            if self.store.data_dir.is_some() && !is_simulated() {
                self.profile.system = system_runtime::get()?;
            }
            let system = self.profile.system.clone();
            #[cfg(feature = "http")]
            let listeners = system.around(self.listeners.start(&monitor)).await?;
            let instance = system.around(self.start_parts()).await?;
            instance.watch_for_stalls(application)?;
            #[cfg(feature = "http")]
            instance.keep_listeners(listeners)?;
            Ok(instance)
        };
        let started = start.await;
        monitor.end_start(started.as_ref().err());
        started
    }
}
