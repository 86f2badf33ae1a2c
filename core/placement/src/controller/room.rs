//! What the servers have free at present, while tasks that are to end still hold theirs. Pure.

use crate::InstanceInfo;
use quorate_planner::unstable::Amounts;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What one replica of an item takes.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Size {
    pub(super) weight: u64,
    pub(super) needs: Option<Arc<Amounts>>,
}

/// What replicas take on one server.
#[derive(Clone, Default)]
pub(super) struct Usage {
    weight: u128,
    resources: BTreeMap<String, u128>,
}

/// The room that is left during one batch of steps.
pub(super) struct Room<'a> {
    infos: &'a [InstanceInfo],
    present: &'a [Usage],
    /// With what the batch takes, for the servers that it has looked at.
    planned: BTreeMap<usize, Usage>,
}

impl Size {
    fn needs(&self) -> impl Iterator<Item = (&String, u128)> {
        let needs = self.needs.iter().flat_map(|needs| needs.iter());
        needs.map(|(resource, amount)| (resource, u128::from(*amount)))
    }
}

impl Usage {
    pub(super) fn add(&mut self, size: &Size) {
        self.weight += u128::from(size.weight);
        for (resource, amount) in size.needs() {
            *self.resources.entry(resource.clone()).or_default() += amount;
        }
    }

    pub(super) fn remove(&mut self, size: &Size) {
        self.weight -= u128::from(size.weight);
        for (resource, amount) in size.needs() {
            if let Some(used) = self.resources.get_mut(resource) {
                *used -= amount;
            }
        }
    }

    fn has_room(&self, info: &InstanceInfo, size: &Size) -> bool {
        let is_within = |limit: Option<u64>, total| limit.is_none_or(|it| total <= u128::from(it));
        is_within(info.capacity, self.weight + u128::from(size.weight))
            && size.needs().all(|(resource, amount)| {
                let used = self.resources.get(resource).copied().unwrap_or(0);
                let held = info.held_by_others.get(resource).copied().unwrap_or(0);
                is_within(info.limit_of(resource), used + u128::from(held) + amount)
            })
    }
}

impl<'a> Room<'a> {
    pub(super) fn new(infos: &'a [InstanceInfo], present: &'a [Usage]) -> Self {
        Self { infos, present, planned: BTreeMap::new() }
    }

    /// Takes the room for one replica, if it is there.
    pub(super) fn take(&mut self, server: usize, size: &Size) -> bool {
        let usage = self.planned.entry(server).or_insert_with(|| self.present[server].clone());
        let fits = usage.has_room(&self.infos[server], size);
        if fits {
            usage.add(size);
        }
        fits
    }
}
