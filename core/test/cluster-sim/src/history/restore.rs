//! Sets the history back to what a new incarnation begins with, and notes what the restore excuses.

use super::{WORKLOAD_KINDS, node_of, number};
use crate::cluster::State;
use quorate_resources::{Object, Registry, decode_stored};
use quorate_seams::Host;
use quorate_store::KeyValue;
use quorate_types::ClusterId;
use std::sync::Arc;
use std::time::Duration;

impl State {
    pub(crate) fn begin_incarnation(
        &mut self,
        id: ClusterId,
        registry: &Registry,
        stored: &[KeyValue],
    ) {
        self.note(&format!("INCARNATION {}", self.incarnations.len()));
        self.incarnations.push(id);
        self.founder = None;
        if self.incarnations.len() == 1 {
            return;
        }
        let history = &mut self.history;
        let former = std::mem::take(&mut history.objects).remove("Pod").unwrap_or_default();
        let objects = stored.iter().filter(|kv| registry.parse_storage_key(&kv.key).is_some());
        for object in objects.filter_map(|kv| decode_stored(kv).ok()) {
            let name = object.metadata.name.clone();
            let is_same = |old: &Arc<Object>| {
                old.metadata.uid == object.metadata.uid
                    && node_of(old) == node_of(&object)
                    && !old.metadata.is_deleting()
            };
            if object.kind == "Pod"
                && (history.has_old_majority || !former.get(&name).is_some_and(is_same))
            {
                history.rolled_back.extend(object.metadata.uid.clone());
            }
            if object.kind == "Node" || WORKLOAD_KINDS.contains(&object.kind.as_str()) {
                history
                    .objects
                    .entry(object.kind.clone())
                    .or_default()
                    .insert(name, Arc::new(object));
            }
        }
        for name in self.plan.workloads.iter().map(|workload| workload.name) {
            let told = |job: &Arc<Object>| {
                (number(job, "/status/succeeded"), number(job, "/status/failed"))
            };
            history.counted.insert(name, history.get("Job", name).map(told).unwrap_or_default());
        }
        for (host, machine) in &self.machines {
            // The backup may say that the node is lost.
            history.renewals.insert(machine.name.clone(), vec![Duration::ZERO]);
            if history.get("Node", &machine.name).is_none() {
                history.unknown.insert(*host);
            }
        }
    }

    /// A machine that was declared off before it had heard of a restore may return to the old servers.
    pub(crate) fn note_retirement(&mut self, host: Host) {
        if self.history.has_old_majority
            && self.machines[&host].incarnation + 1 < self.incarnations.len()
        {
            self.history.unknown.insert(host);
        }
    }
}
