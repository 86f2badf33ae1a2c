//! A topology spread constraint.

use super::with_own_values;
use quorate_kinds::{PodSpec, TopologySpreadConstraint};
use quorate_types::Selector;
use std::collections::BTreeMap;

/// Limits how much the number of matching pods may differ between topology domains.
#[derive(Clone, Debug)]
pub(crate) struct SpreadRule {
    /// The topology label of nodes.
    pub(crate) topology: String,
    /// The largest allowed difference: `maxSkew`.
    pub(crate) most: i64,
    /// With fewer domains than this, the smallest number of pods counts as zero: `minDomains`.
    pub(crate) least_domains: usize,
    /// Selects the pods that are counted, in the pod's own namespace.
    pub(crate) pods: Option<Selector>,
}

impl SpreadRule {
    /// The rules with `DoNotSchedule`. Those with `ScheduleAnyway` only affect scores.
    pub(super) fn of(spec: &PodSpec, labels: &BTreeMap<String, String>) -> Vec<Self> {
        let rules = spec.topology_spread_constraints.iter().flatten();
        rules.filter(|rule| Self::is_hard(rule)).map(|rule| Self::read(rule, labels)).collect()
    }

    pub(crate) fn is_hard(rule: &TopologySpreadConstraint) -> bool {
        rule.when_unsatisfiable != "ScheduleAnyway"
    }

    /// Reads a rule of a pod with these labels.
    pub(crate) fn read(rule: &TopologySpreadConstraint, labels: &BTreeMap<String, String>) -> Self {
        let keys = rule.match_label_keys.as_ref();
        let selector = super::labels(rule.label_selector.as_ref());
        Self {
            topology: rule.topology_key.clone(),
            most: i64::from(rule.max_skew),
            least_domains: rule.min_domains.and_then(|n| usize::try_from(n).ok()).unwrap_or(1),
            pods: with_own_values(selector, "In", keys, labels),
        }
    }
}
