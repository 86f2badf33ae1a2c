//! Without the feature `server`, Ingresses are left to other controllers.

use quorate_reconcile::{Cache, Reconciler};
use quorate_resources::Objects;
use std::sync::Arc;

/// There are no settings.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ingress;

/// Never created.
pub(crate) enum IngressProxy {}

impl Ingress {
    pub(crate) fn none() -> Self {
        Self
    }

    #[allow(clippy::unused_self, reason = "with the feature it has options")]
    pub(crate) fn start(&self, _: &Arc<Cache>, _: &Objects) -> Option<IngressProxy> {
        None
    }

    #[allow(clippy::unused_self, reason = "with the feature it has options")]
    pub(crate) fn reconcilers(&self) -> Vec<Arc<dyn Reconciler>> {
        Vec::new()
    }
}
