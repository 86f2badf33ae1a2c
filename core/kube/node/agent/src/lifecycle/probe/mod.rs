//! Probes: whether a container has started, is ready, and is alive.
//!
//! [`check`] runs one attempt of a probe. [`ProbeState`] counts the results and determines the next
//! wait (pure). [`ProbeSet`] runs the probes of one pod and reports changes to its worker.
//!
//! The timing is that of Kubernetes, with one addition for lower latency: while
//! `initialDelaySeconds` is 0 and nothing has succeeded yet, readiness and startup probes are
//! repeated after 10, 20, 50, 100, 200 and 500 ms within their first period. These early failures
//! do not count towards the threshold.

mod read;

#[doc(inline)]
pub use quorate_supervisor::probe::{
    ContainerProbes, Health, Probe, ProbeAction, ProbeKind, ProbeReport, ProbeSet, ProbeState,
    Subject, Verdict, check,
};
pub(crate) use quorate_supervisor::probe::{execute, tls};
pub(crate) use read::read_handler;
pub use read::read_probes;
