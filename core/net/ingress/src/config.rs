//! Merges all Ingresses of this controller into one configuration. Pure.

use crate::annotations::{STRICT, is_strict, restrictions};
use crate::certificates::{Certificates, certificate};
use crate::class::served;
use crate::hosts::{Hosts, named};
use crate::routes::{PathMatch, Routes};
use quorate_kinds::gate::Tenant;
use quorate_kinds::k8s_openapi::api::networking::v1::{IngressBackend, IngressTLS};
use quorate_kinds::{Ingress, Namespace, Secret};
use quorate_reconcile::Snapshot;
use quorate_resources::{Kind, Object, Typed};
use quorate_types::{ContextError, ObjectKey};
use rustls::sign::CertifiedKey;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How many hosts or annotations an event names.
const MAX_NAMED: usize = 5;

/// The routes and certificates of all Ingresses, and the problems found in them.
#[derive(Debug, Default)]
pub(crate) struct Config {
    pub(crate) ingresses: Vec<Arc<Object>>,
    /// `None` stands for a backend of an unsupported kind, or of an Ingress that is closed.
    pub(crate) routes: Routes<Option<Backend>>,
    pub(crate) certificates: Certificates,
    /// The Secrets that hold the certificates, including those that do not exist.
    pub(crate) secrets: BTreeSet<ObjectKey>,
    /// The Services of all backends, each with the first Ingress that names it.
    pub(crate) services: BTreeMap<ObjectKey, Arc<Object>>,
    /// For each Ingress, the first of each reason.
    pub(crate) problems: Vec<Problem>,
}

/// An Ingress, with what decides how much of it is served.
struct Served<'i> {
    ingress: &'i Typed<Ingress>,
    /// Its namespace, if that is confined.
    confined: Option<String>,
    /// The hosts that other namespaces have.
    foreign: BTreeSet<&'i str>,
    is_closed: bool,
}

/// The certificate in each Secret, or what is wrong with it.
type Parsed = BTreeMap<ObjectKey, Result<Arc<CertifiedKey>, ContextError>>;

/// A port of a Service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Backend {
    pub(crate) service: ObjectKey,
    pub(crate) port: Port,
}

/// How an Ingress names a port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Port {
    Name(String),
    Number(i32),
}

/// Why a part of an Ingress is not served.
#[derive(Clone, Debug)]
pub(crate) struct Problem {
    pub(crate) ingress: Arc<Object>,
    pub(crate) reason: &'static str,
    pub(crate) message: String,
}

impl Problem {
    /// What identifies a problem, so that it is reported only once.
    pub(crate) fn id(&self) -> (ObjectKey, &'static str, String) {
        (self.ingress.key(), self.reason, self.message.clone())
    }
}

impl Config {
    /// Reads all Ingresses of this controller. If two claim the same host and path, the older one gets it.
    pub(crate) fn read(snapshot: &Snapshot) -> Self {
        let (mut config, mut hosts, mut parsed) =
            (Self::default(), Hosts::default(), Parsed::new());
        for ingress in served(snapshot) {
            let served = config.admit(&ingress, &mut hosts, snapshot);
            config.add_routes(&served);
            for tls in ingress.spec.iter().flat_map(|spec| &spec.tls).flatten() {
                config.add_certificate(&served, tls, &mut parsed, snapshot);
            }
            config.ingresses.push(Arc::clone(&ingress.object));
        }
        for (host, namespace) in hosts.iter() {
            config.routes.set_owner(host, namespace);
        }
        config.secrets = parsed.into_keys().collect();
        config
    }

    /// Decides how much of an Ingress is served, and reports the rest.
    fn admit<'i>(
        &mut self,
        ingress: &'i Typed<Ingress>,
        hosts: &mut Hosts,
        all: &Snapshot,
    ) -> Served<'i> {
        let namespace = ingress.metadata().namespace.as_deref().unwrap_or_default();
        let object = all.object(&Namespace::group_kind(), &ObjectKey::cluster(namespace));
        let is_confined = object.is_some_and(|it| Tenant::of(&it).is_confined());
        let mut foreign = named(ingress);
        foreign.retain(|host| hosts.claim(namespace, host) != namespace && is_confined);
        if !foreign.is_empty() {
            let first: Vec<_> = foreign.iter().take(MAX_NAMED).collect();
            let message = format!(
                "Not served for {first:?}: an older Ingress of another namespace has these hosts"
            );
            self.report(ingress, "HostTaken", message);
        }
        let ignored: Vec<&str> = restrictions(&ingress.object).take(MAX_NAMED).collect();
        let is_closed = !ignored.is_empty() && is_strict(&ingress.object);
        let cause = format!("this controller does not act on {}", ignored.join(", "));
        if is_closed {
            let message = format!(
                "Closed, because {cause}: remove these annotations, or set {STRICT} to \"false\" to serve everybody"
            );
            self.report(ingress, "Closed", message);
        } else if !ignored.is_empty() {
            self.report(ingress, "NotRestricted", format!("Open to everybody: {cause}"));
        }
        Served { ingress, confined: is_confined.then(|| namespace.to_owned()), foreign, is_closed }
    }

    fn add_routes(&mut self, served: &Served<'_>) {
        let Some(spec) = &served.ingress.spec else { return };
        let default = spec
            .default_backend
            .as_ref()
            .map(|it| (self.backend(served, it), served.confined.clone()));
        for rule in spec.rules.iter().flatten() {
            let host = rule.host.as_deref().unwrap_or_default();
            if served.foreign.contains(host) {
                continue;
            }
            if let Some(default) = &default {
                self.routes.add_host_default(host, default.clone());
            }
            for path in rule.http.iter().flat_map(|http| &http.paths) {
                // `ImplementationSpecific` means `Prefix` here.
                let kind = match path.path_type.as_str() {
                    "Exact" => PathMatch::Exact,
                    _ => PathMatch::Prefix,
                };
                let backend = (self.backend(served, &path.backend), served.confined.clone());
                self.routes.add(host, path.path.as_deref().unwrap_or("/"), kind, backend);
            }
        }
        if let Some(default) = default {
            self.routes.add_default(default);
        }
    }

    fn backend(&mut self, served: &Served<'_>, backend: &IngressBackend) -> Option<Backend> {
        // The rules of a closed Ingress stay, so that its requests do not go to a broader rule of an open one.
        let ingress = (!served.is_closed).then_some(served.ingress)?;
        let Some(service) = &backend.service else {
            let message = "Only Services are supported as backends, not resources".to_owned();
            self.report(ingress, "UnsupportedBackend", message);
            return None;
        };
        let port = service.port.clone().unwrap_or_default();
        let port = match (port.name.filter(|name| !name.is_empty()), port.number) {
            (Some(name), _) => Port::Name(name),
            (None, number) => Port::Number(number.unwrap_or_default()),
        };
        let service = beside(ingress, &service.name);
        self.services.entry(service.clone()).or_insert_with(|| Arc::clone(&ingress.object));
        Some(Backend { service, port })
    }

    fn add_certificate(
        &mut self,
        served: &Served<'_>,
        tls: &IngressTLS,
        parsed: &mut Parsed,
        all: &Snapshot,
    ) {
        let Some(name) = tls.secret_name.as_deref().filter(|name| !name.is_empty()) else {
            return;
        };
        let read = parsed.entry(beside(served.ingress, name)).or_insert_with_key(|key| {
            let secret = all.get::<Secret>(key).ok_or_else(|| ContextError::new("does not exist"));
            secret.and_then(|secret| certificate(&secret))
        });
        match read {
            Ok(certificate) => {
                let asked = tls.hosts.as_deref().unwrap_or_default();
                let mut hosts = asked.to_vec();
                hosts.retain(|host| !served.foreign.contains(host.as_str()));
                if asked.is_empty() || !hosts.is_empty() {
                    self.certificates.add(&hosts, certificate);
                }
            }
            Err(reason) => {
                let message = format!("TLS Secret {name:?} {reason}");
                self.report(served.ingress, "NoCertificate", message);
            }
        }
    }

    fn report(&mut self, ingress: &Typed<Ingress>, reason: &'static str, message: String) {
        let mut own =
            self.problems.iter().rev().take_while(|it| Arc::ptr_eq(&it.ingress, &ingress.object));
        if !own.any(|problem| problem.reason == reason) {
            self.problems.push(Problem { ingress: Arc::clone(&ingress.object), reason, message });
        }
    }
}

/// The key of an object in the namespace of an Ingress.
fn beside(ingress: &Typed<Ingress>, name: &str) -> ObjectKey {
    let namespace = ingress.metadata().namespace.clone().unwrap_or_default();
    ObjectKey::namespaced(namespace, name)
}

#[cfg(test)]
mod team_tests;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::class::testing::world;
    use serde_json::json;

    fn ingress(name: &str, created: &str, spec: serde_json::Value) -> serde_json::Value {
        json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "spec": spec,
            "metadata": { "name": name, "namespace": "shop", "creationTimestamp": created } })
    }

    fn service(name: &str) -> serde_json::Value {
        json!({ "service": { "name": name, "port": { "name": "http" } } })
    }

    #[test]
    fn the_older_ingress_wins_a_conflict() {
        let rule = |service: &str| {
            let path =
                json!({ "path": "/", "pathType": "Prefix", "backend": self::service(service) });
            json!({ "defaultBackend": self::service(&format!("{service}-rest")),
                "rules": [{ "host": "web.test", "http": { "paths": [path] } }] })
        };
        let snapshot = world(&[
            ingress("a", "2026-02-02T00:00:00Z", rule("new")),
            ingress("b", "2026-01-01T00:00:00Z", rule("old")),
        ]);
        let config = Config::read(&snapshot);
        let found = |host: &str| {
            let backend = config.routes.find(host, "/x").cloned().flatten().unwrap();
            assert_eq!(backend.port, Port::Name("http".to_owned()));
            backend.service.to_string()
        };
        assert_eq!(
            (found("web.test"), found("other.test")),
            ("shop/old".into(), "shop/old-rest".into())
        );
        assert!(config.problems.is_empty());
    }

    #[test]
    fn unservable_rules_are_reported() {
        let resource = json!({ "apiGroup": "x.test", "kind": "Bucket", "name": "files" });
        let tls = json!([{ "hosts": ["a.test"], "secretName": "missing" }]);
        let spec = json!({ "tls": tls, "defaultBackend": { "resource": resource } });
        let config = Config::read(&world(&[ingress("a", "2026-01-01T00:00:00Z", spec)]));
        assert_eq!(config.routes.find("a.test", "/"), Some(&None));
        let reasons: Vec<_> = config.problems.iter().map(|problem| problem.reason).collect();
        assert_eq!(reasons, ["UnsupportedBackend", "NoCertificate"]);
        assert!(config.problems[1].message.contains("\"missing\""));
        assert_eq!(config.secrets, BTreeSet::from([ObjectKey::namespaced("shop", "missing")]));
    }
}
