//! Follows the policies, pods and namespaces of a cache, and records which of them have changed.

use super::peers::{Key, Labels, Peer, Peers};
use super::policies::{Policies, Policy};
use quorate_kinds::{Namespace, NetworkPolicy, Pod};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::derived::Derived;
use quorate_resources::{Kind, Object};
use quorate_types::ObjectKey;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What policies are evaluated from. Without policies it is empty.
#[derive(Debug, Default)]
pub(super) struct Sources {
    pub(super) peers: Derived<Peers, ObjectKey>,
    policies: Derived<Policies, ObjectKey>,
    is_active: bool,
    pub(super) changed: Changed,
}

/// The objects that have changed since this was last taken, each in its former state.
#[derive(Debug, Default)]
pub(super) struct Changed {
    /// Whether everything has to be evaluated again.
    pub(super) all: bool,
    pub(super) policies: BTreeMap<Key, Option<Arc<Policy>>>,
    /// They include the pods of changed namespaces.
    pub(super) pods: BTreeMap<Key, Option<Arc<Peer>>>,
    pub(super) namespaces: BTreeMap<String, Labels>,
}

impl Sources {
    pub(super) fn read(snapshot: &Snapshot) -> Self {
        Self::with_pods(snapshot, snapshot.scan(&Pod::group_kind()))
    }

    pub(super) fn with_pods(snapshot: &Snapshot, pods: impl Iterator<Item = Arc<Object>>) -> Self {
        let is_active = snapshot.has_any(&NetworkPolicy::group_kind());
        let changed = Changed { all: true, ..Changed::default() };
        let mut sources = Self { is_active, changed, ..Self::default() };
        if !is_active {
            return sources;
        }
        for policy in snapshot.scan(&NetworkPolicy::group_kind()) {
            sources.policies.update(policy.key(), Some(&policy));
        }
        for pod in pods {
            sources.peers.update(pod.key(), Some(&pod));
        }
        for namespace in snapshot.scan(&Namespace::group_kind()) {
            let metadata = &namespace.metadata;
            sources.peers.aggregate_mut().set_namespace(&metadata.name, Some(&metadata.labels));
        }
        sources
    }

    /// Applies the changes that have led to a snapshot.
    pub(super) fn apply(&mut self, snapshot: &Snapshot, changes: &[CacheChange]) {
        if self.is_active != snapshot.has_any(&NetworkPolicy::group_kind()) {
            *self = Self::read(snapshot);
        } else if self.is_active {
            changes.iter().for_each(|change| self.apply_one(change));
        }
    }

    pub(super) fn peers(&self) -> &Peers {
        self.peers.aggregate()
    }

    pub(super) fn policies(&self) -> &Policies {
        self.policies.aggregate()
    }

    pub(super) fn pod(&self, key: &ObjectKey) -> Option<&Arc<Peer>> {
        self.peers.part(key)
    }

    fn apply_one(&mut self, change: &CacheChange) {
        let key = &change.key;
        let object = change.new.as_deref();
        match (change.kind.group.as_str(), change.kind.kind.as_str()) {
            ("networking.k8s.io", "NetworkPolicy") => {
                let former = self.policies.part(key).cloned();
                if self.policies.update(key.clone(), object) {
                    self.changed.policies.entry(Arc::new(key.clone())).or_insert(former);
                }
            }
            ("", "Pod") => {
                let former = self.peers.part(key).cloned();
                if self.peers.update(key.clone(), object) {
                    self.changed.pods.entry(Arc::new(key.clone())).or_insert(former);
                }
            }
            ("", "Namespace") => {
                let peers = self.peers.aggregate_mut();
                let labels = object.map(|namespace| &namespace.metadata.labels);
                let former = peers.set_namespace(&key.name, labels);
                if former.as_ref() == labels {
                    return;
                }
                self.changed
                    .namespaces
                    .entry(key.name.clone())
                    .or_insert(former.unwrap_or_default());
                for pod in peers.of(&key.name) {
                    self.changed.pods.entry(Arc::clone(&pod.key)).or_insert(Some(Arc::clone(pod)));
                }
            }
            _ => {}
        }
    }
}
