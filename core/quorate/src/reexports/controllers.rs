//! What the built-in controllers take from the application: the [`Metrics`] by which Deployments are scaled.

#[doc(inline)]
pub use quorate_controllers::{Metrics, MetricsError, PodSample};
