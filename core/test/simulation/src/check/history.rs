//! Never two clusters.
//!
//! Ids alone would miss a cluster that has split. So all instances also increment one counter, which must never return
//! a value twice, or go back.

use quorate_runtime::ClusterId;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(crate) struct History {
    current: Option<ClusterId>,
    /// The clusters that a restore has replaced.
    superseded: BTreeSet<ClusterId>,
    /// The values that each cluster's counter has returned.
    counted: BTreeMap<ClusterId, BTreeSet<u64>>,
}

impl History {
    pub(crate) fn add_cluster(&mut self, id: ClusterId) -> Result<(), String> {
        if self.is_superseded(id) {
            return Ok(());
        }
        let first = *self.current.get_or_insert(id);
        if first != id {
            return Err(format!("there are two clusters, {first} and {id}"));
        }
        Ok(())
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
