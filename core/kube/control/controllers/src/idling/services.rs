//! The Services through which a Deployment gets its connections.

use super::admission;
use crate::objects::edit;
use quorate_kinds::Service;
use quorate_kinds::idling::{ANNOTATION, Idling, need_pods_key};
use quorate_reconcile::Snapshot;
use quorate_resources::{Change, Kind, Object};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::{Value, json};
use std::sync::Arc;

/// The most Services of one Deployment. They are written in one transaction.
const MAX_SERVICES: usize = 16;

/// See the module.
pub(super) struct Services<'a> {
    snapshot: &'a Snapshot,
    deployment: &'a ObjectKey,
    selecting: Vec<Arc<Object>>,
    /// Those that name the Deployment, but no longer select its pods.
    former: Vec<Arc<Object>>,
}

/// Whether a Service selects the pods of a Deployment.
pub(super) fn selects(service: &Object, deployment: &Object) -> bool {
    let selector = service.pointer("/spec/selector").and_then(Value::as_object);
    let labels = deployment.pointer("/spec/template/metadata/labels");
    selector.zip(labels).is_some_and(|(selector, labels)| {
        !selector.is_empty() && selector.iter().all(|(name, value)| labels[name] == *value)
    })
}

/// The Deployment that connections to a Service wake.
pub(super) fn target(service: &Object) -> Option<ObjectKey> {
    Some(ObjectKey { name: Idling::of_service(&service.metadata)?.deployment, ..service.key() })
}

impl<'a> Services<'a> {
    pub(super) fn read(
        snapshot: &'a Snapshot,
        key: &'a ObjectKey,
        object: Option<&Object>,
    ) -> Self {
        let namespace = key.namespace.as_deref().unwrap_or_default();
        let (selecting, mut former): (Vec<_>, Vec<_>) = snapshot
            .objects_in(&Service::group_kind(), namespace)
            .partition(|service| object.is_some_and(|deployment| selects(service, deployment)));
        former.retain(|service| target(service).as_ref() == Some(key));
        Self { snapshot, deployment: key, selecting, former }
    }

    /// Why not every connection would wake the Deployment.
    pub(super) fn obstacle(&self) -> Option<String> {
        match self.selecting.len() {
            0 => return Some("no Service selects its pods".to_owned()),
            1..=MAX_SERVICES => {}
            _ => return Some(format!("more than {MAX_SERVICES} Services select its pods")),
        }
        self.selecting.iter().find_map(|service| {
            let spec = service.body.get("spec")?;
            let mut ports = spec["ports"].as_array().into_iter().flatten();
            let fault = if spec["clusterIP"] == "None" {
                "is headless".to_owned()
            } else if ports.any(|port| port["protocol"] != "TCP") {
                "has a port that is not TCP".to_owned()
            } else {
                let other = target(service).filter(|target| target != self.deployment)?;
                format!("wakes the Deployment {:?}", other.name)
            };
            Some(format!("its Service {:?} {fault}", service.metadata.name))
        })
    }

    /// The events by which proxies have reported connections.
    pub(super) fn reports(&self) -> Vec<Arc<Object>> {
        let kind = GroupKind::new("", "Event");
        self.own().filter_map(|it| self.snapshot.object(&kind, &need_pods_key(&it.key()))).collect()
    }

    /// The writes that give them this state, or none.
    pub(super) fn annotate(&self, idling: Option<&Idling>) -> Vec<Change> {
        let own = self.own().map(|service| (service, idling));
        let all = own.chain(self.former.iter().map(|service| (service, None)));
        let changes = all.filter_map(|(service, idling)| {
            let mut new = (**service).clone();
            admission::annotate(&mut new, ANNOTATION, idling.map(|it| json!(it).to_string()));
            edit::update(service, new)
        });
        changes.collect()
    }

    /// Those that select the Deployment and wake no other one.
    fn own(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.selecting.iter().filter(|it| target(it).is_none_or(|it| it == *self.deployment))
    }
}
