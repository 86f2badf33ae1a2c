//! Checks the behaviour that Kubernetes documents under "Storage Classes", "Volume Binding Mode".

use super::*;
use crate::PodInfo;
use quorate_kinds::Pod;
use quorate_resources::Object;
use serde_json::{Value, json};

fn typed<K: Kind>(value: Value) -> Typed<K> {
    Typed::decode(Object::from_value(value).unwrap()).unwrap()
}

fn class(name: &str, provisioner: &str, mode: &str) -> Typed<StorageClass> {
    typed(json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": { "name": name },
        "provisioner": provisioner, "volumeBindingMode": mode,
    }))
}

fn claim(name: &str, class: &str, volume: Option<&str>) -> Typed<PersistentVolumeClaim> {
    typed(json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": { "name": name, "namespace": "d", "uid": name, "resourceVersion": "1" },
        "spec": {
            "storageClassName": class, "accessModes": ["ReadWriteOnce"], "volumeName": volume,
            "resources": { "requests": { "storage": "1Gi" } },
        },
    }))
}

fn volume(name: &str, size: &str, node: &str, claim: Option<&str>) -> Typed<PersistentVolume> {
    let host = json!({ "key": "host", "operator": "In", "values": [node] });
    let reference = claim.map(|name| json!({ "name": name, "namespace": "d", "uid": name }));
    typed(json!({
        "apiVersion": "v1", "kind": "PersistentVolume",
        "metadata": { "name": name, "resourceVersion": "1" },
        "spec": {
            "storageClassName": "disks", "accessModes": ["ReadWriteOnce"], "claimRef": reference,
            "capacity": { "storage": size },
            "nodeAffinity": { "required": { "nodeSelectorTerms": [{ "matchExpressions": [host] }] } },
        },
    }))
}

fn pod(claims: &[&str]) -> PodInfo {
    let volumes: Vec<Value> = claims
        .iter()
        .map(|name| json!({ "name": name, "persistentVolumeClaim": { "claimName": name } }))
        .collect();
    let pod = typed::<Pod>(json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "p", "namespace": "d" },
        "spec": { "containers": [], "volumes": volumes },
    }));
    PodInfo::read(&pod).unwrap()
}

fn nodes() -> [NodeInfo; 2] {
    ["a", "b"].map(|name| NodeInfo {
        name: name.to_owned(),
        labels: [("host".to_owned(), name.to_owned())].into(),
        ..NodeInfo::default()
    })
}

fn volumes() -> Volumes {
    let mut volumes = Volumes::default();
    volumes.put_class(class("disks", NO_PROVISIONER, "WaitForFirstConsumer"));
    volumes.put_class(class("made", "example.com/maker", "WaitForFirstConsumer"));
    volumes.put_class(class("now", "example.com/maker", "Immediate"));
    volumes
}

fn reasons(volumes: &Volumes, claims: &[&str]) -> [String; 2] {
    let reason = |verdict: Result<(), Refusal>| verdict.err().map_or(String::new(), |why| why.0);
    let verdicts = volumes.check(&pod(claims), &nodes());
    verdicts.into_iter().map(reason).collect::<Vec<_>>().try_into().unwrap()
}

#[test]
fn a_bound_claim_ties_the_pod_to_where_its_volume_is() {
    let mut volumes = volumes();
    volumes.put_volume(volume("v", "1Gi", "b", Some("data")));
    volumes.put_claim(claim("data", "disks", Some("v")));
    let conflict = "node(s) had volume node affinity conflict";
    assert_eq!(reasons(&volumes, &["data"]), [conflict, ""]);
    assert!(volumes.steps(&pod(&["data"]), &nodes()[1]).changes.is_empty());
}

#[test]
fn a_pod_waits_for_claims_that_are_bound_at_once_or_do_not_exist() {
    let mut volumes = volumes();
    volumes.put_claim(claim("data", "now", None));
    let [waits, _] = reasons(&volumes, &["data"]);
    assert_eq!(waits, "pod has unbound immediate PersistentVolumeClaims");
    assert_eq!(reasons(&volumes, &["none"])[1], "persistentvolumeclaim \"none\" not found");
}

#[test]
fn wait_for_first_consumer_takes_the_smallest_volume_of_the_node_with_the_pod() {
    let mut volumes = volumes();
    volumes.put_claim(claim("data", "disks", None));
    volumes.put_claim(claim("more", "disks", None));
    volumes.put_volume(volume("large", "9Gi", "b", None));
    volumes.put_volume(volume("small", "2Gi", "b", None));
    volumes.put_volume(volume("tiny", "1Mi", "a", None));
    let lacks = "node(s) didn't find available persistent volumes to bind";
    assert_eq!(reasons(&volumes, &["data"]), [lacks, ""]);
    let steps = volumes.steps(&pod(&["data", "more"]), &nodes()[1]);
    let named: Vec<&str> = steps
        .changes
        .iter()
        .filter_map(|change| match change {
            Change::Update { object, .. } => object.pointer("/spec/volumeName")?.as_str(),
            _ => None,
        })
        .collect();
    assert_eq!(named, ["small", "large"], "no volume is given twice");
    assert!(!steps.provisioning);
    volumes.assume(&steps.changes);
    volumes.put_claim(claim("third", "disks", None));
    assert_eq!(reasons(&volumes, &["third"]), [lacks, lacks], "both are taken");
}

#[test]
fn a_volume_that_every_node_reaches_is_taken_if_it_is_smaller() {
    let mut volumes = volumes();
    volumes.put_claim(claim("data", "disks", None));
    volumes.put_volume(volume("own", "2Gi", "b", None));
    let mut everywhere = Object::clone(&volume("shared", "1Gi", "", None).object);
    everywhere.body["spec"].as_object_mut().unwrap().remove("nodeAffinity");
    volumes.put_volume(Typed::decode(everywhere).unwrap());
    let mut wide = Object::clone(&volume("wide", "3Gi", "a", None).object);
    let terms = &mut wide.body["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"];
    terms[0]["matchExpressions"][0]["values"] = json!(["a", "b"]);
    volumes.put_volume(Typed::decode(wide).unwrap());
    let free = volumes.free(&volumes.claims[&ObjectKey::namespaced("d", "data")]);
    let chosen = |node: usize, taken: &[&str]| {
        free.best(&nodes()[node], taken).map(|volume| volume.name().to_owned())
    };
    assert_eq!(chosen(0, &[]).as_deref(), Some("shared"));
    assert_eq!(chosen(1, &["shared"]).as_deref(), Some("own"));
    assert_eq!(chosen(0, &["shared"]).as_deref(), Some("wide"));
    assert_eq!(chosen(0, &["shared", "wide"]), None);
}

#[test]
fn a_provisioner_is_told_the_node_and_the_pod_waits() {
    let mut volumes = volumes();
    volumes.put_claim(claim("data", "made", None));
    assert_eq!(reasons(&volumes, &["data"]), ["", ""]);
    let steps = volumes.steps(&pod(&["data"]), &nodes()[0]);
    assert!(steps.provisioning);
    let [Change::Update { object, .. }] = &steps.changes[..] else { panic!("{steps:?}") };
    assert_eq!(object.metadata.annotations["volume.kubernetes.io/selected-node"], "a");
    volumes.assume(&steps.changes);
    let again = volumes.steps(&pod(&["data"]), &nodes()[0]);
    assert!(again.provisioning && again.changes.is_empty(), "it is told once");
}

#[test]
fn an_ephemeral_volume_needs_a_claim_that_its_pod_owns() {
    let pod = typed::<Pod>(json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "p", "namespace": "d", "uid": "u" },
        "spec": { "containers": [], "volumes": [{ "name": "scratch", "ephemeral": {} }] },
    }));
    let (pod, mut volumes) = (PodInfo::read(&pod).unwrap(), volumes());
    let refusal = |volumes: &Volumes| volumes.check(&pod, &nodes()).remove(0).err().map(|it| it.0);
    assert!(refusal(&volumes).unwrap().starts_with("waiting for ephemeral volume controller"));
    let foreign = claim("p-scratch", "made", None);
    let mut own = Object::clone(&foreign.object);
    own.metadata.owner_references.push(pod.object.owner_reference());
    volumes.put_claim(foreign);
    let expected = "PVC d/p-scratch was not created for pod d/p (pod is not owner)";
    assert_eq!(refusal(&volumes).as_deref(), Some(expected));
    volumes.put_claim(Typed::decode(own).unwrap());
    assert_eq!(refusal(&volumes), None);
}
