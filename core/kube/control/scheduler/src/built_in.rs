//! The built-in plugins, one at a time, behind the trait [`Plugin`].

use crate::Refusal;
use crate::framework::{NodeView, Plugin, PodView, SchedulerProfile, Weight};
use crate::planner::{Group, OwnPoints};
use std::sync::{Arc, OnceLock};

/// A built-in plugin, as [`SchedulerProfile::wrap`] hands it to the plugin that replaces it.
///
/// It runs the scheduler's own code on the scheduler's indexes, so a wrapper that passes on `filter` and `score`
/// changes no placement. Its scores, and those of its wrapper, are in hundredths of a point and include its weight.
///
/// ```
/// use quorate_scheduler::{BuiltIn, BuiltInState, NodeView, Plugin, PodView, Refusal, SchedulerProfile};
///
/// /// Pods with the label `emergency` may violate their spread constraints.
/// #[derive(Debug)]
/// struct Emergencies(BuiltIn);
///
/// impl Plugin for Emergencies {
///     type State = BuiltInState;
///
///     fn name(&self) -> &'static str {
///         "Emergencies"
///     }
///
///     fn filter(&self, state: &BuiltInState, pod: PodView<'_>, node: NodeView<'_>) -> Result<(), Refusal> {
///         if pod.label("emergency").is_some() { Ok(()) } else { self.0.filter(state, pod, node) }
///     }
///
///     fn score(&self, state: &BuiltInState, pod: PodView<'_>, node: NodeView<'_>) -> i64 {
///         self.0.score(state, pod, node)
///     }
/// }
///
/// let profile = SchedulerProfile::default().wrap("PodTopologySpread", Emergencies);
/// assert!(profile.has_plugins());
/// ```
#[derive(Clone, Debug)]
pub struct BuiltIn {
    name: &'static str,
    /// All other built-in plugins are switched off in it.
    profile: SchedulerProfile,
}

/// What a [`BuiltIn`] computes once for a pod.
#[derive(Debug, Default)]
pub struct BuiltInState(OnceLock<Group>);

impl SchedulerProfile {
    /// Replaces a built-in plugin by one that is made from it; [`BuiltIn`] has an example. The built-in plugin keeps
    /// the weight and the settings that it has at this point.
    ///
    /// # Panics
    /// The name is not among [`BuiltIn::NAMES`].
    #[must_use]
    pub fn wrap<P: Plugin>(mut self, name: &str, wrapper: impl FnOnce(BuiltIn) -> P) -> Self {
        let mut plugins = std::mem::take(&mut self.plugins);
        plugins.insert(0, (Arc::new(wrapper(BuiltIn::of(&self, name))), Weight::Included));
        let volumes = self.enabled.volumes;
        let mut rest = self.without(name);
        (rest.plugins, rest.enabled.volumes) = (plugins, volumes);
        rest
    }
}

impl BuiltIn {
    /// The built-in plugins that filter or score nodes.
    pub const NAMES: &[&str] = &[
        "NodeReady",
        "TaintToleration",
        "NodeAffinity",
        "RuntimeClass",
        "NodePorts",
        "NodeResourcesFit",
        "VolumeRestrictions",
        "VolumeBinding",
        "NodeVolumeLimits",
        "PodTopologySpread",
        "InterPodAffinity",
        "NodeResourcesBalancedAllocation",
        "ImageLocality",
    ];

    /// One plugin of a profile, with its settings.
    pub(crate) fn of(whole: &SchedulerProfile, name: &str) -> Self {
        let names = Self::NAMES.iter().copied();
        let Some(name) = names.clone().find(|known| *known == name) else {
            panic!("cannot wrap {name:?}: the built-in plugins are {}", Self::NAMES.join(", "));
        };
        let others = names.filter(|other| *other != name);
        let mut profile = others.fold(whole.clone(), SchedulerProfile::without);
        let own = &mut profile.enabled;
        own.volumes = whole.enabled.volumes
            && (own.volume_binding || own.volume_restrictions || own.volume_limits);
        Self { name, profile }
    }

    fn group<'s>(
        &self,
        state: &'s BuiltInState,
        pod: PodView<'_>,
        node: NodeView<'_>,
    ) -> &'s Group {
        state.0.get_or_init(|| {
            let (cluster, pod) = (node.cluster, pod.entry);
            // Only spread constraints need to look at all nodes, and preemption comes here for each victim.
            let spreads =
                !pod.info.placement.spread.is_empty() || !pod.demand.soft_spread.is_empty();
            let nodes = match spreads && self.name == "PodTopologySpread" {
                true => OwnPoints::of_all(cluster, &self.profile, pod),
                false => Vec::new(),
            };
            Group::new(cluster, &self.profile, pod, &nodes)
        })
    }
}

impl Plugin for BuiltIn {
    type State = BuiltInState;

    fn name(&self) -> &'static str {
        self.name
    }

    /// Empty, because the scheduler's own signature covers what built-in plugins read.
    fn sign(&self, _: PodView<'_>) -> Option<String> {
        Some(String::new())
    }

    fn filter(
        &self,
        state: &BuiltInState,
        pod: PodView<'_>,
        node: NodeView<'_>,
    ) -> Result<(), Refusal> {
        let group = self.group(state, pod, node);
        let refused = group.refusal(node.cluster, &self.profile, pod.entry, node.position);
        refused.map_or(Ok(()), |(_, why)| Err(why))
    }

    fn score(&self, state: &BuiltInState, pod: PodView<'_>, node: NodeView<'_>) -> i64 {
        let group = self.group(state, pod, node);
        let points = group.points(node.cluster, &self.profile, pod.entry, node.position);
        points.map(|(_, points)| points).sum()
    }
}
