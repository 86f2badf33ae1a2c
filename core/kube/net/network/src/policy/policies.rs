//! Finds the policies that select a pod, and those whose rules refer to it.

use super::budget::Budget;
use super::decode::decode;
use super::peers::{Key, Labels, Peer, parse, weight};
use super::read::{EGRESS, INGRESS, concerns, named};
use crate::frontend::Protocol;
use quorate_kinds::NetworkPolicy;
use quorate_kinds::k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use quorate_resources::Object;
use quorate_resources::derived::{Aggregate, Multimap, SelectorIndex};
use quorate_types::Selector;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The scope of the pod selectors that come with a namespace selector. No namespace has such a name.
const ANY_NAMESPACE: &str = "*pods";
/// The scope of the namespace selectors that come without a pod selector.
const BY_NAMESPACE: &str = "*namespaces";

/// A policy with its parsed selectors.
#[derive(Debug)]
pub(super) struct Policy {
    pub(super) key: Key,
    pub(super) value: NetworkPolicy,
    /// The pods to which it applies; `None` if the selector is invalid.
    pub(super) subjects: Option<PodSelector>,
    /// The pods that its rules refer to.
    pub(super) peers: Vec<PodSelector>,
}

/// Some pods, as a policy describes them.
#[derive(Debug, Default)]
pub(super) struct PodSelector {
    /// `None` for the namespace of the policy.
    pub(super) namespaces: Option<Selector>,
    pub(super) pods: Selector,
    /// A named port that they must have.
    port: Option<(String, Protocol)>,
    /// The steps that it takes to compare a pod with it.
    pub(super) weight: usize,
}

/// All policies.
#[derive(Debug, Default)]
pub(super) struct Policies {
    pub(super) all: BTreeMap<Key, Arc<Policy>>,
    pub(super) by_namespace: Multimap<String, Key>,
    pub(super) by_direction: Multimap<&'static str, Key>,
    subjects: SelectorIndex<Key>,
    /// Each with its position in [`Policy::peers`].
    peers: SelectorIndex<(Key, usize)>,
}

impl Policy {
    pub(super) fn namespace(&self) -> &str {
        self.key.namespace.as_deref().unwrap_or_default()
    }

    fn directions(&self) -> impl Iterator<Item = &'static str> {
        [INGRESS, EGRESS].into_iter().filter(|direction| concerns(&self.value, direction))
    }
}

impl PodSelector {
    /// `None` for a block of addresses, and for an invalid selector.
    pub(super) fn of(peer: &NetworkPolicyPeer) -> Option<Self> {
        if peer.ip_block.is_some() {
            return None;
        }
        let namespaces = match &peer.namespace_selector {
            Some(selector) => Some(parse(Some(selector))?),
            None => None,
        };
        let pods = parse(peer.pod_selector.as_ref())?;
        let weight = weight(&pods) + namespaces.as_ref().map_or(0, weight);
        Some(Self { namespaces, pods, port: None, weight })
    }

    /// Whether a pod of one of its namespaces is meant.
    pub(super) fn matches(&self, pod: &Peer) -> bool {
        self.pods.matches_map(&pod.labels)
            && self.port.as_ref().is_none_or(|(name, protocol)| pod.port(name, *protocol).is_some())
    }

    fn index_key<'s>(&'s self, namespace: &'s str) -> (&'s str, &'s Selector) {
        match &self.namespaces {
            None => (namespace, &self.pods),
            Some(namespaces) if self.pods.is_empty() => (BY_NAMESPACE, namespaces),
            Some(_) => (ANY_NAMESPACE, &self.pods),
        }
    }
}

impl Policies {
    /// The policies that apply to a pod.
    pub(super) fn selecting(&self, pod: &Peer, budget: &mut Budget) -> Option<Vec<Key>> {
        let mut found = Vec::new();
        for key in self.subjects.candidates(pod.namespace(), &pod.labels) {
            let Some(subjects) = &self.all[key].subjects else { continue };
            budget.charge(subjects.weight)?;
            if subjects.matches(pod) {
                found.push(Arc::clone(key));
            }
        }
        Some(found)
    }

    /// The policies whose rules refer to a pod, in a namespace with these labels.
    pub(super) fn referring(
        &self,
        pod: &Peer,
        namespace: &Labels,
        budget: &mut Budget,
    ) -> Option<BTreeSet<Key>> {
        let scopes = [
            (pod.namespace(), &pod.labels),
            (ANY_NAMESPACE, &pod.labels),
            (BY_NAMESPACE, namespace),
        ];
        let mut found = BTreeSet::new();
        for (scope, labels) in scopes {
            for (key, at) in self.peers.candidates(scope, labels) {
                let peer = &self.all[key].peers[*at];
                budget.charge(peer.weight)?;
                if peer.matches(pod)
                    && peer.namespaces.as_ref().is_none_or(|it| it.matches_map(namespace))
                {
                    found.insert(Arc::clone(key));
                }
            }
        }
        Some(found)
    }

    fn insert(&mut self, policy: &Arc<Policy>) {
        let key = &policy.key;
        self.all.insert(Arc::clone(key), Arc::clone(policy));
        self.by_namespace.insert(policy.namespace().to_owned(), Arc::clone(key));
        for direction in policy.directions() {
            self.by_direction.insert(direction, Arc::clone(key));
        }
        if let Some(subjects) = &policy.subjects {
            self.subjects.insert(policy.namespace(), &subjects.pods, key);
        }
        for (at, peer) in policy.peers.iter().enumerate() {
            let (scope, selector) = peer.index_key(policy.namespace());
            self.peers.insert(scope, selector, &(Arc::clone(key), at));
        }
    }

    fn remove(&mut self, policy: &Policy) {
        let key = &policy.key;
        self.all.remove(key);
        self.by_namespace.remove(&policy.namespace().to_owned(), key);
        for direction in policy.directions() {
            self.by_direction.remove(&direction, key);
        }
        if let Some(subjects) = &policy.subjects {
            self.subjects.remove(policy.namespace(), &subjects.pods, key);
        }
        for (at, peer) in policy.peers.iter().enumerate() {
            let (scope, selector) = peer.index_key(policy.namespace());
            self.peers.remove(scope, selector, &(Arc::clone(key), at));
        }
    }
}

impl Aggregate for Policies {
    type Part = Arc<Policy>;

    fn derive(&self, object: &Object, _: Option<&Arc<Policy>>) -> Option<Arc<Policy>> {
        let value = decode(object);
        let subjects = parse(value.spec.as_ref().and_then(|spec| spec.pod_selector.as_ref()));
        let subjects = subjects.map(|pods| PodSelector {
            weight: weight(&pods),
            pods,
            ..PodSelector::default()
        });
        Some(Arc::new(Policy {
            key: Arc::new(object.key()),
            peers: peers(&value),
            value,
            subjects,
        }))
    }

    fn replace(&mut self, old: Option<&Arc<Policy>>, new: Option<&Arc<Policy>>) {
        if let Some(old) = old {
            self.remove(old);
        }
        if let Some(new) = new {
            self.insert(new);
        }
    }

    fn is_same(old: &Arc<Policy>, new: &Arc<Policy>) -> bool {
        old.value.spec == new.value.spec
    }
}

fn peers(policy: &NetworkPolicy) -> Vec<PodSelector> {
    let mut peers = Vec::new();
    for rule in policy.spec.iter().flat_map(|spec| &spec.ingress).flatten() {
        peers.extend(rule.from.iter().flatten().filter_map(PodSelector::of));
    }
    for rule in policy.spec.iter().flat_map(|spec| &spec.egress).flatten() {
        let to = rule.to.as_deref().unwrap_or_default();
        peers.extend(to.iter().filter_map(PodSelector::of));
        if to.is_empty() {
            // Without peers, a named port is that of any pod.
            let ports = rule.ports.iter().flatten().filter_map(named);
            peers.extend(ports.map(|(name, protocol)| PodSelector {
                namespaces: Some(Selector::everything()),
                pods: Selector::everything(),
                port: Some((name.to_owned(), protocol)),
                weight: 1,
            }));
        }
    }
    peers
}
