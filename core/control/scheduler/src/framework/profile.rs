//! Profiles: which plugins a scheduler has, and the weights of their scores.

use super::any_plugin::AnyPlugin;
use super::wrapped::SinglePoint;
use super::{Gang, Plugin, PodView, ScoringStrategy};
use crate::entry::PodEntry;
use crate::filters::AddedAffinity;
use crate::placement::node_terms;
use crate::signature::Signer;
use crate::{Filter, PodInfo, PreFilter, Profile, Score, filters, scores};
use quorate_kinds::NodeSelector;
use std::any::TypeId;
use std::sync::Arc;

/// The largest absolute weight, so that sums of scores cannot overflow.
const MAX_WEIGHT: i64 = 1_000_000;

/// The weights of the built-in scores; 0 switches one off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    pub(crate) volumes: bool,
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
    pub(crate) of_nodes: Vec<Arc<dyn Filter>>,
    pub(crate) enabled: Enabled,
    pub(crate) weights: Weights,
    pub(crate) strategy: ScoringStrategy,
    /// The resources that `NodeResourcesFit` scores, with their weights. Empty for CPU and memory
    /// with equal weights.
    pub(crate) resources: Vec<(String, i64)>,
    /// The application's own plugins with their weights.
    pub(crate) plugins: Vec<(Arc<dyn AnyPlugin>, i64)>,
}

impl SchedulerProfile {
    /// All built-in plugins, for the pods with this `schedulerName`.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self::from(Profile::default()).named(name)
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
        self.plugins.push((Arc::new(plugin), limited(weight)));
        self
    }

    /// Adds all plugins of the application from another profile.
    #[must_use]
    pub fn with_plugins_of(mut self, other: &Self) -> Self {
        self.plugins.extend(other.plugins.iter().cloned());
        self
    }

    /// Whether it has plugins of the application.
    #[must_use]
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
            "VolumeBinding" => enabled.volumes = false,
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
        self.of_nodes.push(Arc::new(AddedAffinity(node_terms(required))));
        self
    }

    /// The gang to which a pod belongs.
    pub(crate) fn gang(&self, pod: &PodEntry) -> Option<Gang> {
        self.plugins.iter().find_map(|(plugin, _)| plugin.gang(PodView::new(pod)))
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
        let refused = |(plugin, _): &(Arc<dyn AnyPlugin>, i64)| {
            plugin.pre_enqueue(PodView::new(pod)).err().map(|why| why.0)
        };
        self.plugins.iter().find_map(refused)
    }

    fn empty() -> Self {
        Self {
            name: "default-scheduler".to_owned(),
            of_nodes: Vec::new(),
            enabled: Enabled {
                fit: false,
                ports: true,
                volumes: false,
                volume_restrictions: true,
                volume_limits: true,
                spread: false,
                pod_affinity: false,
                preemption: true,
            },
            weights: Weights {
                fit: 0,
                balanced: 0,
                taints: 0,
                node_affinity: 0,
                images: 0,
                spread: 0,
                pod_affinity: 0,
            },
            strategy: ScoringStrategy::LeastAllocated,
            resources: Vec::new(),
            plugins: Vec::new(),
        }
    }

    fn add_filter(&mut self, filter: Arc<dyn Filter>) {
        let found = filter.plugin_type();
        let of_nodes = found == TypeId::of::<filters::Ready>()
            || found == TypeId::of::<filters::Taints>()
            || found == TypeId::of::<filters::NodeSelector>()
            || found == TypeId::of::<filters::NodeAffinity>()
            || found == TypeId::of::<filters::RuntimeClass>();
        if of_nodes {
            self.of_nodes.push(filter);
        } else if found == TypeId::of::<filters::Fit>() {
            self.enabled.fit = true;
        } else {
            self.plugins.push((Arc::new(SinglePoint::Filter(filter)), 0));
        }
    }

    fn add_pre_filter(&mut self, filter: Arc<dyn PreFilter>) {
        let found = filter.plugin_type();
        if found == TypeId::of::<filters::Volumes>() {
            self.enabled.volumes = true;
        } else if found == TypeId::of::<filters::TopologySpread>() {
            self.enabled.spread = true;
        } else if found == TypeId::of::<filters::PodAffinity>() {
            self.enabled.pod_affinity = true;
        } else {
            self.plugins.push((Arc::new(SinglePoint::PreFilter(filter)), 0));
        }
    }

    fn add_score(&mut self, score: Arc<dyn Score>, weight: i64) {
        let weight = limited(weight);
        let found = score.plugin_type();
        let weights = &mut self.weights;
        if found == TypeId::of::<scores::Spread>() {
            weights.spread = weight;
        } else if found == TypeId::of::<scores::PreferredNodes>() {
            // In a `Profile`, this one score stands for all preferences of a pod.
            (weights.node_affinity, weights.taints, weights.pod_affinity) = (weight, 3, 2);
        } else if found == TypeId::of::<scores::LeastAllocated>() {
            (weights.fit, weights.balanced, weights.images) = (weight, 1, 1);
        } else {
            self.plugins.push((Arc::new(SinglePoint::Score(score)), weight));
        }
    }
}

fn limited(weight: i64) -> i64 {
    weight.clamp(-MAX_WEIGHT, MAX_WEIGHT)
}

impl Default for SchedulerProfile {
    fn default() -> Self {
        Self::from(Profile::default())
    }
}

/// The profile of `default-scheduler` with these plugins, and with all built-in plugins that
/// [`Profile`] cannot express.
impl From<Profile> for SchedulerProfile {
    fn from(profile: Profile) -> Self {
        let mut built = Self::empty();
        profile.filters.into_iter().for_each(|filter| built.add_filter(filter));
        profile.pre_filters.into_iter().for_each(|filter| built.add_pre_filter(filter));
        profile.scores.into_iter().for_each(|(score, weight)| built.add_score(score, weight));
        built
    }
}
