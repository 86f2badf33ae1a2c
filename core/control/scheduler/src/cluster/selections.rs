//! Which pods the rules of a pod select, cached until a class of pods is added or removed.
//!
//! There are far fewer classes than pods, and they seldom change. Matching all of them against a
//! selector takes longer than the rest of a pod's planning.

use crate::entry::PodEntry;
use crate::signature::Signature;
use std::collections::HashMap;
use std::sync::Arc;

/// Number of cached selections.
pub(super) const CACHE_CAPACITY: usize = 10_000;

/// The rules that select other pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum PodRule {
    /// A `DoNotSchedule` constraint, by its index.
    Spread(usize),
    /// A `ScheduleAnyway` constraint, by its index.
    SoftSpread(usize),
    /// Required affinity.
    Affinity,
    /// Required anti-affinity, in both directions.
    AntiAffinity,
    /// Preferred affinity and anti-affinity, in both directions.
    PreferredAffinity,
}

/// Pods that a rule selects.
#[derive(Clone, Debug)]
pub(crate) struct Selected {
    /// Their class.
    pub(crate) class: Signature,
    /// What each of them counts.
    pub(crate) weight: i64,
    /// The topology label of the matching term; empty if all selected pods have the same.
    pub(crate) topology: String,
}

impl Selected {
    /// The class of this pod.
    pub(crate) fn new(pod: &PodEntry, weight: i64, topology: &str) -> Self {
        Self { class: pod.class, weight, topology: topology.to_owned() }
    }
}

/// Selections by the signature of interchangeable pods.
pub(super) type Selections = HashMap<(Signature, PodRule), Arc<[Selected]>>;
