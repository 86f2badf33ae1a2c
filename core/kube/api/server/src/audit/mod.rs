//! The audit log: who requested what, and with what result.
//!
//! It covers every request, authenticated or not. Policy and events are those of Kubernetes (`audit.k8s.io/v1`); each
//! event is a line of JSON.
//!
//! ```text
//! AuditPolicy   which requests are logged, and how much of them        `policy`
//! Trail         one request from its receipt to the end of its answer  `trail`
//! AuditLog      a file that is followed by another when it is full     `log`
//! ```
//!
//! Invariants: an event is written before the response is sent, and also if the client leaves before; credentials,
//! tokens and the contents of Secrets are never written, whatever the policy says; if the log cannot be written,
//! requests continue and the server logs an error.

mod log;
mod policy;
mod trail;

pub use log::AuditLog;
pub use policy::{AuditPolicy, AuditPolicyError};

pub(crate) use trail::Trail;

use hyper::http::request::Parts;
use quorate_seams::Seams;
use std::net::IpAddr;
use std::sync::Arc;

/// Logs the requests that a policy selects.
#[derive(Debug)]
pub struct Audit {
    policy: AuditPolicy,
    log: Arc<AuditLog>,
    seams: Seams,
}

impl Audit {
    /// Logs the events that the policy selects.
    #[must_use]
    pub fn new(policy: AuditPolicy, log: impl Into<Arc<AuditLog>>, seams: Seams) -> Self {
        Self { policy, log: log.into(), seams }
    }

    /// Starts the audit trail of a new request.
    pub(crate) fn receive(self: &Arc<Self>, head: &Parts, from: Option<IpAddr>) -> Trail {
        Trail::new(Arc::clone(self), head, from)
    }
}
