//! Which nodes need each pod of a [`view`](super::view), kept up to date change by change.
//!
//! A node enforces the policies of its own pods, which name peers, and its proxies check those of endpoints. Any other
//! pod reaches it only through the rules of these, or masqueraded.
//!
//! Invariant: leaving a pod out allows no connection, because proxies avoid endpoints whose pods they do not know.
//! Where the budget does not suffice to tell, more nodes get a pod.

use super::budget::Budget;
use super::peers::{Key, Peer};
use super::policies::Policy;
use super::sources::{Changed, Sources};
use quorate_kinds::EndpointSlice;
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::derived::{Multimap, Relation};
use quorate_resources::{Kind, Object};
use quorate_types::ObjectKey;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

pub(super) type NodeNames = Arc<BTreeSet<String>>;

/// The nodes that need one pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audience {
    pub(super) own: Option<String>,
    pub(super) is_everybody: bool,
    /// For each policy that refers to the pod, the nodes of the pods that it selects.
    pub(super) others: Vec<NodeNames>,
}

impl Audience {
    /// Whether the pod is on one of these nodes.
    #[must_use]
    pub fn is_on(&self, nodes: &BTreeSet<String>) -> bool {
        self.own.as_ref().is_some_and(|node| nodes.contains(node))
    }

    /// Whether one of these nodes needs it as a peer or an endpoint.
    #[must_use]
    pub fn includes(&self, nodes: &BTreeSet<String>) -> bool {
        self.is_everybody || self.others.iter().any(|others| !others.is_disjoint(nodes))
    }
}

/// The audiences of all pods.
#[derive(Debug, Default)]
pub struct Audiences {
    pub(super) sources: Sources,
    /// The addresses in each EndpointSlice, ready or not.
    endpoints: Relation<Key, Ipv4Addr>,
    /// By policy. Policies without peers are left out, and those that exceed the budget.
    hosts: BTreeMap<Key, Hosts>,
}

/// Where the pods are that a policy selects.
#[derive(Debug, Default)]
struct Hosts {
    pods: Multimap<String, Key>,
    nodes: NodeNames,
}

impl Audiences {
    /// Reads them from a snapshot. If there are no policies, no other objects are read.
    #[must_use]
    pub fn read(snapshot: &Snapshot) -> Self {
        let mut audiences = Self { sources: Sources::read(snapshot), ..Self::default() };
        audiences.apply(snapshot, &[]);
        audiences
    }

    /// The audience of a pod.
    #[must_use]
    pub fn of(&self, pod: &ObjectKey) -> Audience {
        let Some(pod) = self.sources.pod(pod) else { return Audience::default() };
        let own = Audience { own: pod.node.clone(), ..Audience::default() };
        // Whether a pod can have its address is for the node to judge.
        let Some(address) = self.sources.peers().address(pod) else { return own };
        let others = if self.endpoints.is_target(&address) { None } else { self.others(pod) };
        Audience { is_everybody: others.is_none(), others: others.unwrap_or_default(), ..own }
    }

    /// Applies the changes that have led to a snapshot. Returns the pods whose audience may have changed; `None` for all.
    pub fn apply(
        &mut self,
        snapshot: &Snapshot,
        changes: &[CacheChange],
    ) -> Option<BTreeSet<Arc<ObjectKey>>> {
        self.sources.apply(snapshot, changes);
        let changed = std::mem::take(&mut self.sources.changed);
        let pods = if changed.all { None } else { self.update(&changed, changes) };
        if pods.is_none() {
            self.reset(snapshot);
        }
        pods
    }

    fn others(&self, pod: &Peer) -> Option<Vec<NodeNames>> {
        let labels = self.sources.peers().namespace_labels(pod.namespace());
        let policies = self.sources.policies().referring(pod, labels, &mut Budget::of_one_pod())?;
        policies.iter().map(|key| Some(Arc::clone(&self.hosts.get(key)?.nodes))).collect()
    }

    fn reset(&mut self, snapshot: &Snapshot) {
        self.hosts.clear();
        self.endpoints = Relation::default();
        let policies = self.sources.policies();
        if policies.all.is_empty() {
            return;
        }
        for slice in snapshot.scan(&EndpointSlice::group_kind()) {
            self.endpoints.set_targets(&Arc::new(slice.key()), addresses(&slice));
        }
        for namespace in policies.by_namespace.keys() {
            let mut budget = Budget::new(self.sources.peers().count());
            for key in policies.by_namespace.get(namespace) {
                let hosts = Hosts::of(&policies.all[key], &self.sources, &mut budget);
                self.hosts.extend(hosts.map(|hosts| (Arc::clone(key), hosts)));
            }
        }
    }

    fn update(&mut self, changed: &Changed, changes: &[CacheChange]) -> Option<BTreeSet<Key>> {
        let mut budget = Budget::new(self.sources.peers().count());
        let moved = self.move_pods(changed, &mut budget)?;
        let peers = self.sources.peers();
        let policies = self.sources.policies();
        let mut affected: Vec<&Arc<Policy>> = moved.iter().map(|key| &policies.all[key]).collect();
        for (key, former) in &changed.policies {
            let policy = policies.all.get(key);
            let hosts = policy.and_then(|policy| Hosts::of(policy, &self.sources, &mut budget));
            self.hosts.remove(key);
            self.hosts.extend(hosts.map(|hosts| (Arc::clone(key), hosts)));
            affected.extend(former.iter().chain(policy));
        }
        let mut pods: Vec<&Arc<Peer>> = Vec::new();
        for policy in affected {
            for selector in &policy.peers {
                pods.extend(peers.select(policy.namespace(), selector, &mut budget)?);
            }
        }
        let slices = EndpointSlice::group_kind();
        for change in changes {
            if change.kind == slices && !policies.all.is_empty() {
                let new = change.new.as_deref().map(addresses).unwrap_or_default();
                let old =
                    self.endpoints.set_targets(&Arc::new(change.key.clone()), new.iter().copied());
                pods.extend(old.symmetric_difference(&new).flat_map(|address| peers.at(*address)));
            }
        }
        Some(pods.into_iter().map(|pod| &pod.key).chain(changed.pods.keys()).cloned().collect())
    }

    /// Updates the hosts for changed pods. Returns the policies whose nodes have changed.
    fn move_pods(&mut self, changed: &Changed, budget: &mut Budget) -> Option<BTreeSet<Key>> {
        let mut touched = BTreeSet::new();
        for (key, former) in &changed.pods {
            for (pod, exists) in [(former.as_ref(), false), (self.sources.pod(key), true)] {
                let Some(pod) = pod else { continue };
                let Some(node) = &pod.node else { continue };
                for policy in self.sources.policies().selecting(pod, budget)? {
                    let Some(hosts) = self.hosts.get_mut(&policy) else { continue };
                    if exists {
                        hosts.pods.insert(node.clone(), Arc::clone(key));
                    } else {
                        hosts.pods.remove(node, key);
                    }
                    touched.insert((policy, node));
                }
            }
        }
        let mut moved = BTreeSet::new();
        for (policy, node) in touched {
            if let Some(hosts) = self.hosts.get_mut(&policy)
                && hosts.pods.contains_key(node) != hosts.nodes.contains(node)
            {
                hosts.nodes = Arc::new(hosts.pods.keys().cloned().collect());
                moved.insert(policy);
            }
        }
        Some(moved)
    }
}

impl Hosts {
    fn of(policy: &Policy, sources: &Sources, budget: &mut Budget) -> Option<Self> {
        if policy.peers.is_empty() {
            return None;
        }
        let mut pods = Multimap::<String, Key>::default();
        for pod in sources.peers().subjects(policy, budget)? {
            if let Some(node) = &pod.node {
                pods.insert(node.clone(), Arc::clone(&pod.key));
            }
        }
        let nodes = Arc::new(pods.keys().cloned().collect());
        Some(Self { pods, nodes })
    }
}

fn addresses(slice: &Object) -> BTreeSet<Ipv4Addr> {
    let endpoints = slice.pointer("/endpoints").and_then(Value::as_array).into_iter().flatten();
    let addresses = endpoints.filter_map(|endpoint| endpoint["addresses"].as_array()).flatten();
    addresses.filter_map(|address| address.as_str()?.parse().ok()).collect()
}
