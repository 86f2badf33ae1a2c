//! Groups of interchangeable pods, and the nodes' points for them.

use super::anti_affinity::AntiAffinity;
use super::inter_pod::InterPodPoints;
use super::local::{self, Refused, is_feasible};
use super::node_scores::NodeScores;
use super::ranking::{OwnPoints, Ranking};
use super::rule::{AffectedNodes, Rule};
use super::score_bounds::VisitLimitExceeded;
use super::siblings::Siblings;
use super::{FitError, FitErrorKind, pod_affinity, topology_spread, volume_binding};
use crate::Unschedulable;
use crate::cluster::{ClusterState, Domains, Sections};
use crate::framework::{CycleState, PodView, SchedulerProfile, Weight};
use crate::model::entry::PodEntry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// For each group, this many nodes may be looked at one by one, plus one of every this many nodes.
/// Beyond that, scoring all nodes at once is as fast.
const BASE_NODE_VISITS: usize = if cfg!(test) { 2 } else { 32 };
const NODES_PER_EXTRA_VISIT: usize = 32;

/// What is computed once for all pods of a group while they are placed.
#[derive(Debug)]
pub(crate) struct Group {
    rules: Vec<Rule>,
    anti_affinity: Vec<AntiAffinity>,
    siblings: Option<Siblings>,
    sections: Arc<Sections>,
    /// By node: whether the claims can be satisfied there. Empty if they are satisfied everywhere,
    /// or there are none.
    claims: Vec<Result<(), Refused>>,
    /// How many nodes may still be looked at one by one.
    visits: usize,
    /// The points of all nodes, once they were scored together.
    node_scores: Option<NodeScores>,
    /// By node: its own points plus those of the rules, once they were added up.
    totals: Vec<i64>,
    /// Refusals by the application's plugins, by node.
    refused: BTreeMap<usize, Refused>,
    /// Whether one of these refusals stands for a panic.
    has_panicked: bool,
    /// Scores of the application's plugins.
    scored: Scored,
}

/// Scores of the application's plugins.
#[derive(Debug, Default)]
struct Scored {
    /// The nodes that were scored, in order.
    nodes: Vec<usize>,
    /// By plugin, for each of these nodes.
    plugins: Vec<(&'static str, Vec<i64>)>,
}

impl Group {
    pub(crate) fn new(
        cluster: &ClusterState,
        profile: &SchedulerProfile,
        pod: &PodEntry,
        nodes: &[OwnPoints],
    ) -> Self {
        let siblings = Siblings::of(cluster, pod, profile.weights.spread);
        Self {
            rules: rules(cluster, profile, pod, nodes, siblings.as_ref()),
            anti_affinity: match profile.enabled.pod_affinity {
                true => pod_affinity::anti_affinity(cluster, pod),
                false => Vec::new(),
            },
            siblings,
            sections: cluster.sections(),
            claims: volume_binding::check(cluster, profile, pod),
            visits: BASE_NODE_VISITS + nodes.len() / NODES_PER_EXTRA_VISIT,
            node_scores: None,
            totals: Vec::new(),
            refused: BTreeMap::new(),
            has_panicked: false,
            scored: Scored::default(),
        }
    }

    /// Whether only the nodes' own properties and free resources can exclude a node.
    pub(super) fn is_plain(&self, profile: &SchedulerProfile) -> bool {
        profile.plugins.is_empty()
            && self.claims.is_empty()
            && self.anti_affinity.is_empty()
            && !self.rules.iter().any(Rule::is_hard)
    }

    /// Records that a pod of the group was placed on a node.
    pub(super) fn placed(&mut self, at: usize) {
        let zones = &self.sections.zones;
        let mut is_local = true;
        for rule in &mut self.rules {
            let reach = rule.placed(at);
            is_local &= is_local_change(reach, rule.domains(), zones);
        }
        for rule in &mut self.anti_affinity {
            let reach = rule.placed(at);
            is_local &= is_local_change(reach, rule.domains(), zones);
        }
        if let Some(node_scores) = self.node_scores.as_mut().filter(|_| !is_local) {
            node_scores.outdate();
        }
    }

    /// The effects of other pods and of claims on the nodes' points.
    fn inter_pod<'g>(&'g self, cluster: &'g ClusterState) -> InterPodPoints<'g> {
        InterPodPoints {
            rules: &self.rules,
            anti_affinity: &self.anti_affinity,
            siblings: self.siblings.as_ref().map(|siblings| siblings.points(cluster)),
            claims: &self.claims,
            sections: &self.sections,
        }
    }

    /// Adds the points of the rules to the nodes' own points.
    pub(super) fn add_up(&mut self, cluster: &ClusterState, points: &[i64]) {
        self.totals = self.inter_pod(cluster).totals(points);
    }

    /// The best node, starting from the nodes' own points.
    pub(super) fn best(&mut self, cluster: &ClusterState, ranking: &mut Ranking) -> Option<usize> {
        let (mut node_scores, mut visits) = (self.node_scores.take(), self.visits);
        let inter_pod = self.inter_pod(cluster);
        let quickly = match node_scores.is_some() {
            true => Err(VisitLimitExceeded),
            false => ranking.best(&inter_pod, &mut visits),
        };
        let found = quickly.unwrap_or_else(|VisitLimitExceeded| {
            let own = &ranking.points;
            let node_scores =
                node_scores.get_or_insert_with(|| NodeScores::new(cluster, &inter_pod, own));
            node_scores.follow(cluster, &inter_pod, own);
            node_scores.best(&inter_pod)
        });
        (self.node_scores, self.visits) = (node_scores, visits);
        found
    }

    /// The points of a node; `None` if it cannot take the pod.
    pub(crate) fn total(&self, at: usize) -> Option<i64> {
        let total = self.totals.get(at).copied()?;
        (is_feasible(total) && !self.refused.contains_key(&at)).then_some(total)
    }

    /// Lets the application's plugins filter and score the remaining nodes.
    pub(super) fn ask_plugins(
        &mut self,
        cluster: &ClusterState,
        profile: &SchedulerProfile,
        pod: PodView<'_>,
    ) -> Option<(usize, Vec<CycleState>)> {
        let all = self.totals.iter().enumerate();
        let mut nodes: Vec<usize> =
            all.filter(|(_, total)| is_feasible(**total)).map(|(at, _)| at).collect();
        let mut states: Vec<CycleState> = Vec::with_capacity(profile.plugins.len());
        self.refused.clear();
        self.has_panicked = false;
        self.scored.plugins.clear();
        for (plugin, _) in &profile.plugins {
            let mut state = plugin.begin();
            let filtered = plugin.filter(&mut state, pod, cluster, &mut nodes);
            self.has_panicked |= filtered.has_panicked && !filtered.refused.is_empty();
            let named = filtered.refused.into_iter().map(|(at, why)| (at, (plugin.name(), why)));
            self.refused.extend(named);
            states.push(state);
        }
        for ((plugin, weight), state) in profile.plugins.iter().zip(&mut states) {
            if *weight == Weight::Factor(0) {
                continue;
            }
            let mut scores = plugin.score(state, pod, cluster, &nodes);
            for (score, at) in scores.iter_mut().zip(&nodes) {
                *score = weight.apply(*score);
                self.totals[*at] += *score;
            }
            self.scored.plugins.push((plugin.name(), scores));
        }
        let most = nodes.iter().map(|at| self.totals[*at]).max();
        let best = nodes.iter().copied().find(|at| Some(self.totals[*at]) == most);
        self.scored.nodes = nodes;
        Some((best?, states))
    }

    /// Why a node cannot take a pod of the group; `None` if it can.
    pub(crate) fn refusal(
        &self,
        cluster: &ClusterState,
        profile: &SchedulerProfile,
        pod: &PodEntry,
        at: usize,
    ) -> Option<Refused> {
        let node = &cluster.nodes[at];
        let local = local::check_node(profile, &pod.info, node)
            .and_then(|()| local::check_free(profile, pod, node));
        if let Err(refused) = local {
            return Some(refused);
        }
        if let Some(Err(refused)) = self.claims.get(at) {
            return Some(refused.clone());
        }
        let rules = self.rules.iter().find_map(|rule| rule.refusal(at));
        let anti_affinity = || self.anti_affinity.iter().find_map(|rule| rule.refusal(at));
        rules.or_else(anti_affinity).or_else(|| self.refused.get(&at).cloned())
    }

    /// Combines the reasons of all nodes.
    pub(super) fn verdict(
        &self,
        cluster: &ClusterState,
        profile: &SchedulerProfile,
        pod: &PodEntry,
    ) -> FitError {
        let nodes = cluster.nodes.len();
        let (mut reasons, mut plugins) = (BTreeMap::new(), BTreeSet::new());
        for (plugin, why) in (0..nodes).filter_map(|at| self.refusal(cluster, profile, pod, at)) {
            *reasons.entry(why).or_insert(0) += 1;
            plugins.insert(plugin);
        }
        let kind = if self.has_panicked { FitErrorKind::Panicked } else { FitErrorKind::Refused };
        FitError { why: Unschedulable { nodes, reasons }, plugins, other: None, kind }
    }

    /// The points of a node by plugin.
    pub(crate) fn points(
        &self,
        cluster: &ClusterState,
        profile: &SchedulerProfile,
        pod: &PodEntry,
        at: usize,
    ) -> impl Iterator<Item = (&'static str, i64)> {
        let node = &cluster.nodes[at];
        let own = local::node_points(profile, pod, node).into_iter();
        let own = own.chain(local::free_points(profile, pod, node));
        let soft = self.rules.iter().filter(|rule| !rule.is_hard());
        let siblings = self.siblings.iter();
        let siblings =
            siblings.map(move |siblings| ("PodTopologySpread", siblings.points(cluster).on(at)));
        let place = self.scored.nodes.binary_search(&at).ok();
        let scored = self.scored.plugins.iter();
        let scored = scored.filter_map(move |(name, all)| Some((*name, *all.get(place?)?)));
        own.chain(soft.map(move |rule| rule.points(at))).chain(siblings).chain(scored)
    }
}

/// Whether the change of a rule affects only the node that a pod went to, or whole zones.
fn is_local_change(reach: AffectedNodes, domains: &Arc<Domains>, zones: &Arc<Domains>) -> bool {
    let within = match reach {
        AffectedNodes::Nobody => true,
        AffectedNodes::Domain => domains.are_nodes(),
        AffectedNodes::All => false,
    };
    within || Arc::ptr_eq(domains, zones)
}

/// All rules about topology domains for the pods of one group, except anti-affinity.
fn rules(
    cluster: &ClusterState,
    profile: &SchedulerProfile,
    pod: &PodEntry,
    nodes: &[OwnPoints],
    siblings: Option<&Siblings>,
) -> Vec<Rule> {
    let mut rules = Vec::new();
    if profile.enabled.spread {
        rules.extend(topology_spread::required(cluster, pod, nodes));
    }
    if profile.enabled.pod_affinity {
        rules.extend(pod_affinity::required(cluster, pod));
    }
    if profile.weights.spread != 0 {
        rules.extend(topology_spread::preferred(
            cluster,
            pod,
            nodes,
            siblings,
            profile.weights.spread,
        ));
    }
    if profile.weights.pod_affinity != 0 {
        rules.extend(pod_affinity::preferred(cluster, pod, profile.weights.pod_affinity));
    }
    rules
}
