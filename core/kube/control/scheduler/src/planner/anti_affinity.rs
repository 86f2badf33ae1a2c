//! Anti-affinity: which topology domains have pods that exclude others.
//!
//! Often every node is a domain of its own and few of them have such pods, so only those are
//! listed.

use super::local::REFUSED;
use super::rule::AffectedNodes;
use crate::Refusal;
use crate::cluster::Domains;
use std::sync::Arc;

/// Anti-affinity within the domains of one label, for the pods of one group.
#[derive(Debug)]
pub(crate) struct AntiAffinity {
    domains: Arc<Domains>,
    /// The domains that refuse a pod, sorted.
    taken: Vec<usize>,
    /// Whether the pods of the group exclude each other.
    own: bool,
}

impl AntiAffinity {
    /// `taken` are the domains with such pods, in any order. Nodes without the label belong to no
    /// domain.
    pub(crate) fn new(domains: Arc<Domains>, mut taken: Vec<usize>, own: bool) -> Self {
        taken.sort_unstable();
        taken.dedup();
        taken.pop_if(|last| *last == domains.count);
        Self { domains, taken, own }
    }

    pub(super) fn domains(&self) -> &Arc<Domains> {
        &self.domains
    }

    /// What the rule adds to the points of the nodes of a domain.
    pub(super) fn effect(&self, domain: usize) -> i64 {
        if self.taken.binary_search(&domain).is_ok() { REFUSED } else { 0 }
    }

    /// What it adds to the points of a node.
    pub(super) fn effect_on(&self, at: usize) -> i64 {
        self.effect(self.domains.of[at])
    }

    /// Marks the refused nodes in the points of all nodes.
    pub(super) fn add_to(&self, points: &mut [i64]) {
        let mut effects = vec![0; self.domains.count + 1];
        self.taken.iter().for_each(|domain| effects[*domain] = REFUSED);
        for (points, &domain) in points.iter_mut().zip(&self.domains.of) {
            *points = (*points + effects[domain]).max(REFUSED);
        }
    }

    /// Records that a pod of the group was placed on a node. Returns which nodes are refused since.
    pub(super) fn placed(&mut self, at: usize) -> AffectedNodes {
        let domain = self.domains.of[at];
        if !self.own || domain == self.domains.count {
            return AffectedNodes::Nobody;
        }
        match self.taken.binary_search(&domain) {
            Ok(_) => AffectedNodes::Nobody,
            Err(place) => {
                self.taken.insert(place, domain);
                AffectedNodes::Domain
            }
        }
    }

    /// Why the rule refuses a node.
    pub(super) fn refusal(&self, at: usize) -> Option<(&'static str, Refusal)> {
        let reason = "node(s) didn't match pod anti-affinity rules";
        (self.effect_on(at) == REFUSED).then(|| ("InterPodAffinity", Refusal(reason.to_owned())))
    }
}
