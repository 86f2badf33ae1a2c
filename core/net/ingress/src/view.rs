//! The objects that a node in a process of its own needs for serving Ingresses, and sees instead of the whole cluster.

use crate::annotations::{STRICT, restricts};
use crate::class::{CONTROLLER, IS_DEFAULT, LEGACY_CLASS_ANNOTATION};
use crate::config::Config;
use quorate_kinds::{EndpointSlice, IngressClass, Secret, Service, idling};
use quorate_network::table::SERVICE_LABEL;
use quorate_reconcile::Snapshot;
use quorate_resources::{Kind, Metadata, Object};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::Value;
use std::collections::BTreeSet;

/// The Ingresses of this controller with their classes, certificates, Services and EndpointSlices, reduced to the parts
/// that serving them needs. The node also needs the Namespace objects, for their labels.
#[must_use]
pub fn view(snapshot: &Snapshot) -> Vec<Object> {
    let config = Config::read(snapshot);
    let all = |kind: GroupKind, keys: BTreeSet<ObjectKey>| {
        keys.into_iter().filter_map(move |key| snapshot.object(&kind, &key))
    };
    let services: BTreeSet<ObjectKey> = config.services.keys().cloned().collect();
    let namespaces: BTreeSet<&str> =
        services.iter().filter_map(|it| it.namespace.as_deref()).collect();
    let slices =
        namespaces.iter().flat_map(|it| snapshot.objects_in(&EndpointSlice::group_kind(), it));
    let slices = slices.filter(|slice| {
        let name = slice.metadata.labels.get(SERVICE_LABEL).cloned();
        name.is_some_and(|name| services.contains(&ObjectKey { name, ..slice.key() }))
    });
    let mut seen: Vec<Object> = slices.map(|slice| reduced(&slice)).collect();
    seen.extend(all(Service::group_kind(), services).map(|it| reduced(&it)));
    seen.extend(all(Secret::group_kind(), config.secrets).map(|it| certificate(&it)));
    let classes = snapshot.objects(&IngressClass::group_kind());
    let classes = classes.filter(|class| {
        class.pointer("/spec/controller").and_then(Value::as_str) == Some(CONTROLLER)
    });
    seen.extend(classes.map(|class| reduced(&class)));
    seen.extend(config.ingresses.iter().map(|ingress| reduced(ingress)));
    seen
}

/// An object without its status and most of its metadata.
fn reduced(object: &Object) -> Object {
    let mut object = object.clone();
    object.body.remove("status");
    let mut known = std::mem::take(&mut object.metadata);
    known.annotations.retain(|name, value| {
        [LEGACY_CLASS_ANNOTATION, IS_DEFAULT, STRICT, idling::ANNOTATION].contains(&name.as_str())
            || (object.kind == "Ingress" && restricts(name, value))
    });
    object.metadata = Metadata {
        name: known.name,
        namespace: known.namespace,
        uid: known.uid,
        creation_timestamp: known.creation_timestamp,
        labels: known.labels,
        annotations: known.annotations,
        ..Metadata::default()
    };
    object
}

/// A Secret with nothing but the certificate and its key.
fn certificate(secret: &Object) -> Object {
    let mut secret = reduced(secret);
    if let Some(Value::Object(data)) = secret.body.get_mut("data") {
        data.retain(|name, _| ["tls.crt", "tls.key"].contains(&name.as_str()));
    }
    secret
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::class::testing::world;
    use quorate_reconcile::Cache;
    use serde_json::json;
    use std::sync::Arc;

    #[test]
    fn the_view_is_enough_to_build_the_same_config() {
        let namespaced = |version: &str, kind: &str, name: &str, mut object: Value| {
            (object["apiVersion"], object["kind"]) = (version.into(), kind.into());
            object["metadata"]["name"] = name.into();
            object["metadata"]["namespace"] = "shop".into();
            object
        };
        let slice = |name: &str, service: &str| {
            let metadata = json!({ "labels": { SERVICE_LABEL: service } });
            let body = json!({ "metadata": metadata, "addressType": "IPv4", "endpoints": [] });
            namespaced("discovery.k8s.io/v1", "EndpointSlice", name, body)
        };
        let secret = |name: &str| {
            let data = json!({ "tls.crt": "eA==", "tls.key": "eA==", "password": "eA==" });
            namespaced("v1", "Secret", name, json!({ "data": data }))
        };
        let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
        let spec = json!({ "defaultBackend": backend, "tls": [{ "secretName": "own" }] });
        let service = |name: &str| {
            namespaced("v1", "Service", name, json!({ "spec": { "ports": [{ "port": 80 }] } }))
        };
        let all = world(&[
            namespaced("networking.k8s.io/v1", "Ingress", "web", json!({ "spec": spec })),
            service("web"),
            service("other"),
            slice("web-1", "web"),
            slice("other-1", "other"),
            secret("own"),
            secret("other"),
        ]);
        let seen = view(&all);
        let names: Vec<&str> = seen.iter().map(|object| object.metadata.name.as_str()).collect();
        assert_eq!(names, ["web-1", "web", "own", "quorate", "web"]);
        assert!(!seen[2].body["data"].to_string().contains("password"));
        let (_cache, feeder) = Cache::builder().synced(Arc::new(quorate_kinds::registry()), seen);
        let (whole, part) = (Config::read(&all), Config::read(&feeder.snapshot()));
        assert_eq!((whole.routes, whole.secrets), (part.routes, part.secrets));
        assert_eq!(part.ingresses.len(), 1);
    }
}
