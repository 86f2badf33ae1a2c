//! Outgoing requests of the API server: to webhooks, and to pods, Services and aggregated API servers on behalf of
//! clients.
//!
//! All connections pass the `gate`. Pods are reached through their nodes, so the pod network need not be
//! accessible from this process.

mod client;
mod cookie;
mod forward;
pub(crate) mod gate;
mod links;
mod proxy;
mod redirect;
pub(crate) mod service;
pub(crate) mod trust;

pub(crate) use client::WebhookClient;
pub(crate) use forward::{Forwarded, Upstream};
pub(crate) use gate::PodAccess;
pub use gate::PodReach;
pub(crate) use proxy::{ProxyTarget, forward};
