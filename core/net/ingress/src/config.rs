//! Merges all Ingresses of this controller into one configuration. Pure.

use crate::certificates::{Certificates, certificate};
use crate::class::served;
use crate::routes::{PathMatch, Routes};
use quorate_kinds::k8s_openapi::api::networking::v1::{IngressBackend, IngressTLS};
use quorate_kinds::{Ingress, Secret};
use quorate_reconcile::Snapshot;
use quorate_resources::{Object, Typed};
use quorate_types::ObjectKey;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The routes and certificates of all Ingresses, and the problems found in them.
#[derive(Debug, Default)]
pub(crate) struct Config {
    pub(crate) ingresses: Vec<Arc<Object>>,
    /// `None` stands for a backend of an unsupported kind.
    pub(crate) routes: Routes<Option<Backend>>,
    pub(crate) certificates: Certificates,
    /// The Secrets that hold the certificates, including those that do not exist.
    pub(crate) secrets: BTreeSet<ObjectKey>,
    /// The Services of all backends.
    pub(crate) services: BTreeSet<ObjectKey>,
    pub(crate) problems: Vec<Problem>,
}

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
        let mut config = Self::default();
        for ingress in served(snapshot) {
            config.add_routes(&ingress);
            for tls in ingress.spec.iter().flat_map(|spec| &spec.tls).flatten() {
                config.add_certificate(&ingress, tls, snapshot);
            }
            config.ingresses.push(Arc::clone(&ingress.object));
        }
        config
    }

    fn add_routes(&mut self, ingress: &Typed<Ingress>) {
        let Some(spec) = &ingress.spec else { return };
        let default = spec.default_backend.as_ref().map(|it| self.backend(ingress, it));
        for rule in spec.rules.iter().flatten() {
            let host = rule.host.as_deref().unwrap_or_default();
            if let Some(default) = &default {
                self.routes.add_host_default(host, default.clone());
            }
            for path in rule.http.iter().flat_map(|http| &http.paths) {
                // `ImplementationSpecific` means `Prefix` here.
                let kind = match path.path_type.as_str() {
                    "Exact" => PathMatch::Exact,
                    _ => PathMatch::Prefix,
                };
                let backend = self.backend(ingress, &path.backend);
                self.routes.add(host, path.path.as_deref().unwrap_or("/"), kind, backend);
            }
        }
        if let Some(default) = default {
            self.routes.add_default(default);
        }
    }

    fn backend(&mut self, ingress: &Typed<Ingress>, backend: &IngressBackend) -> Option<Backend> {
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
        self.services.insert(service.clone());
        Some(Backend { service, port })
    }

    fn add_certificate(&mut self, ingress: &Typed<Ingress>, tls: &IngressTLS, all: &Snapshot) {
        let Some(name) = tls.secret_name.as_deref().filter(|name| !name.is_empty()) else {
            return;
        };
        let key = beside(ingress, name);
        let secret = all.get::<Secret>(&key).ok_or_else(|| "does not exist".to_owned());
        match secret.and_then(|secret| certificate(&secret)) {
            Ok(certificate) => {
                let hosts = tls.hosts.as_deref().unwrap_or_default();
                self.certificates.add(hosts, &certificate);
            }
            Err(reason) => {
                let message = format!("TLS Secret {name:?} {reason}");
                self.report(ingress, "NoCertificate", message);
            }
        }
        self.secrets.insert(key);
    }

    fn report(&mut self, ingress: &Typed<Ingress>, reason: &'static str, message: String) {
        let ingress = Arc::clone(&ingress.object);
        self.problems.push(Problem { ingress, reason, message });
    }
}

/// The key of an object in the namespace of an Ingress.
fn beside(ingress: &Typed<Ingress>, name: &str) -> ObjectKey {
    let namespace = ingress.metadata().namespace.clone().unwrap_or_default();
    ObjectKey::namespaced(namespace, name)
}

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
