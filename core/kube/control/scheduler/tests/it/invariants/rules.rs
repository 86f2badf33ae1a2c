//! The rules of scheduling in their simplest form: each check looks at all objects.

use quorate_kinds::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use quorate_reconcile::Snapshot;
use quorate_resources::{Kind, Object};
use quorate_types::{ObjectKey, Quantity};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The rules for the pods of [`random`](super::random), in one state of the cluster.
pub(super) struct Rules<'s> {
    snapshot: &'s Snapshot,
    nodes: Vec<Arc<Object>>,
    placed: Vec<Arc<Object>>,
}

fn text<'o>(object: &'o Object, pointer: &str) -> Option<&'o str> {
    object.pointer(pointer).and_then(Value::as_str)
}

fn has(object: &Object, pointer: &str) -> bool {
    object.pointer(pointer).is_some()
}

/// The node of a pod.
pub(super) fn node(pod: &Object) -> Option<&str> {
    text(pod, "/spec/nodeName")
}

fn app(pod: &Object) -> Option<&String> {
    pod.metadata.labels.get("app")
}

fn priority(pod: &Object) -> i64 {
    pod.pointer("/spec/priority").and_then(Value::as_i64).unwrap_or(0)
}

/// An amount of a list of resources, in thousandths.
fn amount(list: Option<&Value>, resource: &str) -> i128 {
    let text = list.and_then(|list| list.get(resource)).and_then(Value::as_str);
    text.map_or(0, |text| text.parse::<Quantity>().unwrap().milli())
}

impl<'s> Rules<'s> {
    pub(super) fn new(snapshot: &'s Snapshot) -> Self {
        let pods = snapshot.objects(&Pod::group_kind());
        Self {
            snapshot,
            nodes: snapshot.objects(&Node::group_kind()).collect(),
            placed: pods.filter(|pod| node(pod).is_some()).collect(),
        }
    }

    /// The rule that these pods together break on a node.
    pub(super) fn broken(&self, node: &Object, pods: &[Arc<Object>]) -> Option<&'static str> {
        pods.iter().enumerate().find_map(|(at, pod)| {
            let others = pods.iter().enumerate().filter(|(other, _)| *other != at);
            let others: Vec<&Object> = others.map(|(_, other)| &**other).collect();
            let homeless = self.claim(pod).is_some_and(|claim| {
                text(&claim, "/spec/volumeName").is_none_or(|volume| !self.reaches(node, volume))
            });
            conflict(node, pod, &others).or_else(|| homeless.then_some("volume"))
        })
    }

    /// The names of the nodes that can take a pod, even if only by preemption.
    pub(super) fn fitting(&self, pod: &Object) -> Vec<String> {
        let fits = |node: &&Arc<Object>| {
            let there =
                |other: &&Arc<Object>| self::node(other) == Some(node.metadata.name.as_str());
            let stays = |other: &&Arc<Object>| priority(other) >= priority(pod);
            let others: Vec<&Object> =
                self.placed.iter().filter(there).filter(stays).map(|other| &**other).collect();
            conflict(node, pod, &others).is_none()
                && self.suits_zone(node, pod, &others)
                && self.has_volume(node, pod)
        };
        self.nodes.iter().filter(fits).map(|node| node.metadata.name.clone()).collect()
    }

    /// Whether a pod may be placed in the zone of a node, given only these other pods.
    fn suits_zone(&self, node: &Object, pod: &Object, others: &[&Object]) -> bool {
        let near = has(pod, "/spec/affinity/podAffinity");
        let spread = has(pod, "/spec/topologySpreadConstraints/0");
        if !near && !spread {
            return true;
        }
        let zone = |node: &Object| node.metadata.labels["zone"].clone();
        let mut alike: BTreeMap<String, usize> = BTreeMap::new();
        for one in &self.nodes {
            let name = &one.metadata.name;
            let count = match *name == node.metadata.name {
                true => others.iter().filter(|other| app(other) == app(pod)).count(),
                false => {
                    let there = |other: &&Arc<Object>| self::node(other) == Some(name.as_str());
                    self.placed.iter().filter(there).filter(|other| app(other) == app(pod)).count()
                }
            };
            *alike.entry(zone(one)).or_default() += count;
        }
        let here = alike[&zone(node)];
        let fewest = alike.values().min().copied().unwrap_or(0);
        let is_first = alike.values().all(|count| *count == 0);
        (!near || here > 0 || is_first) && (!spread || here <= fewest)
    }

    fn claim(&self, pod: &Object) -> Option<Arc<Object>> {
        let name = text(pod, "/spec/volumes/0/persistentVolumeClaim/claimName")?;
        let key = ObjectKey::namespaced("default", name);
        self.snapshot.object(&PersistentVolumeClaim::group_kind(), &key)
    }

    fn reaches(&self, node: &Object, volume: &str) -> bool {
        let key = ObjectKey::cluster(volume);
        let volume = self.snapshot.object(&PersistentVolume::group_kind(), &key);
        let host = "/spec/nodeAffinity/required/nodeSelectorTerms/0/matchExpressions/0/values/0";
        volume.is_some_and(|volume| text(&volume, host) == Some(node.metadata.name.as_str()))
    }

    /// Whether a node can access the volume of a pod's claim, or has one that the claim can be
    /// bound to.
    fn has_volume(&self, node: &Object, pod: &Object) -> bool {
        let Some(claim) = self.claim(pod) else { return true };
        if let Some(volume) = text(&claim, "/spec/volumeName") {
            return self.reaches(node, volume);
        }
        let volumes = self.snapshot.objects(&PersistentVolume::group_kind());
        let mut free = volumes.filter(|volume| !has(volume, "/spec/claimRef"));
        free.any(|volume| self.reaches(node, &volume.metadata.name))
    }
}

fn tolerates(pod: &Object) -> bool {
    let tolerations = pod.pointer("/spec/tolerations").and_then(Value::as_array);
    tolerations.into_iter().flatten().any(|one| one["key"] == "private")
}

/// Why a pod cannot be on a node beside these others.
fn conflict(node: &Object, pod: &Object, others: &[&Object]) -> Option<&'static str> {
    let lacks = |resource: &str| {
        let requests = "/spec/containers/0/resources/requests";
        let of = |pod: &Object| amount(pod.pointer(requests), resource);
        let others: i128 = others.iter().map(|other| of(other)).sum();
        others + of(pod) > amount(node.pointer("/status/allocatable"), resource)
    };
    let label = |name: &str| node.metadata.labels.get(name).map(String::as_str);
    let selected = text(pod, "/spec/nodeSelector/disk");
    let port = "/spec/containers/0/ports/0/hostPort";
    let most = amount(node.pointer("/status/allocatable"), "pods") / 1000;
    let rules = [
        (lacks("cpu"), "processors"),
        (lacks("example.com/gpu"), "extended resource"),
        (others.len() as i128 >= most, "number of pods"),
        (selected.is_some() && selected != label("disk"), "node selector"),
        (has(pod, "/spec/affinity/nodeAffinity") && label("disk") == Some("1"), "node affinity"),
        (has(node, "/spec/taints/0") && !tolerates(pod), "taint"),
        (has(pod, port) && others.iter().any(|other| has(other, port)), "port"),
        (
            has(pod, "/spec/affinity/podAntiAffinity")
                && others.iter().any(|other| app(other) == app(pod)),
            "anti-affinity",
        ),
    ];
    rules.into_iter().find(|(broken, _)| *broken).map(|(_, rule)| rule)
}
