//! Where drivers have room for new volumes, according to their CSIStorageCapacity objects.
//!
//! As in Kubernetes, each claim is compared by itself. If a provisioner finds no room after all, it gives the claim
//! back to the scheduler.

use crate::NodeInfo;
use crate::placement::labels;
use quorate_kinds::{
    CSIDriver, CSIStorageCapacity, PersistentVolumeClaim, StorageClass, claimed_storage,
};
use quorate_reconcile::Snapshot;
use quorate_resources::{Kind, Typed};
use quorate_types::{GroupKind, ObjectKey, Quantity, Selector};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Capacities {
    /// The drivers that report their capacity. All others are taken to have room everywhere.
    drivers: BTreeSet<String>,
    pools: BTreeMap<ObjectKey, Pool>,
}

/// Storage of one class that some nodes reach.
#[derive(Debug)]
struct Pool {
    class: String,
    nodes: Selector,
    largest_volume: Quantity,
}

impl Capacities {
    /// Takes over the current state of an object. Returns whether it is of a kind that matters here.
    pub(super) fn follow(&mut self, all: &Snapshot, kind: &GroupKind, key: &ObjectKey) -> bool {
        if *kind == CSIDriver::group_kind() {
            let driver = all.object(kind, key);
            if driver
                .is_some_and(|it| it.pointer("/spec/storageCapacity") == Some(&Value::Bool(true)))
            {
                self.drivers.insert(key.name.clone());
            } else {
                self.drivers.remove(&key.name);
            }
        } else if *kind == CSIStorageCapacity::group_kind() {
            match all.get::<CSIStorageCapacity>(key).and_then(|it| Pool::read(&it)) {
                Some(pool) => self.pools.insert(key.clone(), pool),
                None => self.pools.remove(key),
            };
        } else {
            return false;
        }
        true
    }

    pub(super) fn has_room(
        &self,
        class: &Typed<StorageClass>,
        claim: &PersistentVolumeClaim,
        node: &NodeInfo,
    ) -> bool {
        if !self.drivers.contains(&class.provisioner) {
            return true;
        }
        let size = claimed_storage(claim);
        self.pools.values().any(|pool| {
            pool.largest_volume >= size
                && pool.class == class.metadata().name
                && pool.nodes.matches_map(&node.labels)
        })
    }
}

impl Pool {
    /// Without a size or a topology, it offers nothing.
    fn read(object: &CSIStorageCapacity) -> Option<Self> {
        let largest = object.maximum_volume_size.as_ref().or(object.capacity.as_ref())?;
        Some(Self {
            class: object.storage_class_name.clone(),
            nodes: labels(object.node_topology.as_ref())?,
            largest_volume: largest.0.parse().ok()?,
        })
    }
}
