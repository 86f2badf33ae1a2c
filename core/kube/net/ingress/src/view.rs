//! The objects that a node in a process of its own needs for serving Ingresses, and sees instead of the whole cluster.

use crate::annotations::{STRICT, is_for_a_controller};
use crate::class::{CONTROLLER, IS_DEFAULT, LEGACY_CLASS_ANNOTATION};
use crate::config::{Config, service_of};
use quorate_kinds::{EndpointSlice, Ingress, IngressClass, Secret, Service, idling};
use quorate_network::table::SERVICE_LABEL;
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{Kind, Metadata, Object};
use quorate_types::{GroupKind, ObjectKey, Selector};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The Ingresses of this controller with their classes, certificates, Services and EndpointSlices, reduced to the parts
/// that serving them needs. The node also needs the Namespace objects, for their labels.
#[must_use]
pub fn view(snapshot: &Snapshot) -> Vec<Object> {
    let mut view = NodeView::read(snapshot);
    let ids = view.apply(snapshot, &[]);
    let mut objects: Vec<Object> =
        ids.iter().filter_map(|(kind, key)| view.object(snapshot, kind, key)).collect();
    let order = ["EndpointSlice", "Service", "Secret", "IngressClass", "Ingress"];
    objects.sort_by_key(|object| order.iter().position(|kind| *kind == object.kind));
    objects
}

/// The [`view()`] of a cache, kept up to date change by change.
#[derive(Debug)]
pub struct NodeView {
    config: Config,
    /// The Services of the view, each with whether it is a backend.
    services: BTreeMap<ObjectKey, bool>,
    changed: BTreeSet<(GroupKind, ObjectKey)>,
}

impl NodeView {
    /// Reads it from a snapshot. The first call of [`Self::apply`] returns all of its objects.
    #[must_use]
    pub fn read(snapshot: &Snapshot) -> Self {
        let classes = snapshot.objects(&IngressClass::group_kind());
        let changed = classes.map(|class| (class.group_kind(), class.key())).collect();
        Self { config: Config::read(snapshot), services: BTreeMap::new(), changed }
    }

    /// Applies the changes that have led to a snapshot. Returns the objects that may have entered the view, changed in
    /// it, or left it.
    pub fn apply(
        &mut self,
        snapshot: &Snapshot,
        changes: &[CacheChange],
    ) -> BTreeSet<(GroupKind, ObjectKey)> {
        let changed = self.config.apply(snapshot, changes);
        let mut ids = std::mem::take(&mut self.changed);
        let kinds =
            [EndpointSlice::group_kind(), IngressClass::group_kind(), Service::group_kind()];
        let own = changes.iter().filter(|change| kinds.contains(&change.kind));
        ids.extend(own.map(|change| (change.kind.clone(), change.key.clone())));
        ids.extend(changed.rules.into_keys().map(|key| (Ingress::group_kind(), key)));
        ids.extend(changed.secrets.into_iter().map(|key| (Secret::group_kind(), key)));
        for key in changed.services {
            let is_backend = self.config.references().services.contains_key(&key);
            let former = if is_backend || self.config.https_services.contains(&key) {
                self.services.insert(key.clone(), is_backend)
            } else {
                self.services.remove(&key)
            };
            if former.as_ref() != self.services.get(&key) {
                let namespace = key.namespace.as_deref().unwrap_or_default();
                let selector = Selector::from_labels([(SERVICE_LABEL, key.name.as_str())]);
                let slices =
                    snapshot.select_objects(&EndpointSlice::group_kind(), namespace, &selector);
                ids.extend(slices.iter().map(|slice| (slice.group_kind(), slice.key())));
                ids.insert((Service::group_kind(), key));
            }
        }
        ids
    }

    /// An object of the last snapshot as nodes see it; `None` if they do not.
    #[must_use]
    pub fn object(&self, snapshot: &Snapshot, kind: &GroupKind, key: &ObjectKey) -> Option<Object> {
        let object = || snapshot.object(kind, key);
        let is_seen = match (kind.group.as_str(), kind.kind.as_str()) {
            ("networking.k8s.io", "Ingress") => self.config.ingresses.part(key).is_some(),
            ("networking.k8s.io", "IngressClass") => {
                object()?.pointer("/spec/controller")? == CONTROLLER
            }
            ("discovery.k8s.io", "EndpointSlice") => {
                *self.services.get(&service_of(&*object()?)?)?
            }
            ("", "Service") => self.services.contains_key(key),
            ("", "Secret") if self.config.certificates.contains_key(key) => {
                return object().map(|secret| certificate(&secret));
            }
            _ => false,
        };
        if is_seen { object().map(|object| reduced(&object)) } else { None }
    }
}

/// An object without its status and most of its metadata.
pub(crate) fn reduced(object: &Object) -> Object {
    let mut object = object.clone();
    object.body.remove("status");
    let mut known = std::mem::take(&mut object.metadata);
    known.annotations.retain(|name, _| {
        [LEGACY_CLASS_ANNOTATION, IS_DEFAULT, STRICT, idling::ANNOTATION].contains(&name.as_str())
            || (object.kind == "Ingress" && is_for_a_controller(name))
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
        let (_cache, feeder) =
            Cache::builder().synced(Arc::new(quorate_kinds::registry()), seen.clone());
        assert_eq!(view(&feeder.snapshot()), seen);
    }
}
