//! The status of a daemon set.

use super::desired::ShouldRun;
use super::plan::{Daemon, NodePods};
use crate::objects::edit;
use serde_json::{Value, json};

/// Numbers of nodes, by the state of their pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    /// Nodes that should have a pod.
    pub(super) desired: i64,
    /// Of these, nodes that have one, and nodes whose pod is ready, updated and available.
    current: i64,
    ready: i64,
    updated: i64,
    available: i64,
    /// Nodes that have a pod but should not.
    misplaced: i64,
}

impl Counts {
    /// The numbers for one node.
    pub(super) fn of(node: &NodePods) -> Self {
        let pods: Vec<&Daemon> = node.pods.iter().filter(|pod| !pod.deleting).collect();
        let current = i64::from(!pods.is_empty());
        if node.wanted != ShouldRun::Yes {
            return Self { misplaced: current, ..Self::default() };
        }
        Self {
            desired: 1,
            current,
            ready: i64::from(pods.iter().any(|pod| pod.ready.is_some())),
            updated: i64::from(!pods.is_empty() && pods.iter().all(|pod| pod.current)),
            available: i64::from(pods.iter().any(|pod| pod.available)),
            misplaced: 0,
        }
    }

    /// Adds the numbers of a node, or removes them with a `sign` of -1.
    pub(super) fn add(&mut self, node: Self, sign: i64) {
        self.desired += sign * node.desired;
        self.current += sign * node.current;
        self.ready += sign * node.ready;
        self.updated += sign * node.updated;
        self.available += sign * node.available;
        self.misplaced += sign * node.misplaced;
    }
}

/// The status as JSON. As in Kubernetes, some counts of zero are left out.
pub(super) fn status(counts: Counts, generation: Option<i64>) -> Value {
    let mut status = json!({
        "desiredNumberScheduled": counts.desired,
        "currentNumberScheduled": counts.current,
        "numberMisscheduled": counts.misplaced,
        "numberReady": counts.ready,
    });
    let optional = [
        ("updatedNumberScheduled", counts.updated),
        ("numberAvailable", counts.available),
        ("numberUnavailable", counts.desired - counts.available),
    ];
    edit::set_counts(&mut status, optional, generation);
    status
}
