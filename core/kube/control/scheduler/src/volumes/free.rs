//! The volumes that a claim could be bound to. They are indexed by node label, because each of
//! thousands of nodes may have disks of its own.

use super::Volume;
use crate::NodeInfo;
use quorate_kinds::volume_preference;
use std::collections::BTreeMap;

/// Volumes by their rank, the best first.
type Ranked<'v> = Vec<(usize, &'v Volume)>;

/// The available volumes that satisfy a claim.
#[derive(Debug, Default)]
pub(super) struct FreeVolumes<'v> {
    /// Volumes that are accessible only from nodes with a certain label, by its name and value.
    by_label: BTreeMap<&'v str, BTreeMap<&'v str, Ranked<'v>>>,
    others: Ranked<'v>,
}

impl<'v> FreeVolumes<'v> {
    pub(super) fn new(mut volumes: Vec<&'v Volume>) -> Self {
        volumes.sort_by_cached_key(|volume| volume_preference(&volume.object));
        let mut free = Self::default();
        for (rank, volume) in volumes.into_iter().enumerate() {
            let alike = match volume.label() {
                Some((label, value)) => {
                    free.by_label.entry(label).or_default().entry(value).or_default()
                }
                None => &mut free.others,
            };
            alike.push((rank, volume));
        }
        free
    }

    /// The best volume that is accessible from the node and that no other claim of the pod takes.
    pub(super) fn best(&self, node: &NodeInfo, taken: &[&str]) -> Option<&'v Volume> {
        let near = self.by_label.iter().filter_map(|(label, volumes)| {
            let value = node.labels.get(*label)?;
            volumes.get(value.as_str())
        });
        let first = |volumes: &Ranked<'v>| {
            let is_free = |volume: &Volume| !taken.contains(&volume.name());
            let mut all = volumes.iter().copied();
            all.find(|(_, volume)| volume.is_reached_from(node) && is_free(volume))
        };
        let found = near.chain([&self.others]).filter_map(first);
        found.min_by_key(|(rank, _)| *rank).map(|(_, volume)| volume)
    }
}
