//! The built-in filters as entries of a [`Profile`](crate::Profile).

use super::standalone::node_filter;
use crate::planner::topology_spread::matches;
use crate::planner::volume_binding;
pub use crate::plugins::runtime_class::RUNTIME_LABEL_PREFIX;
use crate::plugins::{NodeCheck, fit};
use crate::{
    ClusterState, Filter, NodeFilter, NodeInfo, PodInfo, PreFilter, Refusal, SchedulerProfile,
};

macro_rules! node_checks {
    ($($name:ident),*) => {$(
        /// A filter that depends only on the node itself.
        #[deprecated(note = "use `SchedulerProfile`, and its `wrap` to call a built-in plugin")]
        #[derive(Clone, Copy, Debug)]
        pub struct $name;

        impl Filter for $name {
            fn name(&self) -> &'static str {
                NodeCheck::$name.name()
            }

            fn filter(&self, pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
                NodeCheck::$name.filter(pod, node)
            }

            fn enable_in(&self, profile: &mut SchedulerProfile) -> bool {
                profile.of_nodes.push(NodeCheck::$name);
                true
            }
        }
    )*};
}

node_checks!(Ready, Taints, NodeSelector, NodeAffinity, RuntimeClass);

/// The sum of the requests must not exceed the node's allocatable resources.
#[deprecated(note = "use `SchedulerProfile`, and its `wrap` to call a built-in plugin")]
#[derive(Clone, Copy, Debug)]
pub struct Fit;

impl Filter for Fit {
    fn name(&self) -> &'static str {
        "NodeResourcesFit"
    }

    fn filter(&self, pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
        fit::check(pod, node)
    }

    fn enable_in(&self, profile: &mut SchedulerProfile) -> bool {
        profile.enabled.fit = true;
        true
    }
}

/// Checks the required terms of `spec.affinity.podAffinity` and `podAntiAffinity`, and the anti-affinity
/// terms of existing pods.
#[deprecated(note = "use `SchedulerProfile`, and its `wrap` to call a built-in plugin")]
#[derive(Clone, Copy, Debug)]
pub struct PodAffinity;

impl PreFilter for PodAffinity {
    fn name(&self) -> &'static str {
        "InterPodAffinity"
    }

    fn pre_filter<'a>(&self, pod: &'a PodInfo, state: &'a ClusterState) -> Option<NodeFilter<'a>> {
        let terms = || pod.placement.near.iter().chain(&pod.placement.apart);
        let matters = |other: &PodInfo| {
            terms().any(|term| term.matches(other, state))
                || other.placement.apart.iter().any(|term| term.matches(pod, state))
        };
        let repelling = state.nodes.iter().filter(|node| node.repelling > 0);
        let applies = terms().next().is_some()
            || repelling.flat_map(|node| &node.pods).any(|other| matters(other));
        applies.then(|| node_filter(self.name(), pod, state, matters))
    }

    fn enable_in(&self, profile: &mut SchedulerProfile) -> bool {
        profile.enabled.pod_affinity = true;
        true
    }
}

/// Checks the `DoNotSchedule` rules of `spec.topologySpreadConstraints`.
#[deprecated(note = "use `SchedulerProfile`, and its `wrap` to call a built-in plugin")]
#[derive(Clone, Copy, Debug)]
pub struct TopologySpread;

impl PreFilter for TopologySpread {
    fn name(&self) -> &'static str {
        "PodTopologySpread"
    }

    fn pre_filter<'a>(&self, pod: &'a PodInfo, state: &'a ClusterState) -> Option<NodeFilter<'a>> {
        let rules = &pod.placement.spread;
        let matters = |other: &PodInfo| rules.iter().any(|rule| matches(rule, other));
        (!rules.is_empty()).then(|| node_filter(self.name(), pod, state, matters))
    }

    fn enable_in(&self, profile: &mut SchedulerProfile) -> bool {
        profile.enabled.spread = true;
        true
    }
}

/// The node affinity of every PersistentVolume that the pod's claims are bound to must match the node. A
/// claim that is not bound allows all nodes.
#[deprecated(note = "use `SchedulerProfile`, and its `wrap` to call a built-in plugin")]
#[derive(Clone, Copy, Debug)]
pub struct Volumes;

impl PreFilter for Volumes {
    fn name(&self) -> &'static str {
        "VolumeBinding"
    }

    fn pre_filter<'a>(&self, pod: &'a PodInfo, state: &'a ClusterState) -> Option<NodeFilter<'a>> {
        Some(Box::new(volume_binding::affinity(pod, state)?))
    }

    fn enable_in(&self, profile: &mut SchedulerProfile) -> bool {
        profile.enabled.volumes = true;
        true
    }
}
