//! The pods on nodes, counted by controller, gang and priority.

use super::Domains;
use super::node_ids::NodeId;
use super::replicas::Replicas;
use crate::model::entry::PodEntry;
use crate::signature::Signature;
use quorate_types::Uid;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Counts of the pods on nodes.
#[derive(Debug, Default)]
pub(super) struct Memberships {
    pub(super) controllers: HashMap<Uid, Replicas>,
    /// The number of pods of each gang.
    pub(super) gangs: HashMap<Signature, usize>,
    /// The number of pods of each priority.
    pub(super) priorities: BTreeMap<i32, usize>,
}

impl Memberships {
    /// Adds a pod on the node at this position. `zones` are the current zones, if known.
    pub(super) fn add(
        &mut self,
        pod: &PodEntry,
        node: NodeId,
        at: usize,
        zones: Option<&Arc<Domains>>,
    ) {
        if let Some(controller) = &pod.info.controller {
            match self.controllers.get_mut(controller) {
                Some(replicas) => replicas.add(node, at, zones),
                // The uid is copied only for the controller's first pod.
                None => {
                    self.controllers.entry(controller.clone()).or_default().add(node, at, zones);
                }
            }
        }
        *self.priorities.entry(pod.info.priority).or_insert(0) += 1;
        if let Some(member) = &pod.gang {
            *self.gangs.entry(member.id).or_insert(0) += 1;
        }
    }

    /// Removes a pod.
    pub(super) fn remove(
        &mut self,
        pod: &PodEntry,
        node: NodeId,
        at: usize,
        zones: Option<&Arc<Domains>>,
    ) {
        if let Some(controller) = &pod.info.controller
            && let Some(replicas) = self.controllers.get_mut(controller)
        {
            replicas.remove(node, at, zones);
            if replicas.is_empty() {
                self.controllers.remove(controller);
            }
        }
        if let Some(equals) = self.priorities.get_mut(&pod.info.priority) {
            *equals -= 1;
            if *equals == 0 {
                self.priorities.remove(&pod.info.priority);
            }
        }
        if let Some(member) = &pod.gang
            && let Some(members) = self.gangs.get_mut(&member.id)
        {
            *members -= 1;
            if *members == 0 {
                self.gangs.remove(&member.id);
            }
        }
    }
}
