//! The lines that nodes get. Each object is encoded once for all of them, and again only when it changes.

use super::line;
use bytes::Bytes;
use quorate_ingress::NodeView;
use quorate_kinds::{Namespace, NetworkPolicy, Pod, Service};
use quorate_network::DeclaredCidrs;
use quorate_network::policy::{self, Audience, Audiences};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{GroupKind, Kind, Object, ObjectKey};
use rpds::RedBlackTreeMapSync;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A reader that is more versions behind than this compares all lines.
const HISTORY: usize = 64;

type Id = (GroupKind, ObjectKey);
/// The nodes of a reader's machine; `None` if it wants all pods.
pub(super) type Machine = Option<BTreeSet<String>>;

/// The place of an object in a stream: objects come before those that refer to them, and namespaces last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Referent,
    /// A pod starts as soon as its node knows it, and needs its peers by then.
    OwnPod,
    Rule,
    Namespace,
}

/// One version of all lines. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct View {
    /// Pods have an audience.
    lines: RedBlackTreeMapSync<Id, (Bytes, Option<Audience>)>,
    version: usize,
    /// What each of the last versions has changed, the newest first.
    history: VecDeque<Arc<[Id]>>,
}

/// Derives each version from the last.
#[derive(Debug)]
pub(super) struct LiveView {
    pub(super) view: View,
    audiences: Audiences,
    ingresses: Option<NodeView>,
}

impl View {
    /// The lines that bring a reader from an older version to this one.
    pub(super) fn since(&self, old: &Self, machine: &Machine) -> Bytes {
        let behind = self.version - old.version;
        let ids: BTreeSet<&Id> = if behind <= self.history.len() {
            self.history.iter().take(behind).flat_map(|ids| ids.iter()).collect()
        } else {
            old.lines.keys().chain(self.lines.keys()).collect()
        };
        let mut removed = BTreeSet::new();
        let mut changed = BTreeMap::new();
        for id in ids {
            match (old.line(id, machine), self.line(id, machine)) {
                (Some((rank, _)), None) => {
                    removed.insert((rank, id));
                }
                (old, Some((rank, line))) if old != Some((rank, line)) => {
                    changed.insert((rank, id), line);
                }
                _ => {}
            }
        }
        let mut text = Vec::new();
        // Objects are removed before those that they refer to.
        for (_, (kind, key)) in removed.into_iter().rev() {
            let metadata = json!({ "name": key.name, "namespace": key.namespace });
            // Only an object with a version can be decoded; which one does not matter here.
            let version = if kind.group.is_empty() { "v1" } else { &format!("{}/v1", kind.group) };
            let gone = json!({ "apiVersion": version, "kind": kind.kind, "metadata": metadata });
            text.extend_from_slice(&line("-", &gone));
        }
        changed.into_values().for_each(|line| text.extend_from_slice(line));
        text.into()
    }

    /// The line of an object, if a reader needs it.
    fn line(&self, id: &Id, machine: &Machine) -> Option<(Rank, &Bytes)> {
        let (line, audience) = self.lines.get(id)?;
        let rank = match (id.0.kind.as_str(), audience, machine) {
            ("Namespace", ..) => Rank::Namespace,
            ("Ingress" | "NetworkPolicy", ..) => Rank::Rule,
            (_, Some(audience), Some(nodes)) if audience.is_on(nodes) => Rank::OwnPod,
            (_, Some(audience), Some(nodes)) if !audience.includes(nodes) => return None,
            _ => Rank::Referent,
        };
        Some((rank, line))
    }
}

impl LiveView {
    /// `ingresses`: whether nodes serve Ingresses.
    pub(super) fn read(snapshot: &Snapshot, ingresses: bool) -> Self {
        let mut ingresses = ingresses.then(|| NodeView::read(snapshot));
        let mut ids = ingresses.as_mut().map(|view| view.apply(snapshot, &[])).unwrap_or_default();
        ids.insert((Service::group_kind(), ObjectKey::namespaced("default", "kubernetes")));
        ids.extend(ids_of::<Namespace>(snapshot).chain(ids_of::<NetworkPolicy>(snapshot)));
        if has_policies(snapshot) {
            ids.extend(ids_of::<Pod>(snapshot));
        }
        let mut live =
            Self { view: View::default(), audiences: Audiences::read(snapshot), ingresses };
        for id in &ids {
            live.encode(snapshot, id);
        }
        live.view.version = 1;
        live
    }

    /// Applies the changes that have led to a snapshot. Returns whether there is a new version.
    pub(super) fn apply(&mut self, snapshot: &Snapshot, changes: &[CacheChange]) -> bool {
        let mut ids =
            self.ingresses.as_mut().map(|view| view.apply(snapshot, changes)).unwrap_or_default();
        ids.extend(
            changes
                .iter()
                .filter(|it| concerns(it, true))
                .map(|it| (it.kind.clone(), it.key.clone())),
        );
        if changes.iter().any(DeclaredCidrs::concerns) {
            ids.insert((Namespace::group_kind(), ObjectKey::cluster("default")));
        }
        let pods = self.audiences.apply(snapshot, changes).unwrap_or_else(|| {
            ids.extend(self.view.lines.keys().cloned().chain(ids_of::<Pod>(snapshot)));
            BTreeSet::new()
        });
        let mut changed: Vec<Id> = ids.into_iter().filter(|id| self.encode(snapshot, id)).collect();
        for pod in pods {
            let id = (Pod::group_kind(), ObjectKey::clone(&pod));
            if let Some((line, _)) = self.view.lines.get(&id)
                && self.put(&id, line.clone())
            {
                changed.push(id);
            }
        }
        if changed.is_empty() {
            return false;
        }
        self.view.version += 1;
        self.view.history.push_front(changed.into());
        self.view.history.truncate(HISTORY);
        true
    }

    /// Updates the line of an object. Returns whether it has changed.
    fn encode(&mut self, snapshot: &Snapshot, id: &Id) -> bool {
        match self.object(snapshot, id) {
            Some(object) => self.put(id, line("", &json!(object))),
            None => self.view.lines.remove_mut(id),
        }
    }

    fn put(&mut self, id: &Id, line: Bytes) -> bool {
        let audience = if id.0.kind == "Pod" { Some(self.audiences.of(&id.1)) } else { None };
        let entry = (line, audience);
        let is_new = self.view.lines.get(id) != Some(&entry);
        if is_new {
            self.view.lines.insert_mut(id.clone(), entry);
        }
        is_new
    }

    fn object(&self, snapshot: &Snapshot, (kind, key): &Id) -> Option<Object> {
        if kind.kind == "Pod" && !has_policies(snapshot) {
            return None;
        }
        if let Some(object) =
            self.ingresses.as_ref().and_then(|view| view.object(snapshot, kind, key))
        {
            return Some(object);
        }
        let mut object = policy::view_of(&*snapshot.peek(kind, key)?)?;
        if kind.kind == "Namespace" && key.name == "default" {
            object.metadata.annotations = DeclaredCidrs::read(snapshot).annotations();
        }
        Some(object)
    }
}

/// Selects the updates that [`LiveView::apply`] needs. Pods matter for good from the first policy on, because a merged
/// update may span a time without any.
pub(super) fn filter(first: &Snapshot) -> impl Fn(&Snapshot, &CacheChange) -> bool + use<> {
    let had_policies = AtomicBool::new(has_policies(first));
    move |snapshot: &Snapshot, change: &CacheChange| {
        had_policies.fetch_or(has_policies(snapshot), Ordering::Relaxed);
        concerns(change, had_policies.load(Ordering::Relaxed))
    }
}

fn concerns(change: &CacheChange, with_pods: bool) -> bool {
    match (change.kind.group.as_str(), change.kind.kind.as_str()) {
        ("", "Pod") => with_pods,
        ("", "Namespace" | "Secret" | "Service")
        | ("discovery.k8s.io", "EndpointSlice")
        | ("networking.k8s.io", "Ingress" | "IngressClass" | "NetworkPolicy" | "ServiceCIDR") => {
            true
        }
        _ => false,
    }
}

fn has_policies(snapshot: &Snapshot) -> bool {
    snapshot.has_any(&NetworkPolicy::group_kind())
}

fn ids_of<K: Kind>(snapshot: &Snapshot) -> impl Iterator<Item = Id> {
    snapshot.keys(&K::group_kind()).map(|key| (K::group_kind(), key.clone()))
}
