//! The objects of a simulated node: the Node and its Lease.

use crate::addresses::Range;
use quorate_kinds::{Lease, Node};
use quorate_resources::pod::is_extended_resource;
use quorate_resources::{Change, Kind, Metadata, Object, timestamp};
use quorate_seams::WallTime;
use quorate_types::ObjectKey;
use serde_json::{Map, Value, json};
use std::sync::Arc;
use std::time::Duration;

/// The label of simulated nodes; its value is `true`. A node that somebody else creates with this
/// label is kept ready as well.
pub const SIMULATED_LABEL: &str = "quorate.dev/simulated";

/// The namespace of the nodes' leases.
pub(crate) const LEASES: &str = "kube-node-lease";
/// The runtime classes that the nodes support. The scheduler finds them in the nodes' labels.
const RUNTIMES: [&str; 3] = ["process", "docker", "wasm"];
/// The zones, all of one region, named as a cloud provider would.
const ZONES: [&str; 3] = ["simulated-1a", "simulated-1b", "simulated-1c"];
const REGION: &str = "simulated-1";

/// A new node, numbered from 1.
pub(crate) fn node(name: &str, number: u32) -> Object {
    let zone = ZONES[number as usize % ZONES.len()];
    let labels = [
        ("kubernetes.io/hostname", name),
        ("kubernetes.io/os", "linux"),
        ("kubernetes.io/arch", "amd64"),
        ("topology.kubernetes.io/region", REGION),
        ("topology.kubernetes.io/zone", zone),
        (SIMULATED_LABEL, "true"),
    ];
    let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let runtimes = RUNTIMES.map(|name| (format!("quorate.dev/runtime-{name}"), "true".to_owned()));
    let mut node = Object::new::<Node>(ObjectKey::cluster(name));
    node.metadata.labels = labels.into_iter().chain(runtimes).collect();
    let pods = Range::of_number(number).cidr();
    node.body.insert("spec".to_owned(), json!({ "podCIDR": pods, "podCIDRs": [pods] }));
    node
}

pub(crate) fn is_ready(node: &Object) -> bool {
    let conditions = node.pointer("/status/conditions").and_then(Value::as_array);
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// The write with which a node reports that it is ready. Other fields of its status are kept.
pub(crate) fn readiness(node: Arc<Object>, now: WallTime) -> Change {
    let now = timestamp::format(now);
    let amounts = json!({
        "cpu": "16", "memory": "64Gi", "ephemeral-storage": "100Gi", "pods": "110",
    });
    let mut status = json!({
        "capacity": amounts, "allocatable": amounts, "addresses": addresses(&node),
        "nodeInfo": {
            "architecture": "amd64", "operatingSystem": "linux", "osImage": "simulated",
            "kernelVersion": "0", "kubeletVersion": format!("v1.{}.0", quorate_kinds::KUBERNETES_MINOR),
            "kubeProxyVersion": "",
            "containerRuntimeVersion": "simulated://0", "machineID": "", "systemUUID": "", "bootID": "",
        },
    });
    let before = node.body.get("status").and_then(Value::as_object).cloned().unwrap_or_default();
    let others = before.get("conditions").and_then(Value::as_array).cloned().unwrap_or_default();
    let ready = json!({
        "type": "Ready", "status": "True", "reason": "KubeletReady", "message": "the node is simulated",
        "lastHeartbeatTime": now, "lastTransitionTime": now,
    });
    let others = others.into_iter().filter(|condition| condition["type"] != "Ready");
    let conditions: Vec<Value> = others.chain([ready]).collect();
    if let Value::Object(fields) = &mut status {
        fields.extend(before);
        fields.insert("conditions".to_owned(), json!(conditions));
    }
    let mut object = Object::clone(&node);
    object.body.insert("status".to_owned(), status);
    Change::UpdateStatus { object, old: Some(node) }
}

/// The write that makes the extended resources in a node's capacity allocatable, and no others;
/// `None` if they are.
pub(crate) fn extended_resources(node: &Arc<Object>) -> Option<Change> {
    let list = |name: &str| node.body.get("status")?.get(name)?.as_object();
    let (capacity, allocatable) = (list("capacity")?, list("allocatable")?);
    fn extended(list: &Map<String, Value>) -> impl Iterator<Item = (&String, &Value)> {
        list.iter().filter(|(name, _)| is_extended_resource(name))
    }
    if extended(capacity).all(|(name, amount)| allocatable.get(name) == Some(amount))
        && extended(allocatable).all(|(name, _)| capacity.contains_key(name))
    {
        return None;
    }
    let own = allocatable.iter().filter(|(name, _)| !is_extended_resource(name));
    let all = own.chain(extended(capacity)).map(|(name, amount)| (name.clone(), amount.clone()));
    let mut object = Object::clone(node);
    object.body["status"]["allocatable"] = Value::Object(all.collect());
    Some(Change::UpdateStatus { object, old: Some(Arc::clone(node)) })
}

fn addresses(node: &Object) -> Value {
    let hostname = json!({ "type": "Hostname", "address": node.metadata.name });
    match node.pointer("/spec/podCIDR") {
        Some(_) => {
            let address = Range::of_node(Some(node)).host();
            json!([{ "type": "InternalIP", "address": address }, hostname])
        }
        None => json!([hostname]),
    }
}

/// How long ago a lease was renewed.
pub(crate) fn age(lease: &Object, now: WallTime) -> Option<Duration> {
    let renewed = timestamp::parse(lease.pointer("/spec/renewTime")?.as_str()?)?;
    u64::try_from(now.as_secs() - renewed).ok().map(Duration::from_secs)
}

/// The write that renews a node's lease.
pub(crate) fn renewal(
    node: &Object,
    lease: Option<Arc<Object>>,
    valid: Duration,
    now: WallTime,
) -> Change {
    let seconds = timestamp::format(now);
    let micros = now.0.subsec_micros();
    let time = format!("{}.{micros:06}Z", seconds.trim_end_matches('Z'));
    let name = &node.metadata.name;
    let spec = json!({
        "holderIdentity": name, "leaseDurationSeconds": valid.as_secs().max(1), "renewTime": time,
    });
    let Some(old) = lease else {
        let metadata = Metadata {
            name: name.clone(),
            namespace: Some(LEASES.to_owned()),
            owner_references: vec![node.owner_reference()],
            ..Metadata::default()
        };
        let body = Map::from_iter([("spec".to_owned(), spec)]);
        let (api_version, kind) = (Lease::api_version(), Lease::KIND.to_owned());
        return Change::Create(Object { api_version, kind, metadata, body });
    };
    let mut object = Object::clone(&old);
    object.body.insert("spec".to_owned(), spec);
    Change::Update { object, old: Some(old) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extended_resources_are_allocatable_while_they_are_in_the_capacity() {
        let mut node = node("simulated-1", 1);
        let capacity = json!({ "cpu": "16", "example.com/dongle": "4" });
        let allocatable = json!({ "cpu": "15", "example.com/former": "1" });
        let status = json!({ "capacity": capacity, "allocatable": allocatable });
        node.body.insert("status".to_owned(), status);
        let change = extended_resources(&Arc::new(node));
        let Some(Change::UpdateStatus { object, .. }) = change else { panic!("{change:?}") };
        let expected = json!({ "cpu": "15", "example.com/dongle": "4" });
        assert_eq!(object.body["status"]["allocatable"], expected);
        assert!(extended_resources(&Arc::new(object)).is_none());
    }
}
