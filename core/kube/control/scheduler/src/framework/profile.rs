//! Profiles: which plugins a scheduler has, and the weights of their scores.

use super::any_plugin::AnyPlugin;
use super::{Plugin, PodView, ScoringStrategy};
use crate::model::entry::PodEntry;
use crate::placement::node_terms;
use crate::plugins::NodeCheck;
use crate::signature::Signer;
use crate::{Gang, PodInfo};
use quorate_kinds::NodeSelector;
use std::sync::Arc;

/// One point of a plugin, in the units of the sums: integers that still express fractions of a
/// point.
pub(crate) const POINT: i64 = 100;
/// The largest absolute weight, so that sums of scores cannot overflow.
const MAX_WEIGHT: i64 = 1_000_000;
/// The same limit for scores that are weighted already. A built-in plugin adds one score for each rule of a pod.
const MAX_POINTS: i64 = 1000 * MAX_WEIGHT * 100 * POINT;

/// How the scores of an application's plugin count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Weight {
    /// They range from 0 to 100, and are multiplied by this.
    Factor(i64),
    /// They are weighted already, like those of the [`BuiltIn`](crate::BuiltIn) that the plugin wraps.
    Included,
}

impl Weight {
    /// What a score adds to the points of a node.
    pub(crate) fn apply(self, score: i64) -> i64 {
        match self {
            Self::Factor(weight) => POINT * weight * score.clamp(0, quorate_planner::MAX_SCORE),
            Self::Included => score.clamp(-MAX_POINTS, MAX_POINTS),
        }
    }
}

/// The weights of the built-in scores; 0 switches one off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Weights {
    pub(crate) fit: i64,
    pub(crate) balanced: i64,
    pub(crate) taints: i64,
    pub(crate) node_affinity: i64,
    pub(crate) images: i64,
    pub(crate) spread: i64,
    pub(crate) pod_affinity: i64,
}

/// Switches of the built-in filters that depend on several nodes, or on the pods of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Enabled {
    pub(crate) fit: bool,
    pub(crate) ports: bool,
    /// Whether claims are looked at; the next three have no effect without it.
    pub(crate) volumes: bool,
    pub(crate) volume_binding: bool,
    pub(crate) volume_restrictions: bool,
    pub(crate) volume_limits: bool,
    pub(crate) spread: bool,
    pub(crate) pod_affinity: bool,
    pub(crate) preemption: bool,
}

/// One scheduler: its plugins place the pods with its `schedulerName`.
///
/// A new profile has all built-in plugins under the names and with the weights of kube-scheduler.
///
/// ```
/// use quorate_scheduler::{SchedulerProfile, ScoringStrategy};
///
/// // Fills up one node after the other, so that empty ones can be switched off.
/// let packing = SchedulerProfile::new("packing")
///     .scoring_strategy(ScoringStrategy::MostAllocated)
///     .weight("NodeResourcesFit", 10)
///     .without("PodTopologySpread");
/// assert_eq!(packing.name(), "packing");
/// ```
#[derive(Clone, Debug)]
pub struct SchedulerProfile {
    name: String,
    /// Filters that depend only on the node itself and on the pod's demands of a node.
    pub(crate) of_nodes: Vec<NodeCheck>,
    pub(crate) enabled: Enabled,
    pub(crate) weights: Weights,
    pub(crate) strategy: ScoringStrategy,
    /// The resources that `NodeResourcesFit` scores, with their weights. Empty for CPU and memory
    /// with equal weights.
    pub(crate) resources: Vec<(String, i64)>,
    /// The application's own plugins with their weights.
    pub(crate) plugins: Vec<(Arc<dyn AnyPlugin>, Weight)>,
}

impl SchedulerProfile {
    /// All built-in plugins, for the pods with this `schedulerName`.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            of_nodes: NodeCheck::DEFAULT.into(),
            enabled: Enabled {
                fit: true,
                ports: true,
                volumes: true,
                volume_binding: true,
                volume_restrictions: true,
                volume_limits: true,
                spread: true,
                pod_affinity: true,
                preemption: true,
            },
            weights: Weights {
                fit: 1,
                balanced: 1,
                taints: 3,
                node_affinity: 2,
                images: 1,
                spread: 2,
                pod_affinity: 2,
            },
            strategy: ScoringStrategy::LeastAllocated,
            resources: Vec::new(),
            plugins: Vec::new(),
        }
    }

    /// The `schedulerName` of its pods.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The same plugins for the pods with another `schedulerName`.
    #[must_use]
    pub fn named(mut self, name: impl Into<String>) -> Self {
        self.name = name.into();
        self
    }

    /// Adds a plugin with weight 1.
    #[must_use]
    pub fn plugin(self, plugin: impl Plugin) -> Self {
        self.weighted_plugin(plugin, 1)
    }

    /// Adds a plugin whose scores are multiplied by a weight.
    #[must_use]
    pub fn weighted_plugin(mut self, plugin: impl Plugin, weight: i64) -> Self {
        self.plugins.push((Arc::new(plugin), Weight::Factor(limited(weight))));
        self
    }

    /// Adds all plugins of the application from another profile.
    #[must_use]
    #[doc(hidden)]
    pub fn with_plugins_of(mut self, other: &Self) -> Self {
        self.plugins.extend(other.plugins.iter().cloned());
        self
    }

    /// Whether it has plugins of the application.
    #[must_use]
    #[doc(hidden)]
    pub fn has_plugins(&self) -> bool {
        !self.plugins.is_empty()
    }

    /// Switches a plugin off by name: an added one, or a built-in one by its name in
    /// kube-scheduler, such as `NodePorts` or `DefaultPreemption`. Unknown names are ignored.
    #[must_use]
    pub fn without(mut self, name: &str) -> Self {
        // In Kubernetes, node selectors belong to the plugin `NodeAffinity`.
        let is_meant =
            |filter: &str| filter == name || filter == "NodeSelector" && name == "NodeAffinity";
        self.of_nodes.retain(|filter| !is_meant(filter.name()));
        self.plugins.retain(|(plugin, _)| plugin.name() != name);
        let enabled = &mut self.enabled;
        match name {
            "NodeResourcesFit" => enabled.fit = false,
            "NodePorts" => enabled.ports = false,
            "VolumeBinding" => (enabled.volumes, enabled.volume_binding) = (false, false),
            "VolumeRestrictions" => enabled.volume_restrictions = false,
            "NodeVolumeLimits" => enabled.volume_limits = false,
            "PodTopologySpread" => enabled.spread = false,
            "InterPodAffinity" => enabled.pod_affinity = false,
            "DefaultPreemption" => enabled.preemption = false,
            _ => {}
        }
        self.weight(name, 0)
    }

    /// Sets the weight of a built-in plugin's score; 0 switches the score off. The plugins with
    /// scores are `NodeResourcesFit`, `NodeResourcesBalancedAllocation`, `TaintToleration`,
    /// `NodeAffinity`, `ImageLocality`, `PodTopologySpread` and `InterPodAffinity`. Other names are
    /// ignored.
    #[must_use]
    pub fn weight(mut self, name: &str, weight: i64) -> Self {
        let (weights, weight) = (&mut self.weights, limited(weight));
        match name {
            "NodeResourcesFit" => weights.fit = weight,
            "NodeResourcesBalancedAllocation" => weights.balanced = weight,
            "TaintToleration" => weights.taints = weight,
            "NodeAffinity" => weights.node_affinity = weight,
            "ImageLocality" => weights.images = weight,
            "PodTopologySpread" => weights.spread = weight,
            "InterPodAffinity" => weights.pod_affinity = weight,
            _ => {}
        }
        self
    }

    /// Which nodes `NodeResourcesFit` prefers.
    #[must_use]
    pub fn scoring_strategy(mut self, strategy: ScoringStrategy) -> Self {
        self.strategy = strategy;
        self
    }

    /// The resources that `NodeResourcesFit` scores, with their weights; by default CPU and memory
    /// with equal weights. Extended resources count only for pods that request them.
    ///
    /// ```
    /// use quorate_scheduler::{SchedulerProfile, ScoringStrategy};
    ///
    /// // Leaves whole nodes to pods that need all GPUs of one.
    /// let packing = SchedulerProfile::new("packing")
    ///     .scoring_strategy(ScoringStrategy::MostAllocated)
    ///     .scored_resources([("example.com/gpu", 5), ("cpu", 1)]);
    /// # drop(packing);
    /// ```
    #[must_use]
    pub fn scored_resources<S: Into<String>>(
        mut self,
        resources: impl IntoIterator<Item = (S, i64)>,
    ) -> Self {
        let entry = |(name, weight): (S, i64)| (name.into(), weight.clamp(0, MAX_WEIGHT));
        self.resources = resources.into_iter().map(entry).collect();
        self
    }

    /// A required node affinity for all pods of the profile, in addition to their own: one of the
    /// terms must match the node.
    #[must_use]
    pub fn added_affinity(mut self, required: &NodeSelector) -> Self {
        self.of_nodes.push(NodeCheck::AddedAffinity(node_terms(required)));
        self
    }

    /// The gang to which a pod belongs.
    pub(crate) fn gang(&self, pod: &PodEntry) -> Option<Gang> {
        self.plugins.iter().find_map(|(plugin, _)| plugin.gang(PodView::new(pod)).ok().flatten())
    }

    /// Reads a pod. Pods are interchangeable only if all of the application's plugins sign them
    /// alike.
    pub(crate) fn read(&self, pod: PodInfo) -> PodEntry {
        let mut pod = PodEntry::new(pod);
        if !self.plugins.is_empty() {
            let gang = self.gang(&pod);
            pod = pod.in_gang(gang);
            let mut signer = Signer::new();
            signer.include(pod.group);
            for (plugin, _) in &self.plugins {
                let signature = plugin.sign(PodView::new(&pod));
                signer.text(&signature.unwrap_or_else(|| pod.info.key.to_string()));
            }
            pod.group = signer.signature();
        }
        pod
    }

    /// Why the pod may not be scheduled yet, if so.
    pub(crate) fn gate(&self, pod: &PodEntry) -> Option<String> {
        if !pod.demand.gates.is_empty() {
            let gates = pod.demand.gates.join(", ");
            return Some(format!(
                "Scheduling is blocked due to non-empty scheduling gates: {gates}"
            ));
        }
        let refused = |(plugin, _): &(Arc<dyn AnyPlugin>, Weight)| {
            // A pod whose gang is unknown must not run alone.
            let pod = PodView::new(pod);
            plugin.gang(pod).and_then(|_| plugin.pre_enqueue(pod)).err().map(|why| why.0)
        };
        self.plugins.iter().find_map(refused)
    }
}

fn limited(weight: i64) -> i64 {
    weight.clamp(-MAX_WEIGHT, MAX_WEIGHT)
}

impl Default for SchedulerProfile {
    fn default() -> Self {
        Self::new("default-scheduler")
    }
}
