//! The indexes that every cache has, for the most frequent lookups of Kubernetes' objects. Pass
//! their names to [`Snapshot::by`](crate::Snapshot::by) or
//! [`Snapshot::objects_by`](crate::Snapshot::objects_by).

use crate::snapshot::{Definition, Values};
use quorate_resources::{Excerpt, Object, pod};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Pods by the name of their node.
pub const NODE: &str = "quorate/node";
/// Pods with the finalizer of a job, by [`job_key`] of that job.
pub const JOB: &str = "quorate/job";
/// Pods that request ports of their node (`hostPort`), all under an empty value.
pub const HOST_PORT: &str = "quorate/host-port";
/// Pods and replica sets without a controller, by [`label_key`] of each of their labels.
pub const ORPHAN: &str = "quorate/orphan";
/// Pods by [`claim_key`] of each persistent volume claim that they use.
pub const CLAIM: &str = "quorate/claim";
/// Persistent volumes by [`claim_key`] of the claim that they are bound to or reserved for; all others by
/// [`class_key`] of their storage class.
pub const VOLUME: &str = "quorate/volume";
/// Persistent volume claims that are not bound: by [`volume_key`] of the volume that they name, all others by
/// [`class_key`] of their storage class.
pub const OPEN_CLAIM: &str = "quorate/open-claim";
/// Persistent volumes by the host that their node affinity names first: its hostname or the node's name.
pub const VOLUME_HOST: &str = "quorate/volume-host";
/// Ingresses by [`ingress_key`].
#[doc(hidden)]
pub const INGRESS: &str = "quorate/ingress";
/// Services of type LoadBalancer, by the number of each of their ports.
#[doc(hidden)]
pub const BALANCER_PORT: &str = "quorate/balancer-port";

/// Services, workloads and disruption budgets by kind, namespace, and all labels for which they require one value, in order.
pub(crate) const SELECTOR_PATH: &str = "quorate/selector-path";
/// Objects by [`field_key`] of their field in [`SELECTABLE`].
pub(crate) const FIELD: &str = "quorate/field";
/// The kinds of the core group that clients list by a field, and that field. Pods also have [`NODE`].
pub(crate) const SELECTABLE: [(&str, [&str; 2]); 4] = [
    ("Event", ["involvedObject.name", "/involvedObject/name"]),
    ("Pod", ["status.phase", "/status/phase"]),
    ("Secret", ["type", "/type"]),
    ("Service", ["spec.clusterIP", "/spec/clusterIP"]),
];

/// The finalizer that keeps a job's pods until they are counted.
const TRACKING: &str = "batch.kubernetes.io/job-tracking";
const JOB_NAME: &str = "batch.kubernetes.io/job-name";
/// The kinds whose `spec.selector` has `matchLabels`.
const SELECTING: [&str; 6] =
    ["Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job", "PodDisruptionBudget"];

/// The annotation with the storage class of claims and volumes, from before there was a field for it.
const CLASS_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-class";

pub(crate) const STANDARD: [Definition; 12] = [
    Definition { name: FIELD, values: Values::One(field) },
    Definition { name: NODE, values: Values::One(node) },
    Definition { name: HOST_PORT, values: Values::One(host_port) },
    Definition { name: SELECTOR_PATH, values: Values::One(selector_path) },
    Definition { name: INGRESS, values: Values::One(ingress) },
    Definition { name: BALANCER_PORT, values: Values::Many(balancer_ports) },
    Definition { name: JOB, values: Values::One(job) },
    Definition { name: ORPHAN, values: Values::Many(orphan) },
    Definition { name: CLAIM, values: Values::Many(claims) },
    Definition { name: VOLUME, values: Values::One(volume) },
    Definition { name: OPEN_CLAIM, values: Values::One(open_claim) },
    Definition { name: VOLUME_HOST, values: Values::One(host_of_volume) },
];

/// The fields that these indexes read, besides metadata.
const INDEXED_FIELDS: Excerpt = {
    const PORTS: Excerpt = Excerpt::Fields(&[("ports", Excerpt::Whole)]);
    const CLAIM: Excerpt = Excerpt::Fields(&[
        ("name", Excerpt::Whole),
        ("persistentVolumeClaim", Excerpt::Whole),
        ("ephemeral", Excerpt::Whole),
    ]);
    const SPEC: Excerpt = Excerpt::Fields(&[
        ("nodeName", Excerpt::Whole),
        ("clusterIP", Excerpt::Whole),
        ("type", Excerpt::Whole),
        ("ports", Excerpt::Whole),
        ("containers", PORTS),
        ("initContainers", PORTS),
        ("volumes", CLAIM),
        ("selector", Excerpt::Whole),
        ("ingressClassName", Excerpt::Whole),
        ("tls", Excerpt::Whole),
        ("claimRef", Excerpt::Whole),
        ("volumeName", Excerpt::Whole),
        ("storageClassName", Excerpt::Whole),
        ("nodeAffinity", Excerpt::Whole),
    ]);
    const STATUS: Excerpt = Excerpt::Fields(&[("phase", Excerpt::Whole)]);
    Excerpt::Fields(&[
        ("spec", SPEC),
        ("status", STATUS),
        ("involvedObject", Excerpt::Whole),
        ("type", Excerpt::Whole),
    ])
};

/// The fields that a cache with these indexes has to read to index an object.
pub(crate) fn looked_at(definitions: &[Definition]) -> Excerpt {
    // The index of an application may read any field.
    if definitions.len() > STANDARD.len() { Excerpt::Whole } else { INDEXED_FIELDS }
}

/// The index value of a label in a namespace.
#[must_use]
pub fn label_key(namespace: &str, label: &str, value: &str) -> String {
    format!("{namespace}/{label}={value}")
}

/// The value under which [`JOB`] has the pods of a job.
#[must_use]
pub fn job_key(namespace: &str, name: &str) -> String {
    format!("{namespace}/{name}")
}

/// The index value of a persistent volume claim.
#[must_use]
pub fn claim_key(namespace: &str, name: &str) -> String {
    format!("{namespace}/{name}")
}

/// The index value of a storage class; an empty name stands for no class.
#[must_use]
pub fn class_key(name: &str) -> String {
    // No namespace starts with this character.
    format!("={name}")
}

/// The index value of a persistent volume.
#[must_use]
pub fn volume_key(name: &str) -> String {
    format!("#{name}")
}

fn is_core(object: &Object, kind: &str) -> bool {
    object.kind == kind && object.api_version == "v1"
}

fn is_pod(object: &Object) -> bool {
    is_core(object, "Pod")
}

fn node(object: &Object) -> Option<String> {
    let name = is_pod(object).then(|| object.pointer("/spec/nodeName")?.as_str()).flatten()?;
    (!name.is_empty()).then(|| name.to_owned())
}

/// `None` for running pods, which are left out: most pods are, so an index would spare a list little, and cost memory and
/// time with each change of a status.
pub(crate) fn field_key(kind: &str, value: &str) -> Option<String> {
    (kind != "Pod" || value != "Running").then(|| [kind, "=", value].concat())
}

fn field(object: &Object) -> Option<String> {
    let (kind, [_, pointer]) = SELECTABLE.iter().find(|(kind, _)| is_core(object, kind))?;
    field_key(kind, object.pointer(pointer)?.as_str()?)
}

fn host_port(object: &Object) -> Option<String> {
    if !is_pod(object) {
        return None;
    }
    let lists = ["/spec/containers", "/spec/initContainers"];
    let containers = lists.iter().filter_map(|list| object.pointer(list)?.as_array()).flatten();
    let mut ports = containers.filter_map(|container| container.get("ports")?.as_array()).flatten();
    let is_of_host = |port: &Value| port["hostPort"].as_u64().is_some_and(|number| number > 0);
    ports.any(is_of_host).then(String::new)
}

pub(crate) fn selector_root(kind: &str, namespace: &str) -> String {
    [kind, "/", namespace, "/"].concat()
}

pub(crate) fn selector_step(path: String, label: &str, value: &str) -> String {
    path + label + "=" + value + ","
}

fn selector_path(object: &Object) -> Option<String> {
    let labels = match object.kind.as_str() {
        "Service" if object.api_version == "v1" => Some(object.pointer("/spec/selector")?),
        kind if SELECTING.contains(&kind) => object.pointer("/spec/selector/matchLabels"),
        _ => return None,
    };
    let mut required = BTreeMap::new();
    for (label, value) in labels.and_then(Value::as_object).into_iter().flatten() {
        required.insert(label.as_str(), value);
    }
    let expressions = object.pointer("/spec/selector/matchExpressions").and_then(Value::as_array);
    for expression in expressions.into_iter().flatten() {
        if expression["operator"] == "In"
            && let Some(label) = expression["key"].as_str()
            && let Some([value]) = expression["values"].as_array().map(Vec::as_slice)
        {
            required.insert(label, value);
        }
    }
    let namespace = object.metadata.namespace.as_deref().unwrap_or_default();
    let mut path = selector_root(&object.kind, namespace);
    for (label, value) in required {
        path = selector_step(path, label, value.as_str().unwrap_or_default());
    }
    Some(path)
}

/// The index value of an Ingress. That of one without TLS is a prefix of that of one with TLS.
#[must_use]
#[doc(hidden)]
pub fn ingress_key(class: Option<&str>, has_tls: bool) -> String {
    format!("{class:?}/{}", if has_tls { "tls" } else { "" })
}

fn ingress(object: &Object) -> Option<String> {
    if object.kind != "Ingress" || !object.api_version.starts_with("networking.k8s.io/") {
        return None;
    }
    let legacy = object.metadata.annotations.get("kubernetes.io/ingress.class");
    let class = object.pointer("/spec/ingressClassName").and_then(Value::as_str);
    Some(ingress_key(class.or(legacy.map(String::as_str)), object.pointer("/spec/tls/0").is_some()))
}

fn balancer_ports(object: &Object) -> Vec<String> {
    if !is_core(object, "Service")
        || object.pointer("/spec/type").and_then(Value::as_str) != Some("LoadBalancer")
    {
        return Vec::new();
    }
    let ports = object.pointer("/spec/ports").and_then(Value::as_array).into_iter().flatten();
    let numbers: BTreeSet<u64> = ports.filter_map(|port| port["port"].as_u64()).collect();
    numbers.iter().map(u64::to_string).collect()
}

fn orphan(object: &Object) -> Vec<String> {
    let metadata = &object.metadata;
    let is_set = object.kind == "ReplicaSet" && object.api_version.starts_with("apps/");
    if !(is_set || is_pod(object)) || metadata.controller().is_some() {
        return Vec::new();
    }
    let namespace = metadata.namespace.as_deref().unwrap_or_default();
    metadata.labels.iter().map(|(label, value)| label_key(namespace, label, value)).collect()
}

/// The job according to the owner reference or, without a controller, to the labels.
fn job(object: &Object) -> Option<String> {
    let metadata = &object.metadata;
    if !is_pod(object) || !metadata.finalizers.iter().any(|name| name == TRACKING) {
        return None;
    }
    let name = match metadata.controller() {
        Some(owner) => (owner.kind == "Job").then_some(&owner.name),
        None => metadata.labels.get(JOB_NAME),
    };
    Some(job_key(metadata.namespace.as_deref().unwrap_or_default(), name?))
}

fn claims(object: &Object) -> Vec<String> {
    if !is_pod(object) {
        return Vec::new();
    }
    let namespace = object.metadata.namespace.as_deref().unwrap_or_default();
    pod::claims(object).map(|name| claim_key(namespace, &name)).collect()
}

fn class(object: &Object) -> String {
    let field = object.pointer("/spec/storageClassName").and_then(Value::as_str);
    let annotation = object.metadata.annotations.get(CLASS_ANNOTATION).map(String::as_str);
    class_key(annotation.or(field).unwrap_or_default())
}

fn volume(object: &Object) -> Option<String> {
    if !is_core(object, "PersistentVolume") {
        return None;
    }
    let text = |field: &str| object.pointer(&format!("/spec/claimRef/{field}"))?.as_str();
    let claim = text("namespace").zip(text("name"));
    Some(claim.map_or_else(|| class(object), |(namespace, name)| claim_key(namespace, name)))
}

fn open_claim(object: &Object) -> Option<String> {
    let text = |pointer| object.pointer(pointer).and_then(Value::as_str);
    if !is_core(object, "PersistentVolumeClaim") || text("/status/phase") == Some("Bound") {
        return None;
    }
    let volume = text("/spec/volumeName").filter(|name| !name.is_empty());
    Some(volume.map_or_else(|| class(object), volume_key))
}

/// The value under which [`VOLUME_HOST`] has a persistent volume.
#[must_use]
pub fn host_of_volume(object: &Object) -> Option<String> {
    let terms = "/spec/nodeAffinity/required/nodeSelectorTerms/0";
    let term = is_core(object, "PersistentVolume").then(|| object.pointer(terms)).flatten()?;
    let host = |list: &str| term.pointer(&format!("/{list}/0/values/0"))?.as_str();
    host("matchExpressions").or_else(|| host("matchFields")).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cache;
    use quorate_resources::{decode_excerpt, decode_stored};
    use quorate_store::KeyValue;
    use serde_json::json;
    use std::sync::Arc;

    fn named(mut value: Value, name: &str) -> Object {
        value["metadata"]["name"] = json!(name);
        value["metadata"]["namespace"] = json!("shop");
        Object::from_value(value).unwrap()
    }

    fn names(cache: &Cache, index: &'static str, value: &str) -> Vec<String> {
        cache.snapshot().objects_by(index, value).iter().map(|it| it.key().name).collect()
    }

    #[test]
    fn pods_that_do_not_run_are_found_by_their_phase() {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let put = |namespace: &str, name: &str, phase: &str| {
            let pod = json!({ "apiVersion": "v1", "kind": "Pod", "status": { "phase": phase },
                "metadata": { "namespace": namespace, "name": name } });
            feeder.put(Object::from_value(pod).unwrap());
        };
        let found = |namespace: Option<&str>, phase: &str| {
            let snapshot = cache.snapshot();
            let kind = quorate_types::GroupKind::new("", "Pod");
            let keys = snapshot.keys_by_field_in(&kind, namespace, "status.phase", phase)?;
            Some(keys.map(|key| key.name.as_str()).collect::<Vec<_>>().join(" "))
        };
        for (namespace, name) in [("a", "one"), ("b", "two"), ("b", "started"), ("c", "three")] {
            put(namespace, name, "Pending");
        }
        put("b", "started", "Running");
        assert_eq!(found(None, "Pending").unwrap(), "one two three");
        assert_eq!(found(Some("b"), "Pending").unwrap(), "two");
        assert_eq!(found(None, "Failed").unwrap(), "");
        assert_eq!(found(None, "Running"), None);
    }

    #[test]
    fn indexes_need_only_the_indexed_fields() {
        let pod = json!({ "apiVersion": "v1", "kind": "Pod",
            "metadata": { "name": "a", "finalizers": [TRACKING], "labels": { JOB_NAME: "sum" } },
            "spec": {
                "nodeName": "n1",
                "containers": [{ "name": "main" }],
                "initContainers": [{ "name": "first", "ports": [{ "hostPort": 80 }] }],
                "volumes": [
                    { "name": "b", "persistentVolumeClaim": { "claimName": "data" } },
                    { "name": "c", "ephemeral": {} },
                ],
            } });
        let here = json!([{ "matchFields": [{ "key": "metadata.name", "values": ["n1"] }] }]);
        let volume = json!({ "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {},
            "spec": {
                "claimRef": { "namespace": "shop", "name": "data" },
                "nodeAffinity": { "required": { "nodeSelectorTerms": here } },
            } });
        let free = json!({ "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {},
            "spec": { "storageClassName": "disk" } });
        let claim = |spec: Value, phase: &str| {
            json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {},
                "spec": spec, "status": { "phase": phase } })
        };
        let (named, open) = (json!({ "volumeName": "v" }), json!({ "storageClassName": "disk" }));
        let service = json!({ "apiVersion": "v1", "kind": "Service", "metadata": {},
            "spec": { "selector": { "app": "web" }, "clusterIP": "None",
                "type": "LoadBalancer", "ports": [{ "port": 80 }] } });
        let labels = json!({ "matchLabels": { "app": "web" } });
        let set = json!({ "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {},
            "spec": { "selector": labels } });
        let (bound, claims) = (claim(json!({}), "Bound"), [claim(named, ""), claim(open, "")]);
        let ingress = json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {},
            "spec": { "ingressClassName": "own", "tls": [{}] } });
        let mut filled = BTreeSet::new();
        for value in [pod, volume, free, service, set, bound, ingress].into_iter().chain(claims) {
            let text = serde_json::to_vec(&value).unwrap();
            let kv = KeyValue { value: text.into(), ..KeyValue::default() };
            let (whole, part) =
                (decode_stored(&kv).unwrap(), decode_excerpt(&kv, looked_at(&STANDARD)).unwrap());
            for Definition { name, values } in STANDARD {
                assert_eq!(values.of(&part), values.of(&whole), "{name} of {value}");
                filled.extend((!values.of(&whole).is_empty()).then_some(name));
            }
        }
        assert_eq!(filled.len(), STANDARD.len(), "{filled:?}");
    }

    #[test]
    fn pods_are_found_by_node_by_job_and_by_the_ports_that_they_ask_for() {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let owner = json!({ "apiVersion": "batch/v1", "kind": "Job", "name": "sum", "uid": "u",
            "controller": true });
        let pod = |metadata: Value| {
            json!({ "apiVersion": "v1", "kind": "Pod",
            "metadata": metadata, "spec": { "nodeName": "n1" } })
        };
        feeder
            .put(named(pod(json!({ "finalizers": [TRACKING], "ownerReferences": [owner] })), "a"));
        let labels = json!({ "finalizers": [TRACKING], "labels": { JOB_NAME: "sum" } });
        feeder.put(named(pod(labels), "b"));
        feeder.put(named(pod(json!({ "labels": { JOB_NAME: "sum" } })), "counted"));
        for (name, port) in [("door", json!({ "hostPort": 80 })), ("inside", json!({}))] {
            let mut pod = pod(json!({}));
            pod["spec"] = json!({ "containers": [{ "ports": [port] }] });
            feeder.put(named(pod, name));
        }
        assert_eq!(names(&cache, NODE, "n1"), ["a", "b", "counted"]);
        assert_eq!(names(&cache, ORPHAN, &label_key("shop", JOB_NAME, "sum")), ["b", "counted"]);
        assert_eq!(names(&cache, JOB, &job_key("shop", "sum")), ["a", "b"]);
        assert_eq!(names(&cache, HOST_PORT, ""), ["door"]);
    }

    #[test]
    fn claims_volumes_and_pods_lead_to_each_other() {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let volumes = json!([
            { "name": "a", "persistentVolumeClaim": { "claimName": "data" } },
            { "name": "b", "emptyDir": {} },
            { "name": "c", "persistentVolumeClaim": { "claimName": "log" } },
        ]);
        feeder.put(named(
            json!({ "apiVersion": "v1", "kind": "Pod", "metadata": {}, "spec": { "volumes": volumes } }),
            "web",
        ));
        let of = |kind: &str, name: &str, spec: Value, status: Value| {
            let object = json!({ "apiVersion": "v1", "kind": kind, "metadata": {}, "spec": spec,
                "status": status });
            named(object, name)
        };
        let disk = json!({ "storageClassName": "disk" });
        feeder.put(of("PersistentVolumeClaim", "data", disk.clone(), json!({ "phase": "Bound" })));
        feeder.put(of("PersistentVolumeClaim", "log", disk.clone(), json!({})));
        feeder.put(of("PersistentVolumeClaim", "any", json!({}), json!({ "phase": "Pending" })));
        let chosen = json!({ "storageClassName": "disk", "volumeName": "v7" });
        feeder.put(of("PersistentVolumeClaim", "chosen", chosen, json!({})));
        let here = json!([{ "matchFields": [{ "key": "metadata.name", "values": ["n1"] }] }]);
        let mut near = disk;
        near["nodeAffinity"] = json!({ "required": { "nodeSelectorTerms": here } });
        feeder.put(of("PersistentVolume", "free", near, json!({})));
        let taken = json!({ "claimRef": { "namespace": "shop", "name": "data" } });
        feeder.put(of("PersistentVolume", "taken", taken, json!({})));
        let table: [(&'static str, String, &[&str]); 9] = [
            (CLAIM, claim_key("shop", "data"), &["web"]),
            (CLAIM, claim_key("shop", "log"), &["web"]),
            (VOLUME, claim_key("shop", "data"), &["taken"]),
            (VOLUME, claim_key("shop", "log"), &[]),
            (VOLUME, class_key("disk"), &["free"]),
            (OPEN_CLAIM, class_key("disk"), &["log"]),
            (OPEN_CLAIM, class_key(""), &["any"]),
            (OPEN_CLAIM, volume_key("v7"), &["chosen"]),
            (VOLUME_HOST, "n1".to_owned(), &["free"]),
        ];
        for (index, value, expected) in table {
            assert_eq!(names(&cache, index, &value), expected, "{index} {value}");
        }
    }
}
