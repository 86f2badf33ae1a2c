//! What other pods and claims add to the nodes' points for the pods of a group.
//!
//! Points for whole zones are kept apart: pods are spread over zones, so each placed pod changes
//! the points of all nodes in a zone by the same amount, but not their order.

use super::anti_affinity::AntiAffinity;
use super::local::{REFUSED, Refused};
use super::rule::Rule;
use super::siblings::SiblingPoints;
use crate::cluster::Sections;
use std::sync::Arc;

/// The rules of a group in the current state.
#[derive(Debug)]
pub(super) struct InterPodPoints<'g> {
    pub(super) rules: &'g [Rule],
    pub(super) anti_affinity: &'g [AntiAffinity],
    pub(super) siblings: Option<SiblingPoints<'g>>,
    /// By node: whether the claims can be satisfied there; empty if they are satisfied everywhere.
    pub(super) claims: &'g [Result<(), Refused>],
    pub(super) sections: &'g Arc<Sections>,
}

impl InterPodPoints<'_> {
    /// The rules about zones, or all others.
    fn rules(&self, of_zones: bool) -> impl Iterator<Item = &Rule> {
        let zones = &self.sections.zones;
        self.rules.iter().filter(move |rule| Arc::ptr_eq(rule.domains(), zones) == of_zones)
    }

    fn anti_affinity(&self, of_zones: bool) -> impl Iterator<Item = &AntiAffinity> {
        let zones = &self.sections.zones;
        self.anti_affinity.iter().filter(move |rule| Arc::ptr_eq(rule.domains(), zones) == of_zones)
    }

    /// What is added in each zone; the last entry is for nodes without a zone.
    pub(super) fn by_zone(&self) -> Vec<i64> {
        let of_zone = |zone: usize| {
            let rules = self.rules(true).map(|rule| rule.effect(zone));
            added(0, rules.chain(self.anti_affinity(true).map(|rule| rule.effect(zone))))
        };
        (0..=self.sections.zones.count).map(of_zone).collect()
    }

    /// The most that is added to any node besides the points of its zone. Anti-affinity only
    /// refuses nodes, and so does not count.
    pub(super) fn highest(&self) -> i64 {
        let rules = self.rules(false).map(Rule::highest);
        added(0, rules.chain(self.siblings.iter().map(SiblingPoints::highest)))
    }

    /// All points of a node except those of its zone; `own` are those that the node has by itself.
    pub(super) fn within_zone(&self, at: usize, own: i64) -> i64 {
        if self.claims.get(at).is_some_and(Result::is_err) {
            return REFUSED;
        }
        let rules = self.rules(false).map(|rule| rule.effect_on(at));
        let rules = rules.chain(self.anti_affinity(false).map(|rule| rule.effect_on(at)));
        added(own, rules.chain(self.siblings.iter().map(|siblings| siblings.on(at))))
    }

    /// The same for all nodes.
    pub(super) fn within_zones(&self, own: &[i64]) -> Vec<i64> {
        let mut points = own.to_vec();
        self.rules(false).for_each(|rule| rule.add_to(&mut points));
        self.anti_affinity(false).for_each(|rule| rule.add_to(&mut points));
        if let Some(siblings) = &self.siblings {
            siblings.add_to(&mut points);
        }
        for (points, claims) in points.iter_mut().zip(self.claims) {
            if claims.is_err() {
                *points = REFUSED;
            }
        }
        points
    }

    /// The total points of all nodes.
    pub(super) fn totals(&self, own: &[i64]) -> Vec<i64> {
        let mut totals = self.within_zones(own);
        self.rules(true).for_each(|rule| rule.add_to(&mut totals));
        self.anti_affinity(true).for_each(|rule| rule.add_to(&mut totals));
        totals
    }
}

/// Adds effects to points. The sum stays in range, however many rules refuse a node.
fn added(points: i64, effects: impl Iterator<Item = i64>) -> i64 {
    effects.fold(points, |sum, effect| (sum + effect).max(REFUSED))
}
