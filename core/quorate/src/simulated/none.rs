//! Without the feature `simulated` every node has an agent.

use quorate_reconcile::{Context, Error, Reconciler};
use quorate_types::Revision;
use std::sync::Arc;
use std::time::Duration;

/// Never created.
#[derive(Clone, Debug)]
pub(crate) enum SimulatedNodes {}

impl SimulatedNodes {
    pub(crate) fn heartbeat(self, _: Duration, _: Duration) -> Self {
        self
    }

    pub(crate) async fn register(&self, _: &Context) -> Result<Revision, Error> {
        match *self {}
    }

    pub(crate) fn reconcilers(&self) -> Vec<Arc<dyn Reconciler>> {
        match *self {}
    }
}
