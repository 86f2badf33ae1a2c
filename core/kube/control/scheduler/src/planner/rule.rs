//! Rules about topology domains: each adds the same points to all nodes of a domain, or refuses all
//! of them.

use super::local::REFUSED;
use crate::Refusal;
use crate::cluster::Domains;
use crate::framework::POINT;
use crate::plugins::scores;
use std::sync::Arc;

/// The count of a domain that is not eligible.
pub(crate) const ABSENT: i64 = i64::MIN;

/// How a rule turns the domains' counts into points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A spread constraint: no domain may have more than `most` pods more than the one with the
    /// fewest.
    Spread { most: i64, least_domains: usize },
    /// Affinity: only domains with matching pods, or any domain for the `first` pod.
    Affinity { first: bool },
    /// Prefers domains with fewer pods.
    SoftSpread { weight: i64 },
    /// Prefers domains whose pods have a higher total weight.
    PreferredAffinity { weight: i64 },
}

/// Which nodes' points have changed after a pod was placed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AffectedNodes {
    Nobody,
    /// The nodes of the domain that the pod went to.
    Domain,
    All,
}

/// A rule for the pods of one group.
#[derive(Clone, Debug)]
pub(crate) struct Rule {
    kind: Kind,
    domains: Arc<Domains>,
    /// By domain. [`ABSENT`] for those that are not eligible.
    counts: Vec<i64>,
    /// By node, whether its pods count; `None` if those of all nodes do.
    eligible: Option<Vec<bool>>,
    /// Whether some nodes lack the label.
    incomplete: bool,
    /// What another pod of the group adds to the count of its domain.
    own: i64,
    /// The number of eligible domains, and the extremes of their counts.
    present: usize,
    least: i64,
    most: i64,
    /// The number of domains with the lowest count, once it was needed.
    lowest: Option<usize>,
    /// By domain; the last entry is for nodes without the label.
    effects: Vec<i64>,
    /// The highest of the effects.
    highest: i64,
}

impl Rule {
    /// A rule over the counts of all domains.
    pub(crate) fn new(kind: Kind, domains: Arc<Domains>, mut counts: Vec<i64>, own: i64) -> Self {
        counts.truncate(domains.count);
        let (present, least, most, effects, highest) = (0, 0, 0, Vec::new(), 0);
        let incomplete = matches!(kind, Kind::PreferredAffinity { .. }) && !domains.is_complete;
        let mut rule = Self {
            kind,
            domains,
            counts,
            eligible: None,
            incomplete,
            own,
            present,
            least,
            most,
            lowest: None,
            effects,
            highest,
        };
        rule.measure();
        rule.apply();
        rule
    }

    /// The same rule, with only the pods on some nodes counted.
    pub(crate) fn only_on(mut self, eligible: Option<Vec<bool>>) -> Self {
        self.eligible = eligible;
        self
    }

    /// Whether it can refuse nodes, and not only give them points.
    pub(crate) fn is_hard(&self) -> bool {
        matches!(self.kind, Kind::Spread { .. } | Kind::Affinity { .. })
    }

    fn measure(&mut self) {
        // Nodes without the label have no pods to prefer or avoid.
        let none = self.incomplete.then_some(0);
        let present = self.counts.iter().copied().filter(|count| *count != ABSENT);
        let mut counts = present.chain(none);
        let first = counts.next();
        let start = (usize::from(first.is_some()), first.unwrap_or(0), first.unwrap_or(0));
        let found = counts.fold(start, |(present, least, most), count| {
            (present + 1, least.min(count), most.max(count))
        });
        (self.present, self.least, self.most) = found;
        self.lowest = None;
    }

    /// The number of domains with the least count.
    fn count_lowest(&self) -> usize {
        let lowest = self.counts.iter().filter(|count| **count == self.least).count();
        lowest + usize::from(self.incomplete && self.least == 0)
    }

    fn apply(&mut self) {
        // Neighbouring domains often have the same count; reusing the last result avoids a costly
        // division.
        let mut last = (0, self.effect_of(0));
        let effects = self.counts.iter().map(|count| {
            let count = present(*count);
            if count != last.0 {
                last = (count, self.effect_of(count));
            }
            last.1
        });
        self.effects = effects.chain([self.without_label()]).collect();
        self.highest = self.effects.iter().copied().max().unwrap_or(0);
    }

    /// The effect on nodes that lack the label.
    fn without_label(&self) -> i64 {
        match self.kind {
            Kind::Spread { .. } | Kind::Affinity { .. } => REFUSED,
            Kind::SoftSpread { .. } => 0,
            Kind::PreferredAffinity { .. } => self.effect_of(0),
        }
    }

    fn effect_of(&self, count: i64) -> i64 {
        let unless = |refused: bool| if refused { REFUSED } else { 0 };
        match self.kind {
            Kind::Spread { most, least_domains } => {
                let fewest = if self.present < least_domains { 0 } else { self.least };
                unless(count + self.own - fewest > most)
            }
            Kind::Affinity { first } => unless(count == 0 && !(first && self.most == 0)),
            Kind::SoftSpread { weight } => scores::spread(count, self.most, POINT * weight),
            Kind::PreferredAffinity { weight } => {
                POINT * weight * 100 * (count - self.least) / (self.most - self.least).max(1)
            }
        }
    }

    /// Adds the rule's points to those of the nodes. However many rules refuse a node, the sum stays in range.
    pub(crate) fn add_to(&self, points: &mut [i64]) {
        for (points, &domain) in points.iter_mut().zip(&self.domains.of) {
            *points = (*points + self.effects[domain]).max(REFUSED);
        }
    }

    /// Records that a pod of the group was placed on a node. Returns which nodes' points have
    /// changed.
    pub(super) fn placed(&mut self, at: usize) -> AffectedNodes {
        let domain = self.domains.of[at];
        let counts = self.eligible.as_ref().is_none_or(|eligible| eligible[at]);
        if self.own == 0 || domain == self.domains.count || !counts {
            return AffectedNodes::Nobody;
        }
        let before = present(self.counts[domain]);
        let now = before + self.own;
        if before == self.least {
            // Often every node is a domain. The other domains need no update while the lowest count
            // stays the same.
            let lowest = self.lowest.unwrap_or_else(|| self.count_lowest());
            self.lowest = Some(lowest.saturating_sub(1));
        }
        self.counts[domain] = now;
        let has_fallen = now <= self.least || self.own < 0 && before == self.most;
        if self.lowest == Some(0) || now > self.most || has_fallen {
            let extremes = (self.least, self.most);
            self.measure();
            if extremes != (self.least, self.most) {
                self.apply();
                return AffectedNodes::All;
            }
        }
        let effect = self.effect_of(now);
        self.effects[domain] = effect;
        self.highest = self.highest.max(effect);
        AffectedNodes::Domain
    }

    pub(super) fn domains(&self) -> &Arc<Domains> {
        &self.domains
    }

    /// What the rule adds to the points of the nodes of a domain.
    pub(super) fn effect(&self, domain: usize) -> i64 {
        self.effects[domain]
    }

    /// What it adds to the points of a node.
    pub(super) fn effect_on(&self, at: usize) -> i64 {
        self.effects[self.domains.of[at]]
    }

    /// The most that it adds to any node.
    pub(super) fn highest(&self) -> i64 {
        self.highest
    }

    /// Why the rule refuses a node.
    pub(crate) fn refusal(&self, at: usize) -> Option<(&'static str, Refusal)> {
        let domain = self.domains.of[at];
        if self.effects[domain] != REFUSED {
            return None;
        }
        let lacks = domain == self.domains.count;
        let (plugin, reason) = match self.kind {
            Kind::Spread { .. } if lacks => (
                "PodTopologySpread",
                "node(s) didn't match pod topology spread constraints (missing required label)",
            ),
            Kind::Spread { .. } => {
                ("PodTopologySpread", "node(s) didn't match pod topology spread constraints")
            }
            _ => ("InterPodAffinity", "node(s) didn't match pod affinity rules"),
        };
        Some((plugin, Refusal(reason.to_owned())))
    }

    /// The points of a node with the plugin's name, for explanations.
    pub(crate) fn points(&self, at: usize) -> (&'static str, i64) {
        let plugin = match self.kind {
            Kind::Spread { .. } | Kind::SoftSpread { .. } => "PodTopologySpread",
            Kind::Affinity { .. } | Kind::PreferredAffinity { .. } => "InterPodAffinity",
        };
        (plugin, self.effect_on(at))
    }
}

/// The number of pods in a domain; 0 if the domain is not eligible.
fn present(count: i64) -> i64 {
    if count == ABSENT { 0 } else { count }
}
