//! The servers of a plan, by the positions that the planner knows them by, with their present loads.

use super::room::{Room, Size, Usage};
use crate::InstanceInfo;
use crate::holdings::HeldByOthers;
use crate::item::Item;
use crate::records::{Record, Records};
use quorate_types::LeaseId;
use std::collections::BTreeMap;

pub(super) struct Servers {
    pub(super) records: Vec<Record>,
    pub(super) infos: Vec<InstanceInfo>,
    positions: BTreeMap<LeaseId, usize>,
    /// The position of the newest record of each name.
    names: BTreeMap<String, usize>,
    /// A replica that moves counts on both sides.
    loads: Vec<Usage>,
}

impl Servers {
    pub(super) fn new(all: &Records, held: &HeldByOthers) -> Self {
        let newest = all.by_name();
        let mut records: Vec<Record> = all.iter().cloned().collect();
        records.sort_by_key(|record| record.created);
        let mut infos = Vec::new();
        for record in &records {
            let mut info = (*record.info).clone();
            // An instance that has restarted leaves its former record behind for a lease.
            info.draining |= newest[info.name.as_str()].lease != record.lease;
            info.held_by_others = held.get(&record.lease).cloned().unwrap_or_default();
            infos.push(info);
        }
        let positions = records.iter().map(|record| record.lease).zip(0..).collect();
        let names = infos.iter().map(|info| info.name.clone()).zip(0..).collect();
        Self { loads: vec![Usage::default(); records.len()], records, infos, positions, names }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.names.contains_key(name)
    }

    /// The server of this name, unless it is draining.
    pub(super) fn accepting(&self, name: &str) -> Option<usize> {
        self.names.get(name).copied().filter(|server| !self.infos[*server].draining)
    }

    pub(super) fn position(&self, lease: LeaseId) -> Option<usize> {
        self.positions.get(&lease).copied()
    }

    /// Where the replicas of an item are once its move is done.
    pub(super) fn owners(&self, item: &Item, replicas: usize) -> Vec<Option<usize>> {
        (0..).take(replicas).map(|replica| self.owner(item, replica)).collect()
    }

    pub(super) fn owner(&self, item: &Item, replica: u8) -> Option<usize> {
        let successor = item.successor(replica).and_then(|moving| self.position(moving.lease));
        successor.or_else(|| self.position(item.grant(replica)?.lease))
    }

    pub(super) fn add_load(&mut self, item: &Item, size: &Size) {
        for at in item.holders().filter_map(|lease| self.positions.get(&lease)) {
            self.loads[*at].add(size);
        }
    }

    pub(super) fn remove_load(&mut self, item: &Item, size: &Size) {
        for at in item.holders().filter_map(|lease| self.positions.get(&lease)) {
            self.loads[*at].remove(size);
        }
    }

    pub(super) fn room(&self) -> Room<'_> {
        Room::new(&self.infos, &self.loads)
    }
}
