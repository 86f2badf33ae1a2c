//! The data that [`PolicyTable::read`] needs, for nodes that may not see other nodes' pods: the
//! objects reduced to the fields that it reads.
//!
//! [`PolicyTable::read`]: super::PolicyTable::read

use crate::objects::api;
use quorate_kinds::{Namespace, NetworkPolicy, Pod, Service};
use quorate_reconcile::Snapshot;
use quorate_resources::{Kind, Metadata, Object};
use serde_json::{Map, Value, json};

/// The reduced objects, except nodes. Without policies, pods are left out. The address of the API's Service tells the
/// cluster's ranges.
#[must_use]
pub fn view(snapshot: &Snapshot) -> Vec<Object> {
    let mut objects: Vec<Object> = Vec::new();
    if snapshot.has_any(&NetworkPolicy::group_kind()) {
        let pods = snapshot.scan(&Pod::group_kind());
        objects.extend(
            snapshot.scan(&NetworkPolicy::group_kind()).chain(pods).filter_map(|it| view_of(&it)),
        );
    }
    let api = snapshot.object(&Service::group_kind(), &api());
    let namespaces = snapshot.objects(&Namespace::group_kind());
    objects.extend(api.into_iter().chain(namespaces).filter_map(|it| view_of(&it)));
    objects
}

/// One object as the [`view`] of a cluster with policies has it.
#[must_use]
pub fn view_of(object: &Object) -> Option<Object> {
    let body = match (object.api_version.as_str(), object.kind.as_str()) {
        ("networking.k8s.io/v1", "NetworkPolicy") => json!({ "spec": object.pointer("/spec") }),
        ("v1", "Pod") => seen(object),
        ("v1", "Namespace") => Value::Null,
        ("v1", "Service") if object.key() == api() => {
            json!({ "spec": { "clusterIP": object.pointer("/spec/clusterIP") } })
        }
        _ => return None,
    };
    Some(reduced(object, body))
}

/// Whether a cache that is filled with such a view is complete. Every cluster has namespaces, and
/// they come last.
#[must_use]
pub fn is_complete(snapshot: &Snapshot) -> bool {
    snapshot.objects(&Namespace::group_kind()).next().is_some()
}

/// An object with this body, and with only its identity and labels as metadata.
fn reduced(object: &Object, body: Value) -> Object {
    let known = &object.metadata;
    let metadata = Metadata {
        name: known.name.clone(),
        namespace: known.namespace.clone(),
        uid: known.uid.clone(),
        labels: known.labels.clone(),
        ..Metadata::default()
    };
    let body = match body {
        Value::Object(body) => body,
        _ => Map::new(),
    };
    Object { metadata, body, api_version: object.api_version.clone(), kind: object.kind.clone() }
}

/// The fields of a pod that other nodes need: its node, its address, and the names of its ports.
fn seen(pod: &Object) -> Value {
    let containers = pod.pointer("/spec/containers").and_then(Value::as_array);
    let ports =
        |container: &Value| json!({ "name": container["name"], "ports": container["ports"] });
    let containers: Value = containers.into_iter().flatten().map(ports).collect();
    json!({
        "spec": {
            "nodeName": pod.pointer("/spec/nodeName"), "hostNetwork": pod.pointer("/spec/hostNetwork"),
            "containers": containers,
        },
        "status": { "phase": pod.pointer("/status/phase"), "podIP": pod.pointer("/status/podIP") },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_reconcile::Cache;
    use quorate_store::{Op, Txn};
    use std::sync::Arc;

    #[tokio::test]
    async fn without_policies_no_pod_is_decoded() {
        let objects = crate::tests::in_memory();
        // Of so many objects, a new cache keeps only the text.
        let pods = (0..1000).map(|name| {
            let metadata = json!({ "name": name.to_string(), "namespace": "shop" });
            let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata });
            Op::put(format!("/registry/core/pods/shop/{name}"), pod.to_string())
        });
        objects.store().txn(Txn::ops(pods)).await.unwrap();
        let snapshot = Cache::start(objects).await.unwrap().snapshot();
        let decoded =
            || snapshot.scan(&Pod::group_kind()).filter(|pod| Arc::strong_count(pod) > 1).count();
        assert_eq!((view(&snapshot).len(), decoded()), (0, 0));
        snapshot.objects(&Pod::group_kind()).for_each(drop);
        assert_eq!(decoded(), 1000);
    }
}
