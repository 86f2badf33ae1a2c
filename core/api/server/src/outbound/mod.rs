//! Outgoing requests of the API server: to webhooks, and to pods, Services and aggregated API servers on behalf of
//! clients.
//!
//! Pods are reached through their nodes, so the pod network need not be accessible from this process.

mod client;
mod forward;
mod links;
mod proxy;
pub(crate) mod service;
pub(crate) mod trust;

pub(crate) use client::WebhookClient;
pub(crate) use forward::{Forwarded, Upstream};
pub(crate) use proxy::{ProxyTarget, forward};

use crate::PodStreams;
use std::fmt;
use std::sync::{Arc, OnceLock};

/// Access to the pods of a cluster, for webhooks that run in them. It can be set after the value was cloned.
/// Until then, pods are reached at their IP addresses.
#[derive(Clone, Default)]
pub struct PodReach(Arc<OnceLock<Arc<dyn PodStreams>>>);

impl PodReach {
    /// Sets the access; only the first call has an effect.
    pub fn set(&self, pods: Arc<dyn PodStreams>) {
        if self.0.set(pods).is_err() {
            tracing::debug!("access to pods is already set, ignoring another one");
        }
    }

    fn get(&self) -> Option<&Arc<dyn PodStreams>> {
        self.0.get()
    }
}

impl fmt::Debug for PodReach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PodReach").field(&self.0.get().is_some()).finish()
    }
}
