//! A control plane that lives as long as its test.

use crate::{Builder, Error, time};
use quorate_reconcile::Cache;
use quorate_resources::Objects;
use quorate_server::Api;
use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// A whole control plane in memory. Dropping it stops everything that belongs to it.
///
/// It uses the clock of the tokio runtime on which it was started. That shows real time, except
/// while [`ControlPlane::advance`] runs, or after the test itself has paused it.
///
/// ```
/// use quorate_testing::ControlPlane;
///
/// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
/// let plane = ControlPlane::builder().nodes(3).start().await?;
/// // Timers that are due within the hour fire, and the test does not wait for them.
/// plane.advance(std::time::Duration::from_secs(3600)).await?;
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[must_use = "dropping it stops the control plane"]
pub struct ControlPlane {
    pub(crate) api: Api,
    pub(crate) objects: Objects,
    pub(crate) cache: Arc<Cache>,
    /// The controllers and the scheduler, or a whole cluster. They stop when this is dropped.
    #[cfg_attr(not(feature = "cluster"), expect(dead_code, reason = "it is only dropped"))]
    pub(crate) running: Box<dyn Any + Send + Sync>,
}

impl ControlPlane {
    /// Sets up a control plane.
    #[must_use]
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// Starts a control plane with the built-in controllers, the scheduler and one node.
    ///
    /// # Errors
    /// As for [`Builder::start`].
    pub async fn start() -> Result<Self, Error> {
        Self::builder().start().await
    }

    /// A client of kube-rs with all permissions. It needs no network.
    #[must_use]
    pub fn client(&self) -> kube::Client {
        self.api.client()
    }

    /// The API, for direct requests, or to be served to `kubectl` with [`crate::Server::start`].
    #[must_use]
    pub fn api(&self) -> &Api {
        &self.api
    }

    /// The objects, for reads and writes without API requests.
    #[must_use]
    pub fn objects(&self) -> &Objects {
        &self.objects
    }

    /// The cache of all objects.
    #[must_use]
    pub fn cache(&self) -> &Arc<Cache> {
        &self.cache
    }

    /// Advances the clock at once, for the control plane and for everything else on this runtime:
    /// timers fire in order, and everything that one of them causes is done before the next one
    /// fires. Then it waits as [`ControlPlane::settle`] does.
    ///
    /// Code that is waiting for the network or for another thread meanwhile runs into its timeouts.
    ///
    /// # Errors
    /// [`Error::ManyThreads`].
    pub async fn advance(&self, duration: Duration) -> Result<(), Error> {
        time::pass(&self.objects.seams().clock, duration).await
    }

    /// Waits until no task on this runtime has anything left to do: every controller, including the
    /// one under test, has seen all changes and has acted on them. The clock advances by one
    /// second, so that writes that met a conflict are repeated.
    ///
    /// # Errors
    /// [`Error::ManyThreads`].
    pub async fn settle(&self) -> Result<(), Error> {
        self.advance(Duration::ZERO).await
    }
}

impl fmt::Debug for ControlPlane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ControlPlane").field("cache", &self.cache).finish_non_exhaustive()
    }
}
