//! Parts of a cluster that only a feature provides.

use crate::{Error, NodeTiming};
use async_trait::async_trait;
use quorate_reconcile::{Cache, Reconciler};
use quorate_resources::Objects;
use std::any::Any;
use std::path::Path;
use std::sync::Arc;

/// What an addon runs in every process, until it is dropped.
pub(crate) type RunningAddon = Box<dyn Any + Send + Sync>;

/// An optional part of a cluster, such as the Ingress proxy or simulated nodes.
#[async_trait]
pub(crate) trait Addon: Send + Sync {
    /// Its reconcilers for the control plane of one member.
    fn reconcilers(&self, timing: NodeTiming) -> Vec<Arc<dyn Reconciler>>;

    /// Creates its objects, before controllers and scheduler act on them.
    async fn register(&self, _: &Cache, _: &Objects) -> Result<(), Error> {
        Ok(())
    }

    /// Starts its part in this process, once everything else runs.
    fn start(&self, _: &Arc<Cache>, _: &Objects, _data_dir: Option<&Path>) -> Option<RunningAddon> {
        None
    }
}
