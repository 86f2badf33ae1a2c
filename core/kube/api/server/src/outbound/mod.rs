//! Outgoing connections of the API server: to webhooks, and to pods, Services and aggregated API servers on behalf of
//! clients.
//!
//! All connections pass the `gate`. Pods are reached through their nodes, so the pod network need not be
//! accessible from this process.

mod client;
pub(crate) mod gate;
pub(crate) mod pod_streams;
mod pool;
pub(crate) mod service;
pub(crate) mod trust;

pub(crate) use client::WebhookClient;
pub(crate) use gate::PodAccess;
pub use gate::PodReach;
pub use pod_streams::{
    Duplex, PodCommand, PodConnection, PodInput, PodOutput, PodResize, PodSession, PodStreamError,
    PodStreams, TerminalSize,
};
