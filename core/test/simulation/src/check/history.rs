//! Never two clusters.
//!
//! Ids alone would miss a cluster that has split. So all instances also increment one counter, which must never return
//! a value twice, or go back.

use quorate_runtime::ClusterId;
use quorate_seams::Host;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(crate) struct History {
    current: Option<ClusterId>,
    /// The hosts that have run a member, and still have their disks.
    hosts: BTreeSet<Host>,
    /// The clusters that a restore has replaced.
    superseded: BTreeSet<ClusterId>,
    /// The values that each cluster's counter has returned.
    counted: BTreeMap<ClusterId, BTreeSet<u64>>,
}

impl History {
    pub(crate) fn add_member(&mut self, host: Host, id: ClusterId) -> Result<(), String> {
        self.hosts.insert(host);
        if self.is_superseded(id) {
            return Ok(());
        }
        let first = *self.current.get_or_insert(id);
        if first != id {
            return Err(format!("there are two clusters, {first} and {id}"));
        }
        Ok(())
    }

    /// If the only founder that has entered loses its disk before the cluster has answered anybody, nothing is left of that
    /// founding, and the seeds may begin again.
    pub(crate) fn lose_disk(&mut self, host: Host) {
        self.hosts.remove(&host);
        if self.hosts.is_empty() && self.counted.values().all(BTreeSet::is_empty) {
            self.current = None;
        }
    }

    pub(crate) fn supersede(&mut self) {
        self.superseded.extend(self.current.take());
    }

    pub(crate) fn is_superseded(&self, id: ClusterId) -> bool {
        self.superseded.contains(&id)
    }

    pub(super) fn highest_count(&self, id: ClusterId) -> u64 {
        self.counted.get(&id).and_then(BTreeSet::last).copied().unwrap_or(0)
    }

    /// Records the answer to an increment that was sent when the counter had reached `before`.
    pub(super) fn add_count(
        &mut self,
        id: ClusterId,
        before: u64,
        count: u64,
    ) -> Result<(), String> {
        if self.is_superseded(id) {
            return Err(format!(
                "cluster {id} acknowledges a write after a restore has replaced it"
            ));
        }
        if count <= before {
            return Err(format!("a counter that had reached {before} was incremented to {count}"));
        }
        if !self.counted.entry(id).or_default().insert(count) {
            return Err(format!("a counter was incremented to {count} twice"));
        }
        Ok(())
    }
}
