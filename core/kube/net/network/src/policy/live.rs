//! Keeps a [`PolicyTable`] up to date. A changed pod costs its own policy, and those of the pods whose rules refer to it.

use super::budget::Budget;
use super::namespace::{NamespacePolicies, Stale};
use super::nodes::Nodes;
use super::read::{EGRESS, INGRESS};
use super::sources::{Changed, Sources};
use super::{PodPolicy, PolicyTable, Ranges, concerns_nodes, is_complete};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// A table, with what it was derived from.
#[derive(Debug, Default)]
pub(super) struct LiveTable {
    pub(super) table: PolicyTable,
    sources: Sources,
    namespaces: BTreeMap<String, NamespacePolicies>,
    /// Addresses for pods that no known pod has.
    unknown: Ranges,
    is_changed: bool,
    /// Whether pods on a shared network count.
    with_loopback: bool,
}

impl LiveTable {
    pub(super) fn new(snapshot: &Snapshot, sources: Sources) -> Self {
        let mut live = Self { sources, ..Self::default() };
        live.apply(snapshot, &[]);
        live
    }

    /// A table in which pods can have loopback addresses.
    pub(super) fn with_loopback(snapshot: &Snapshot) -> Self {
        let mut live =
            Self { sources: Sources::read(snapshot), with_loopback: true, ..Self::default() };
        live.apply(snapshot, &[]);
        live
    }

    /// Applies the changes that have led to a snapshot. Returns whether the table may have changed.
    pub(super) fn apply(&mut self, snapshot: &Snapshot, changes: &[CacheChange]) -> bool {
        self.sources.apply(snapshot, changes);
        let mut changed = std::mem::take(&mut self.sources.changed);
        let any = !self.sources.policies().all.is_empty();
        changed.all |= any != self.table.any;
        if any && (changed.all || changes.iter().any(concerns_nodes)) {
            let read = if self.with_loopback { Nodes::read_with_loopback } else { Nodes::read };
            let nodes = Arc::new(read(snapshot));
            changed.all |= nodes != self.table.nodes;
            self.sources.peers.aggregate_mut().nodes = nodes;
        }
        let stale = self.stale(&changed).unwrap_or_else(|| self.reset(any));
        let mut addresses = BTreeSet::new();
        for (key, former) in &changed.pods {
            addresses.extend(former.iter().chain(self.sources.pod(key)).filter_map(|pod| pod.ip));
        }
        self.update_unknown(&addresses);
        for (name, stale) in stale {
            let namespace = self.namespaces.entry(name.clone()).or_default();
            for (pod, policy) in namespace.update(&name, &self.sources, &stale) {
                addresses.extend(self.sources.pod(&pod).and_then(|pod| pod.ip));
                self.set_policy(&pod, policy);
            }
            if !self.sources.policies().by_namespace.contains_key(&name) {
                self.namespaces.remove(&name);
            }
        }
        addresses.into_iter().for_each(|address| self.update_owner(address));
        let was_whole = std::mem::replace(&mut self.table.whole, is_complete(snapshot));
        std::mem::take(&mut self.is_changed) || was_whole != self.table.whole
    }

    /// What to evaluate in each namespace; `None` for everything.
    fn stale(&self, changed: &Changed) -> Option<BTreeMap<String, Stale>> {
        if changed.all {
            return None;
        }
        let namespace = |key: &ObjectKey| key.namespace.clone().unwrap_or_default();
        let peers = self.sources.peers();
        let mut budget = Budget::new(peers.count());
        let mut stale = BTreeMap::<String, Stale>::new();
        for key in changed.policies.keys() {
            stale.entry(namespace(key)).or_default().policies.insert(Arc::clone(key));
        }
        for (key, former) in &changed.pods {
            let own = namespace(key);
            let labels = peers.namespace_labels(&own);
            let former_labels = changed.namespaces.get(&own).unwrap_or(labels);
            for (pod, labels) in [(former.as_ref(), former_labels), (self.sources.pod(key), labels)]
            {
                let Some(pod) = pod.filter(|pod| pod.ip.is_some()) else { continue };
                for policy in self.sources.policies().referring(pod, labels, &mut budget)? {
                    stale.entry(namespace(&policy)).or_default().rules.insert(policy);
                }
            }
            if self.namespaces.contains_key(&own) {
                stale.entry(own).or_default().pods.insert(Arc::clone(key));
            }
        }
        Some(stale)
    }

    /// Forgets all results, and returns the namespaces that have policies.
    fn reset(&mut self, any: bool) -> BTreeMap<String, Stale> {
        let peers = self.sources.peers();
        self.table = PolicyTable { any, nodes: Arc::clone(&peers.nodes), ..PolicyTable::default() };
        self.unknown = peers.nodes.unknown(peers.all().filter_map(|pod| peers.address(pod)));
        self.namespaces.clear();
        self.is_changed = true;
        let namespaces = self.sources.policies().by_namespace.keys();
        namespaces.map(|name| (name.clone(), Stale::default())).collect()
    }

    fn set_policy(&mut self, pod: &ObjectKey, policy: Option<Arc<PodPolicy>>) {
        self.is_changed |= self.table.pods.get(pod) != policy.as_ref();
        if let Some(policy) = policy {
            self.table.pods.insert_mut(pod.clone(), policy);
        } else {
            self.table.pods.remove_mut(pod);
        }
    }

    /// Of several selected pods with one address, the last counts.
    fn update_owner(&mut self, address: Ipv4Addr) {
        let mut pods = self.sources.peers().at(address).map(|pod| &*pod.key);
        let owner = pods.rfind(|pod| self.table.of(pod).is_some());
        if owner == self.table.addresses.get(&address) {
            return;
        }
        self.is_changed = true;
        if let Some(owner) = owner {
            self.table.addresses.insert_mut(address, owner.clone());
        } else {
            self.table.addresses.remove_mut(&address);
        }
    }

    fn update_unknown(&mut self, changed: &BTreeSet<Ipv4Addr>) {
        let peers = self.sources.peers();
        let is_free =
            |ip: &Ipv4Addr| peers.nodes.is_assignable(*ip) && peers.at(*ip).next().is_none();
        let free: Ranges = changed.iter().copied().filter(is_free).collect();
        self.unknown = self.unknown.without(&changed.iter().copied().collect()).union(&free);
        let table = &mut self.table;
        for (direction, ranges) in
            [(INGRESS, &mut table.unknown_endpoints), (EGRESS, &mut table.unknown)]
        {
            let is_restricted = self.sources.policies().by_direction.contains_key(&direction);
            let wanted = if is_restricted { self.unknown.clone() } else { Ranges::default() };
            self.is_changed |= *ranges != wanted;
            *ranges = wanted;
        }
    }
}
