//! The capacity and the allocatable amounts in the Node object: the agent's own, and extended
//! resources that others have added to the capacity.

use crate::base::capacity::{Amounts, extended_resources, listed};
use crate::context::NodeContext;
use quorate_resources::Object;
use quorate_resources::pod::is_extended_resource;
use quorate_seams::sync::Mutex;
use quorate_types::Quantity;
use std::collections::BTreeSet;

/// The annotation with the extended resources that the agent offers itself. By it, a later agent that
/// no longer offers one can tell it from those of others.
const OFFERED: &str = "quorate.dev/offered-resources";

/// Computes the amounts in the Node object.
#[derive(Debug, Default)]
pub(super) struct NodeAmounts {
    /// What earlier agents have offered, until a status of this one is written.
    former: Mutex<BTreeSet<String>>,
}

impl NodeAmounts {
    /// Updates the annotation of a Node object.
    pub(super) fn annotate(&self, node: &NodeContext, object: &mut Object) {
        let annotations = &mut object.metadata.annotations;
        let before = annotations.remove(OFFERED).unwrap_or_default();
        self.former.lock().extend(before.split_terminator(',').map(str::to_owned));
        let own = node.capacity.keys().map(String::as_str);
        let own: Vec<&str> = own.filter(|name| is_extended_resource(name)).collect();
        if !own.is_empty() {
            annotations.insert(OFFERED.to_owned(), own.join(","));
        }
    }

    /// The capacity and the allocatable amounts that a Node object should have.
    pub(super) fn of(&self, node: &NodeContext, object: &Object) -> [Amounts; 2] {
        let (mut added, former) = (extended_resources(object), self.former.lock());
        added.retain(|name, _| !former.contains(name));
        let devices = node.devices.lock();
        [(&node.capacity, 0), (&node.allocatable, 1)].map(|(own, at)| {
            let devices = devices
                .iter()
                .map(|(name, counts)| (name.clone(), Quantity::from_units(counts[at].into())));
            added.clone().into_iter().chain(devices).chain(own.clone()).collect()
        })
    }

    /// Whether a Node object has them.
    pub(super) fn are_shown(&self, node: &NodeContext, object: &Object) -> bool {
        self.of(node, object) == ["capacity", "allocatable"].map(|list| listed(object, list))
    }

    /// Records that they have been written.
    pub(super) fn written(&self) {
        self.former.lock().clear();
    }
}
