//! The parked groups that no cluster event has helped yet, by the plugins that refused them.
//!
//! So an event costs work only for the groups that it can help, and only once for each.

use crate::cluster::ClusterEvent;
use crate::planner::FitError;
use crate::signature::Signature;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct UnschedulableGroups(BTreeMap<BTreeSet<&'static str>, BTreeSet<Signature>>);

impl UnschedulableGroups {
    pub(super) fn add(&mut self, group: Signature, verdict: &FitError) {
        self.0.entry(verdict.plugins.clone()).or_default().insert(group);
    }

    pub(super) fn remove(&mut self, group: Signature, verdict: &FitError) {
        if let Some(alike) = self.0.get_mut(&verdict.plugins) {
            alike.remove(&group);
            if alike.is_empty() {
                self.0.remove(&verdict.plugins);
            }
        }
    }

    /// Takes the groups that an event can help.
    pub(super) fn take(&mut self, event: ClusterEvent) -> Vec<Signature> {
        let is_helped = |plugins: &BTreeSet<&'static str>, _: &mut BTreeSet<Signature>| {
            plugins.is_empty() || plugins.iter().any(|plugin| event.can_help(plugin))
        };
        self.0.extract_if(.., is_helped).flat_map(|(_, groups)| groups).collect()
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
