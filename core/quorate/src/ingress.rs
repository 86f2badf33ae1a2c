//! The Ingress proxy, which runs beside the service proxy.

use crate::ClusterBuilder;
use quorate_ingress::{DefaultClass, IngressOptions, NodeReporter};
use quorate_reconcile::{Cache, Reconciler};
use quorate_resources::Objects;
use std::sync::Arc;

pub(crate) use quorate_ingress::IngressProxy;

/// Settings of the Ingress proxy, if it runs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ingress(Option<IngressOptions>);

impl Ingress {
    pub(crate) fn none() -> Self {
        Self(None)
    }

    pub(crate) fn start(&self, cache: &Arc<Cache>, objects: &Objects) -> Option<IngressProxy> {
        let options = self.0.clone()?;
        Some(IngressProxy::start(Arc::clone(cache), objects.clone(), options))
    }

    pub(crate) fn reconcilers(&self) -> Vec<Arc<dyn Reconciler>> {
        match self.0 {
            Some(_) => vec![Arc::new(DefaultClass), Arc::new(NodeReporter)],
            None => Vec::new(),
        }
    }
}

impl ClusterBuilder {
    /// Serves Ingresses as soon as there is one, by default on the ports 80 and 443 of all nodes. `None`, the default,
    /// leaves Ingresses to another controller. Needs the feature `server`.
    #[must_use]
    pub fn ingress(mut self, options: Option<IngressOptions>) -> Self {
        self.ingress = Ingress(options);
        self
    }
}
