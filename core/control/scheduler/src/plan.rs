//! Decides on which node each pending pod runs. Pure.

use crate::cluster::Cluster;
use crate::entry::PodEntry;
use crate::planner::{Outcome, Planner};
use crate::{ClusterState, Nomination, PodInfo, Profile, Refusal, SchedulerProfile};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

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

/// Why no node can take a pod: the reasons, each with the number of nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unschedulable {
    /// Number of nodes.
    pub nodes: usize,
    /// Nodes by reason.
    pub reasons: BTreeMap<Refusal, usize>,
}

impl fmt::Display for Unschedulable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0/{} nodes are available", self.nodes)?;
        let mut separator = ": ";
        for (reason, count) in &self.reasons {
            write!(f, "{separator}{count} {}", reason.0)?;
            separator = ", ";
        }
        f.write_str(".")
    }
}

impl SchedulerProfile {
    /// Decides for every pod, in the given order. Each placed pod is added to the state, so that the
    /// pods of one batch cannot over-commit a node together.
    pub fn plan(&self, state: &mut ClusterState, pods: Vec<PodInfo>) -> Vec<Decision> {
        let mut cluster = Cluster::new(std::mem::take(state));
        let mut planner = Planner::new(self.clone());
        let mut decisions = Vec::with_capacity(pods.len());
        let mut pods = pods.into_iter().map(|pod| Arc::new(self.read(pod))).peekable();
        while let Some(first) = pods.next() {
            let mut group = vec![first];
            while let Some(alike) = pods.next_if(|next| next.group == group[0].group) {
                group.push(alike);
            }
            let decided = planner.place(&mut cluster, group);
            decisions.extend(decided.into_iter().map(|(pod, outcome)| decision(&pod, outcome)));
        }
        *state = cluster.state;
        decisions
    }
}

/// [`SchedulerProfile::plan`] for a [`Profile`].
pub fn plan(state: &mut ClusterState, pods: Vec<PodInfo>, profile: &Profile) -> Vec<Decision> {
    SchedulerProfile::from(profile.clone()).plan(state, pods)
}

fn decision(pod: &PodEntry, outcome: Outcome) -> Decision {
    let pod = PodInfo::clone(&pod.info);
    match outcome {
        Outcome::Node { name, .. } => Decision::Bind { pod, node: name },
        Outcome::Nowhere { verdict, nomination } => {
            Decision::Unschedulable { pod, why: verdict.why.clone(), room: nomination }
        }
    }
}

#[cfg(test)]
mod oracle;
#[cfg(test)]
mod random_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod wrapper_tests;
