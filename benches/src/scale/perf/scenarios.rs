//! The table of scenarios. Sizes are those of Kubernetes' CI in January 2026:
//! <https://github.com/kubernetes/kubernetes/tree/master/test/integration/scheduler_perf>.

use super::churn::Churn;
use super::templates::{
    AFFINITY, ANTI_AFFINITY, HIGH_PRIORITY, LOW_PRIORITY, NAMESPACE_SELECTOR, NODE_AFFINITY, PLAIN,
    PREFERRED_AFFINITY, PREFERRED_ANTI_AFFINITY, PREFERRED_SPREAD, SPREAD, TOO_LARGE, Template,
};
use std::time::Duration;

/// One scenario of `scheduler_perf`.
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    pub(super) nodes: u32,
    /// The zones over which the nodes are distributed.
    pub(super) zones: &'static [&'static str],
    /// The initial pods, which are already bound, and the number of their namespaces.
    pub(super) before: &'static [(u32, Template)],
    pub(super) namespaces: u32,
    /// The measured pods.
    pub(super) pods: u32,
    pub(super) template: Template,
    /// Whether each pod has a claim that is bound to a volume.
    pub(super) has_volumes: bool,
    /// Other changes during the measurement.
    pub(super) churn: Churn,
}

const DEFAULTS: Scenario = Scenario {
    name: "",
    nodes: 5000,
    zones: &[],
    before: &[],
    namespaces: 1,
    pods: 5000,
    template: PLAIN,
    has_volumes: false,
    churn: Churn::Nothing,
};
const ONE_ZONE: &[&str] = &["zone1"];
const THREE_ZONES: &[&str] = &["moon-1", "moon-2", "moon-3"];
const INTERVAL: Duration = Duration::from_millis(200);

/// The scenarios in the order in which they run.
pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario { name: "SchedulingBasic", before: &[(1000, PLAIN)], pods: 10_000, ..DEFAULTS },
    Scenario {
        name: "SchedulingPodAntiAffinity",
        before: &[(1000, ANTI_AFFINITY)],
        pods: 2000,
        template: ANTI_AFFINITY,
        ..DEFAULTS
    },
    Scenario {
        name: "SchedulingPodAffinity",
        zones: ONE_ZONE,
        before: &[(5000, AFFINITY)],
        template: AFFINITY,
        ..DEFAULTS
    },
    Scenario {
        name: "TopologySpreading",
        zones: THREE_ZONES,
        before: &[(5000, PLAIN)],
        template: SPREAD,
        ..DEFAULTS
    },
    Scenario {
        name: "PreferredTopologySpreading",
        zones: THREE_ZONES,
        before: &[(5000, PLAIN)],
        template: PREFERRED_SPREAD,
        ..DEFAULTS
    },
    Scenario { name: "SchedulingCSIPVs", before: &[(5000, PLAIN)], has_volumes: true, ..DEFAULTS },
    Scenario {
        name: "Unschedulable",
        before: &[(100, PLAIN)],
        pods: 10_000,
        churn: Churn::Create(TOO_LARGE, INTERVAL),
        ..DEFAULTS
    },
    Scenario {
        name: "PreemptionBasic",
        nodes: 1000,
        before: &[(4000, LOW_PRIORITY)],
        pods: 1000,
        template: HIGH_PRIORITY,
        ..DEFAULTS
    },
    Scenario {
        name: "SchedulingWithMixedChurn",
        pods: 10_000,
        churn: Churn::Recreate(Duration::from_secs(1)),
        ..DEFAULTS
    },
    Scenario {
        name: "SchedulingNodeAffinity",
        zones: ONE_ZONE,
        before: &[(5000, NODE_AFFINITY)],
        pods: 10_000,
        template: NODE_AFFINITY,
        ..DEFAULTS
    },
    Scenario {
        name: "SchedulingPreferredPodAffinity",
        before: &[(5000, PREFERRED_AFFINITY)],
        template: PREFERRED_AFFINITY,
        ..DEFAULTS
    },
    Scenario {
        name: "SchedulingPreferredPodAntiAffinity",
        before: &[(5000, PREFERRED_ANTI_AFFINITY)],
        template: PREFERRED_ANTI_AFFINITY,
        ..DEFAULTS
    },
    Scenario {
        name: "SchedulingRequiredPodAntiAffinityWithNSSelector",
        nodes: 6000,
        before: &[(4000, NAMESPACE_SELECTOR)],
        namespaces: 100,
        pods: 2000,
        template: NAMESPACE_SELECTOR,
        ..DEFAULTS
    },
    Scenario {
        name: "MixedSchedulingBasePod",
        zones: ONE_ZONE,
        before: &[
            (2000, PLAIN),
            (2000, AFFINITY),
            (2000, ANTI_AFFINITY),
            (2000, PREFERRED_AFFINITY),
            (2000, PREFERRED_ANTI_AFFINITY),
        ],
        ..DEFAULTS
    },
    Scenario {
        name: "PreemptionAsync",
        before: &[(20_000, LOW_PRIORITY)],
        churn: Churn::Create(HIGH_PRIORITY, INTERVAL),
        ..DEFAULTS
    },
];
