//! Follows the Ingresses of this controller and the objects that they refer to. Pure.
//!
//! Invariant: a change reads only the changed object and what that newly refers to. Only a change of an IngressClass
//! looks at all Ingresses.

use crate::certificates::certificate;
use crate::class::serves;
use crate::references::References;
use crate::rules::{MAX_NAMED, Problems, Rules};
use quorate_kinds::gate::Tenant;
use quorate_kinds::{Ingress, Namespace, Secret, Service};
use quorate_network::table::SERVICE_LABEL;
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::derived::Derived;
use quorate_resources::{Kind, Object};
use quorate_types::{ContextError, ObjectKey};
use rustls::sign::CertifiedKey;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The rules and certificates of all Ingresses.
#[derive(Debug, Default)]
pub(crate) struct Config {
    pub(crate) ingresses: Derived<References, ObjectKey>,
    /// The certificate in each Secret that is referred to, or what is wrong with it.
    pub(crate) certificates: BTreeMap<ObjectKey, Result<Arc<CertifiedKey>, ContextError>>,
    /// The confined namespaces among those with Ingresses.
    pub(crate) confined: BTreeSet<String>,
    /// The Services that ask for the port 443 of machines. They are known only while there are Ingresses.
    pub(crate) https_services: BTreeSet<ObjectKey>,
    changed: Changed,
}

/// What changes have affected.
#[derive(Debug, Default)]
pub(crate) struct Changed {
    /// The Ingresses whose rules have changed, with their former ones.
    pub(crate) rules: BTreeMap<ObjectKey, Option<Arc<Rules>>>,
    /// The Ingresses whose status or problems may have changed.
    pub(crate) ingresses: BTreeSet<ObjectKey>,
    /// The Services whose ports, endpoints or use may have changed.
    pub(crate) services: BTreeSet<ObjectKey>,
    pub(crate) secrets: BTreeSet<ObjectKey>,
    pub(crate) namespaces: BTreeSet<String>,
}

impl Config {
    /// Reads all Ingresses of this controller. They count as changed.
    pub(crate) fn read(snapshot: &Snapshot) -> Self {
        let mut config = Self::default();
        config.read_ingresses(snapshot);
        config
    }

    /// Reads changed objects from the snapshot after their changes. Returns what was affected since the last call.
    pub(crate) fn apply(&mut self, snapshot: &Snapshot, changes: &[CacheChange]) -> Changed {
        for change in changes {
            let key = &change.key;
            match (change.kind.group.as_str(), change.kind.kind.as_str()) {
                ("networking.k8s.io", "IngressClass") => self.read_ingresses(snapshot),
                ("networking.k8s.io", "Ingress") => self.read_ingress(snapshot, key),
                _ if self.is_empty() => {}
                ("", "Namespace") => self.read_namespace(snapshot, &key.name),
                ("", "Secret") if self.certificates.contains_key(key) => {
                    self.read_secret(snapshot, key);
                }
                ("", "Service") => self.note_service(key, change.new.as_deref()),
                ("discovery.k8s.io", "EndpointSlice") => {
                    let used = &self.ingresses.aggregate().services;
                    let services = change.versions().filter_map(service_of);
                    self.changed
                        .services
                        .extend(services.filter(|service| used.contains_key(service)));
                }
                _ => {}
            }
        }
        self.changed.ingresses.append(&mut self.ingresses.aggregate_mut().reassigned);
        std::mem::take(&mut self.changed)
    }

    pub(crate) fn references(&self) -> &References {
        self.ingresses.aggregate()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.references().namespaces.is_empty()
    }

    /// Whether any Ingress has a usable certificate.
    pub(crate) fn has_certificates(&self) -> bool {
        self.certificates.values().any(Result::is_ok)
    }

    pub(crate) fn problems(&self, ingress: &ObjectKey) -> Problems {
        let Some(rules) = self.ingresses.part(ingress) else { return Problems::new() };
        let mut problems = rules.problems.clone();
        let namespace = rules.rank.namespace();
        let foreign =
            rules.hosts.iter().filter(|host| self.references().owner(host) != Some(namespace));
        let foreign: Vec<_> = foreign.take(MAX_NAMED).collect();
        if self.confined.contains(namespace) && !foreign.is_empty() {
            let message = format!(
                "Not served for {foreign:?}: an older Ingress of another namespace has these hosts"
            );
            problems.insert("HostTaken", message);
        }
        for secret in rules.secrets() {
            if let Some(Err(reason)) = self.certificates.get(secret) {
                problems.insert("NoCertificate", format!("TLS Secret {:?} {reason}", secret.name));
                break;
            }
        }
        problems
    }

    fn read_ingresses(&mut self, snapshot: &Snapshot) {
        for ingress in snapshot.objects(&Ingress::group_kind()) {
            self.read_ingress(snapshot, &ingress.key());
        }
    }

    fn read_ingress(&mut self, snapshot: &Snapshot, key: &ObjectKey) {
        let ingress = snapshot.object(&Ingress::group_kind(), key);
        let ingress = ingress.filter(|ingress| serves(snapshot)(ingress));
        let old = self.ingresses.part(key).cloned();
        let was_empty = self.is_empty();
        self.changed.ingresses.insert(key.clone());
        if !self.ingresses.update(key.clone(), ingress.as_deref()) {
            return;
        }
        let new = self.ingresses.part(key).cloned();
        for rules in old.iter().chain(&new) {
            self.changed.services.extend(rules.backends().map(|backend| backend.service.clone()));
            for secret in rules.secrets() {
                if self.references().secrets.contains_key(secret)
                    != self.certificates.contains_key(secret)
                {
                    self.read_secret(snapshot, secret);
                }
            }
        }
        self.changed.rules.entry(key.clone()).or_insert(old);
        self.read_namespace(snapshot, key.namespace.as_deref().unwrap_or_default());
        if self.is_empty() {
            self.changed.services.append(&mut self.https_services);
        } else if was_empty {
            for service in snapshot.scan(&Service::group_kind()) {
                self.note_service(&service.key(), Some(&service));
            }
        }
    }

    fn read_secret(&mut self, snapshot: &Snapshot, key: &ObjectKey) {
        let secrets = &self.ingresses.aggregate().secrets;
        self.changed.secrets.insert(key.clone());
        self.changed.ingresses.extend(secrets.get(key).map(|rank| rank.ingress.clone()));
        if secrets.contains_key(key) {
            let secret =
                snapshot.get::<Secret>(key).ok_or_else(|| ContextError::new("does not exist"));
            self.certificates.insert(key.clone(), secret.and_then(|secret| certificate(&secret)));
        } else {
            self.certificates.remove(key);
        }
    }

    fn read_namespace(&mut self, snapshot: &Snapshot, name: &str) {
        let ingresses = self.ingresses.aggregate().namespaces.get(name);
        let namespace = snapshot.object(&Namespace::group_kind(), &ObjectKey::cluster(name));
        let is_changed =
            if ingresses.len() > 0 && namespace.is_some_and(|it| Tenant::of(&it).is_confined()) {
                self.confined.insert(name.to_owned())
            } else {
                self.confined.remove(name)
            };
        if is_changed {
            self.changed.namespaces.insert(name.to_owned());
            self.changed.ingresses.extend(ingresses.map(|rank| rank.ingress.clone()));
        }
    }

    fn note_service(&mut self, key: &ObjectKey, service: Option<&Object>) {
        let is_changed = if service.is_some_and(asks_for_https_port) {
            self.https_services.insert(key.clone())
        } else {
            self.https_services.remove(key)
        };
        if is_changed || self.references().services.contains_key(key) {
            self.changed.services.insert(key.clone());
        }
    }
}

/// The Service that an EndpointSlice belongs to.
pub(crate) fn service_of(slice: &Object) -> Option<ObjectKey> {
    let name = slice.metadata.labels.get(SERVICE_LABEL)?.clone();
    Some(ObjectKey { namespace: slice.metadata.namespace.clone(), name })
}

fn asks_for_https_port(service: &Object) -> bool {
    let is_external = service.pointer("/spec/type").is_some_and(|kind| kind == "LoadBalancer")
        || service.pointer("/spec/externalIPs/0").is_some();
    let mut ports = service.pointer("/spec/ports").and_then(Value::as_array).into_iter().flatten();
    is_external && ports.any(|port| port["port"] == 443 && port["protocol"] != "UDP")
}

#[cfg(test)]
mod team_tests;
#[cfg(test)]
mod tests;
