//! Manifests of nodes and pods, and the scheduler's explanation for a pod among them.

use quorate_reconcile::Cache;
use quorate_resources::Object;
use quorate_scheduler::{BuiltIn, Explanation, SchedulerProfile, explain};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// All plugins that have scores.
const SCORES: [&str; 7] = [
    "ImageLocality",
    "InterPodAffinity",
    "NodeAffinity",
    "NodeResourcesBalancedAllocation",
    "NodeResourcesFit",
    "PodTopologySpread",
    "TaintToleration",
];

/// The first object, with the fields of the second added or replaced.
pub(crate) fn with(mut object: Value, changes: Value) -> Value {
    merge(&mut object, changes);
    object
}

fn merge(object: &mut Value, changes: Value) {
    match (object, changes) {
        (Value::Object(fields), Value::Object(changes)) => {
            for (name, change) in changes {
                merge(fields.entry(name).or_insert(Value::Null), change);
            }
        }
        (object, change) => *object = change,
    }
}

/// A ready node with 4 cores and 8 GiB for 110 pods, and its name as the label `host`.
pub(crate) fn node(name: &str, changes: Value) -> Value {
    let node = json!({
        "apiVersion": "v1", "kind": "Node", "metadata": { "name": name, "labels": { "host": name } },
        "status": {
            "allocatable": { "cpu": "4", "memory": "8Gi", "pods": "110" },
            "conditions": [{ "type": "Ready", "status": "True" }],
        },
    });
    with(node, changes)
}

/// A pod that requests nothing, with its name as the label `app`.
pub(crate) fn pod(name: &str, spec: Value) -> Value {
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": name, "namespace": "default", "labels": { "app": name } },
        "spec": { "containers": [{ "name": "main", "image": "app:1" }] },
    });
    with(pod, json!({ "spec": spec }))
}

/// A storage class. `mode` says when its volumes are bound.
pub(crate) fn class(name: &str, provisioner: &str, mode: &str) -> Value {
    json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": { "name": name },
        "provisioner": provisioner, "volumeBindingMode": mode,
    })
}

/// The containers of a pod that requests this.
pub(crate) fn requests(amounts: Value) -> Value {
    // An extended resource needs an equal limit.
    let mut limits = amounts.as_object().cloned().unwrap_or_default();
    limits.retain(|name, _| name.contains('/'));
    let resources = json!({ "requests": amounts, "limits": limits });
    json!([{ "name": "main", "image": "app:1", "resources": resources }])
}

/// A pod that requests this much CPU.
pub(crate) fn requesting(name: &str, cpu: &str) -> Value {
    pod(name, json!({ "containers": requests(json!({ "cpu": cpu })) }))
}

/// A node with the label `zone`.
pub(crate) fn in_zone(name: &str, zone: &str) -> Value {
    node(name, json!({ "metadata": { "labels": { "zone": zone } } }))
}

/// A claim for 1 GiB of this storage class.
pub(crate) fn volume_claim(name: &str, class: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": { "name": name, "namespace": "default" },
        "spec": {
            "storageClassName": class, "accessModes": ["ReadWriteOnce"],
            "resources": { "requests": { "storage": "1Gi" } },
        },
    })
}

/// The same object under another name.
pub(crate) fn named(name: &str, object: Value) -> Value {
    with(object, json!({ "metadata": { "name": name } }))
}

/// A term for pods with this label `app`.
pub(crate) fn app(name: &str, topology: &str) -> Value {
    json!({ "labelSelector": { "matchLabels": { "app": name } }, "topologyKey": topology })
}

/// The spec of a pod that requires this kind of affinity.
pub(crate) fn affinity(kind: &str, terms: Value) -> Value {
    json!({ "affinity": { kind: { "requiredDuringSchedulingIgnoredDuringExecution": terms } } })
}

/// A volume of the class `disks` that only this node reaches.
pub(crate) fn volume_on(node: &str, name: &str, size: &str) -> Value {
    let host = json!({ "key": "host", "operator": "In", "values": [node] });
    json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": name },
        "spec": {
            "storageClassName": "disks", "accessModes": ["ReadWriteOnce"],
            "capacity": { "storage": size }, "hostPath": { "path": "/disks/v" },
            "nodeAffinity": { "required": { "nodeSelectorTerms": [{ "matchExpressions": [host] }] } },
        },
    })
}

/// The spec of a pod that uses this claim.
pub(crate) fn claiming(claim: &str) -> Value {
    json!({ "volumes": [{ "name": "data", "persistentVolumeClaim": { "claimName": claim } }] })
}

/// The same pod on a node.
pub(crate) fn on(node: &str, pod: Value) -> Value {
    with(pod, json!({ "spec": { "nodeName": node } }))
}

/// The scheduler's explanation for a pod. Checks that it is the same if the built-in plugins are wrapped.
pub(crate) fn examine(cluster: &[Value], pod: &Value, profile: &SchedulerProfile) -> Explanation {
    let (cache, feeder) = Cache::builder().synced(Arc::new(quorate_kinds::registry()), []);
    let pod = Object::from_value(pod.clone()).unwrap();
    for object in cluster {
        feeder.put(Object::from_value(object.clone()).unwrap());
    }
    feeder.put(pod.clone());
    let found = explain(&cache.snapshot(), &pod.key(), profile).unwrap();
    if !profile.has_plugins() {
        let wrapped =
            BuiltIn::NAMES.iter().fold(profile.clone(), |it, name| it.wrap(name, |plugin| plugin));
        let again = explain(&cache.snapshot(), &pod.key(), &wrapped).unwrap();
        assert_eq!((&again.best, &again.preemption), (&found.best, &found.preemption));
    }
    found
}

/// Why nodes refuse a pod, by node name, as `PLUGIN: REASON`. Nodes that can take it are missing.
pub(crate) fn refusals(cluster: &[Value], pod: &Value) -> BTreeMap<String, String> {
    let found = examine(cluster, pod, &SchedulerProfile::default());
    let refused = found.refused.into_iter().flat_map(|((plugin, why), nodes)| {
        nodes.into_iter().map(move |node| (node, format!("{plugin}: {why}")))
    });
    refused.collect()
}

/// The names of the nodes that can take a pod, with a space after each.
pub(crate) fn fitting(cluster: &[Value], pod: &Value) -> String {
    let refusals = refusals(cluster, pod);
    let nodes = cluster.iter().filter(|object| object["kind"] == "Node");
    let names = nodes.map(|node| node["metadata"]["name"].as_str().unwrap());
    names.filter(|name| !refusals.contains_key(*name)).map(|name| format!("{name} ")).collect()
}

/// The points that a single plugin gives the nodes, best first.
pub(crate) fn points(cluster: &[Value], pod: &Value, plugin: &str) -> Vec<(String, i64)> {
    points_with(cluster, pod, plugin, SchedulerProfile::default())
}

/// The same with another profile.
pub(crate) fn points_with(
    cluster: &[Value],
    pod: &Value,
    plugin: &str,
    profile: SchedulerProfile,
) -> Vec<(String, i64)> {
    let weigh = |profile: SchedulerProfile, name| profile.weight(name, i64::from(name == plugin));
    let found = examine(cluster, pod, &SCORES.into_iter().fold(profile, weigh));
    found.best.into_iter().map(|node| (node.node, node.total)).collect()
}
