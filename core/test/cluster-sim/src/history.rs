//! What the store has committed, revision by revision, and what the checks have to remember of it.

mod restore;

use crate::cluster::State;
use quorate_resources::pod::view;
use quorate_resources::{Object, Registry, decode_stored};
use quorate_seams::Host;
use quorate_store::{Event, EventKind};
use quorate_types::Uid;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The kinds of workloads, and of the objects that belong to them.
pub(crate) const WORKLOAD_KINDS: [&str; 6] =
    ["Deployment", "StatefulSet", "Job", "ReplicaSet", "ControllerRevision", "Pod"];
/// For how long after its end the silence of a node still explains what controllers do.
const AFTERMATH: Duration = Duration::from_secs(30);

/// The committed state.
#[derive(Default)]
pub(crate) struct History {
    /// Nodes and the objects of workloads, by kind and name.
    objects: BTreeMap<String, BTreeMap<String, Arc<Object>>>,
    /// When each node has registered or renewed its lease.
    renewals: BTreeMap<String, Vec<Duration>>,
    /// The pods of each Job whose finalizer was removed: how many had succeeded, and how many had not.
    pub(crate) counted: BTreeMap<&'static str, (u64, u64)>,
    /// The pods that a waking has to wait for, each with the number of wakings before its creation.
    pub(crate) wakings: BTreeMap<String, u64>,
    /// Pods whose container has exited successfully.
    pub(crate) succeeded: BTreeSet<Uid>,
    /// Pods that the user has tried to delete, and whether by force.
    pub(crate) deleted: BTreeMap<Uid, bool>,
    /// Nodes that the operator is deleting or declaring out of service.
    pub(crate) retiring: BTreeSet<String>,
    /// Whether the user has begun to delete everything.
    pub(crate) is_ending: bool,
    pub(crate) is_in_disaster: bool,
    /// Whether old servers may have gone on after a restore. The history does not have what they commit.
    pub(crate) has_old_majority: bool,
    /// Restored pods that an earlier incarnation may have bound or deleted. Their nodes may still act on that.
    pub(crate) rolled_back: BTreeSet<Uid>,
    /// Nodes for which a restored cluster cannot wait.
    pub(crate) unknown: BTreeSet<Host>,
}

impl History {
    pub(crate) fn get(&self, kind: &str, name: &str) -> Option<&Arc<Object>> {
        self.objects.get(kind)?.get(name)
    }

    pub(crate) fn all(&self, kind: &str) -> impl Iterator<Item = &Arc<Object>> + use<'_> {
        self.objects.get(kind).into_iter().flat_map(BTreeMap::values)
    }

    pub(crate) fn pod(&self, uid: &Uid) -> Option<&Arc<Object>> {
        self.all("Pod").find(|pod| pod.metadata.uid.as_ref() == Some(uid))
    }

    /// The longest time without a renewal of a node's lease that has ended recently, or not yet.
    pub(crate) fn silence(&self, node: &str, now: Duration) -> Duration {
        let begins = self.renewals.get(node).map_or(&[][..], Vec::as_slice);
        let ends = begins.iter().copied().skip(1).chain([now]);
        let recent = begins.iter().zip(ends).filter(|(_, end)| *end + AFTERMATH >= now);
        recent.map(|(begin, end)| end - *begin).max().unwrap_or_default()
    }
}

impl State {
    /// Records and checks the events of one revision.
    pub(crate) fn commit(&mut self, registry: &Registry, events: &[Event]) {
        let (now, mut changes) = (self.control.now(), Vec::new());
        self.counts.revisions += 1;
        for event in events {
            let Some((kind, key)) = registry.parse_storage_key(&event.kv.key) else { continue };
            let (kind, name) = (kind.kind, key.name);
            if (kind == "Lease" && event.kind == EventKind::Put)
                || (kind == "Node" && event.kv.version == 1)
            {
                self.history.renewals.entry(name.clone()).or_default().push(now);
            }
            if kind != "Node" && !WORKLOAD_KINDS.contains(&kind.as_str()) {
                continue;
            }
            let new = match (event.kind == EventKind::Put).then(|| decode_stored(&event.kv)) {
                Some(Err(error)) => return self.violation(&error.to_string()),
                Some(Ok(object)) => Some(Arc::new(object)),
                None => None,
            };
            self.note(&format!(
                "{kind} {name} {}",
                new.as_deref().map_or("is gone".to_owned(), summary)
            ));
            tracing::debug!(target: "sim", "{}", String::from_utf8_lossy(&event.kv.value));
            let objects = self.history.objects.entry(kind).or_default();
            let old = match &new {
                Some(object) => objects.insert(name, Arc::clone(object)),
                None => objects.remove(&name),
            };
            if let Some(new) = &new {
                self.check_idling(old.as_deref(), new);
            }
            changes.extend(old.map(|old| (old, new)));
        }
        for (old, new) in &changes {
            self.check_change(old, new.as_deref());
        }
        self.check_revision();
    }
}

fn summary(object: &Object) -> String {
    let deleting = if object.metadata.is_deleting() { "deleting " } else { "" };
    match object.kind.as_str() {
        "Pod" => {
            let node = node_of(object).unwrap_or("no node");
            format!("{deleting}{} on {node}, ready: {}", phase(object), holds(object, "Ready"))
        }
        "Node" => format!("ready: {}, taints: {:?}", holds(object, "Ready"), taints(object)),
        _ => format!("{deleting}replicas: {}", number(object, "/spec/replicas")),
    }
}

pub(crate) fn node_of(pod: &Object) -> Option<&str> {
    pod.pointer("/spec/nodeName")?.as_str()
}

pub(crate) fn phase(pod: &Object) -> &str {
    pod.pointer("/status/phase").and_then(Value::as_str).unwrap_or("Pending")
}

pub(crate) fn has_ended(pod: &Object) -> bool {
    view::status(pod).has_ended()
}

/// A number in an object; zero if it is left out.
pub(crate) fn number(object: &Object, pointer: &str) -> u64 {
    object.pointer(pointer).and_then(Value::as_u64).unwrap_or(0)
}

/// Whether the condition of this type is true.
pub(crate) fn holds(object: &Object, type_: &str) -> bool {
    items(object, "/status/conditions").any(|it| it["type"] == type_ && it["status"] == "True")
}

/// The keys of a node's taints.
pub(crate) fn taints(node: &Object) -> Vec<&str> {
    items(node, "/spec/taints").filter_map(|taint| taint["key"].as_str()).collect()
}

fn items<'a>(object: &'a Object, pointer: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    object.pointer(pointer).and_then(Value::as_array).into_iter().flatten()
}
