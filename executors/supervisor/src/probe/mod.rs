//! Probes: whether a container has started, is ready, and is alive.
//!
//! [`execute`] runs a probe's action. [`ProbeState`] counts the results and determines the next
//! wait (pure). [`ProbeSet`] runs the probes of one pod and reports changes to its worker.
//!
//! The timing is that of Kubernetes, with one addition for lower latency: while
//! `initialDelaySeconds` is 0 and nothing has succeeded yet, readiness and startup probes are
//! repeated after 10, 20, 50, 100, 200 and 500 ms within their first period. These early failures
//! do not count towards the threshold.
//!
//! Unstable: only for Quorate's own crates.

mod attempts;
mod check;
mod connector;
mod exec;
mod grpc;
mod runner;
mod state;
pub mod tls;
mod verdictless;

pub use check::{Answer, Subject, execute};
pub use connector::{Connector, Direct};
pub use runner::{Health, ProbeReport, ProbeSet};
pub use state::{ProbeState, Verdict};

use std::time::Duration;

/// What a probe determines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProbeKind {
    /// Whether the container has started. The other probes wait for this.
    Startup,
    /// Whether the container can serve requests.
    Readiness,
    /// Whether the container is alive; if not, it is restarted.
    Liveness,
}

/// What a probe does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeAction {
    /// An HTTP GET request, which succeeds with a status from 200 to 399. Redirects are followed
    /// within the same host.
    HttpGet {
        /// Host to connect to; the pod's address if not given.
        host: Option<String>,
        /// Port.
        port: u16,
        /// Path with query.
        path: String,
        /// Additional headers. `Host` replaces the default one.
        headers: Vec<(String, String)>,
        /// Whether to use TLS. The certificate is not verified.
        tls: bool,
    },
    /// A TCP connection, which succeeds if the port accepts it.
    TcpSocket {
        /// Host to connect to; the pod's address if not given.
        host: Option<String>,
        /// Port.
        port: u16,
    },
    /// A gRPC health check, which succeeds with the status `SERVING`.
    Grpc {
        /// Port at the pod's address.
        port: u16,
        /// Name of the service; empty for the whole server.
        service: String,
        /// Whether to use TLS. The certificate is not verified.
        tls: bool,
    },
    /// A command in the container, which succeeds with exit code 0. A command that exceeds the
    /// timeout counts as failed but is not killed. No other command is run before it has ended.
    Exec {
        /// Program and arguments.
        command: Vec<String>,
    },
}

/// One probe of one container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// What it does.
    pub action: ProbeAction,
    /// Wait before the first attempt.
    pub initial_delay: Duration,
    /// Time between two attempts.
    pub period: Duration,
    /// Timeout of an attempt.
    pub timeout: Duration,
    /// Consecutive successes after which the probe counts as successful.
    pub success_threshold: u32,
    /// Consecutive failures after which the probe counts as failed.
    pub failure_threshold: u32,
}

/// The probes of one container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerProbes {
    /// While it has not succeeded, the other probes wait. If it fails, the container is restarted.
    pub startup: Option<Probe>,
    /// Determines readiness. Without it a started container is ready.
    pub readiness: Option<Probe>,
    /// If it fails, the container is restarted.
    pub liveness: Option<Probe>,
}

impl ContainerProbes {
    /// Whether the container has no probe.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.startup.is_none() && self.readiness.is_none() && self.liveness.is_none()
    }
}
