//! Which pods the rules of a pod select, cached until a class of pods is added or removed.
//!
//! There are far fewer classes than pods, and they seldom change. Matching all of them against a
//! selector takes longer than the rest of a pod's planning.

use crate::entry::PodEntry;
use crate::signature::Signature;
use std::collections::HashMap;
use std::sync::Arc;

/// Number of cached selections.
const CACHE_CAPACITY: usize = 10_000;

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
#[derive(Debug, Default)]
pub(super) struct Selections(HashMap<(Signature, PodRule), Arc<[Selected]>>);

impl Selections {
    /// Drops the cache, because something has changed that it depends on.
    pub(super) fn forget(&mut self) {
        self.0.clear();
    }

    pub(super) fn get(&self, group: Signature, pod_rule: PodRule) -> Option<Arc<[Selected]>> {
        self.0.get(&(group, pod_rule)).cloned()
    }

    pub(super) fn keep(&mut self, group: Signature, pod_rule: PodRule, answer: Arc<[Selected]>) {
        if self.0.len() >= CACHE_CAPACITY {
            self.forget();
        }
        self.0.insert((group, pod_rule), answer);
    }
}
