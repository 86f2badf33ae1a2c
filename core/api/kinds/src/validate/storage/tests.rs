use super::*;
use quorate_resources::FieldReason::{Immutable, Invalid, Required};
use serde_json::{Value, json};

fn on(node: &str) -> Value {
    let hostname = json!({ "key": "kubernetes.io/hostname", "operator": "In", "values": [node] });
    json!({ "required": { "nodeSelectorTerms": [{ "matchExpressions": [hostname] }] } })
}

fn local(path: &str, affinity: &Value) -> Object {
    let mut object = json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": "disk" },
        "spec": {
            "accessModes": ["ReadWriteOnce"], "capacity": { "storage": "1Gi" },
            "local": { "path": path },
        },
    });
    if !affinity.is_null() {
        object["spec"]["nodeAffinity"] = affinity.clone();
    }
    Object::from_value(object).unwrap()
}

fn found(new: &Object, old: Option<&Object>) -> Vec<(String, FieldReason)> {
    volume(new, old).into_iter().map(|fault| (fault.path, fault.reason)).collect()
}

#[test]
fn a_local_volume_requires_node_affinity() {
    let affinity = "spec.nodeAffinity".to_owned();
    let placed = local("/disks/a", &on("n1"));
    assert_eq!(found(&placed, None), []);
    let unplaced = local("/disks/a", &Value::Null);
    assert_eq!(found(&unplaced, None), [(affinity.clone(), Required)]);
    assert_eq!(found(&unplaced, Some(&unplaced)), [], "one that is stored can still be changed");
    assert_eq!(found(&placed, Some(&unplaced)), [], "and be given its node");
    assert_eq!(found(&local("/disks/a", &on("n2")), Some(&placed)), [(affinity, Immutable)]);
    let terms = "spec.nodeAffinity.required.nodeSelectorTerms".to_owned();
    assert_eq!(found(&local("/disks/a", &json!({})), None), [(terms, Required)]);
}

#[test]
fn volume_paths_must_not_have_backsteps() {
    let path = "spec.local.path".to_owned();
    assert_eq!(found(&local("/disks/../etc", &on("n1")), None), [(path.clone(), Invalid)]);
    assert_eq!(found(&local("", &on("n1")), None), [(path, Required)]);
}
