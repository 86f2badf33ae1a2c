//! Plans over a [`ClusterState`].

use crate::amounts::MAX_AMOUNT;
use crate::cluster::{Cluster, NodeExtra};
use crate::demand::Resources;
use crate::driver::{DryRun, Placed};
use crate::entry::PodEntry;
use crate::{
    ClusterState, NodeInfo, Nomination, PodInfo, Profile, Refusal, SchedulerProfile, Unschedulable,
};
use quorate_kinds::Node;
use quorate_reconcile::Cache;
use quorate_resources::{Registry, Typed};
use std::sync::Arc;

/// No real label begins like this.
const ALLOCATABLE: &str = "allocatable:";

/// The decision about one pod.
#[derive(Clone, Debug)]
pub enum Decision {
    /// The pod runs on this node.
    Bind {
        /// The pod.
        pod: PodInfo,
        /// Name of the node.
        node: String,
    },
    /// No node can take the pod now.
    Unschedulable {
        /// The pod.
        pod: PodInfo,
        /// Why.
        why: Unschedulable,
        /// The node on which it could run if pods of lower priority were evicted.
        room: Option<Nomination>,
    },
}

impl NodeInfo {
    /// Reads a node without its pods. Resources for which there is no field become labels such as
    /// `allocatable:example.com/gpu`, where [`SchedulerProfile::plan`] finds them.
    #[must_use]
    pub fn read(node: &Typed<Node>) -> Self {
        let mut info = Self::of(node);
        let resources = NodeExtra::read(&node.object).allocatable.into_iter();
        info.labels.extend(
            resources.map(|(name, amount)| (format!("{ALLOCATABLE}{name}"), amount.to_string())),
        );
        info
    }
}

/// The further resources of a node. Every real one has a disk.
fn allocatable(node: &NodeInfo) -> Resources {
    let listed = node.labels.iter().filter_map(|(name, amount)| {
        Some((name.strip_prefix(ALLOCATABLE)?.to_owned(), amount.parse::<i64>().ok()?))
    });
    let mut all = Resources::from([("ephemeral-storage".to_owned(), MAX_AMOUNT)]);
    all.extend(listed);
    all
}

impl SchedulerProfile {
    /// Decides for every pod once, in the given order. Each placed pod is added to the state, so that the
    /// pods of one batch cannot over-commit a node together.
    #[deprecated(note = "use `plan_objects`, which also knows annotations, images and volumes")]
    pub fn plan(&self, state: &mut ClusterState, pods: Vec<PodInfo>) -> Vec<Decision> {
        let mut cluster = Cluster::with_gangs(std::mem::take(state), |pod| self.gang(pod));
        for (node, extra) in cluster.state.nodes.iter().zip(&mut cluster.extras) {
            extra.allocatable = allocatable(node);
        }
        let pods: Vec<_> = pods.into_iter().map(|pod| Arc::new(self.read(pod))).collect();
        let nothing = Cache::builder().synced(Arc::new(Registry::new()), []).0.snapshot();
        let (cluster, placed) = DryRun::new(self, cluster, nothing, &pods).finish();
        *state = cluster.state;
        pods.iter()
            .zip(placed)
            .map(|(pod, placed)| decision(pod, placed, state.nodes.len()))
            .collect()
    }
}

/// [`SchedulerProfile::plan`] for a [`Profile`].
#[deprecated(note = "use `SchedulerProfile::plan_objects`")]
pub fn plan(state: &mut ClusterState, pods: Vec<PodInfo>, profile: &Profile) -> Vec<Decision> {
    SchedulerProfile::from(profile.clone()).plan(state, pods)
}

fn decision(pod: &PodEntry, placed: Placed, nodes: usize) -> Decision {
    let pod = PodInfo::clone(&pod.info);
    let everywhere =
        |why: &str| Unschedulable { nodes, reasons: [(Refusal(why.to_owned()), nodes)].into() };
    let (why, room) = match placed {
        Placed::Bound(node) => return Decision::Bind { pod, node },
        Placed::Reserved => (everywhere(Placed::RESERVED), None),
        Placed::Pending(verdict, room) => {
            (verdict.other.as_deref().map_or_else(|| verdict.why.clone(), everywhere), room)
        }
    };
    Decision::Unschedulable { pod, why, room }
}
