//! Calculates how many pods may be evicted. Pure.

use crate::workload::share::{Round, resolve};
use quorate_kinds::PodDisruptionBudgetSpec;

/// The numbers of a budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    /// Expected number of pods.
    pub(super) expected: i32,
    /// Number of pods that have to be healthy.
    pub(super) desired: i32,
    /// Number of healthy pods.
    pub(super) healthy: i32,
}

impl Counts {
    /// Number of pods that may be evicted.
    pub(super) fn allowed(self) -> i32 {
        if self.expected <= 0 { 0 } else { (self.healthy - self.desired).max(0) }
    }
}

/// Whether the expected number of pods has to be known, because the budget is a percentage or a maximum.
pub(super) fn needs_scale(spec: &PodDisruptionBudgetSpec) -> bool {
    use quorate_kinds::IntOrString::String;
    spec.max_unavailable.is_some() || matches!(spec.min_available, Some(String(_)))
}

/// Calculates the numbers. Percentages are rounded up, as in Kubernetes.
pub(super) fn counts(
    spec: &PodDisruptionBudgetSpec,
    pods: i32,
    scale: i32,
    healthy: i32,
) -> Counts {
    let expected = if needs_scale(spec) { scale } else { pods };
    let desired = match (&spec.max_unavailable, &spec.min_available) {
        (Some(most), _) => (expected - resolve(most, expected, Round::Up)).max(0),
        (None, Some(least)) => resolve(least, expected, Round::Up),
        (None, None) => return Counts { healthy, ..Counts::default() },
    };
    Counts { expected, desired, healthy }
}
