//! The routes, certificates and upstreams in effect. They are changed in place, from parts that were prepared without
//! the lock that requests take.

use crate::config::{Changed, Config};
use crate::route::Route;
use crate::routes::{Rank, Routes, host_patterns, without_port};
use crate::rules::Rules;
use crate::upstream::{Upstream, Upstreams};
use quorate_resources::derived::Multimap;
use quorate_types::ObjectKey;
use rustls::sign::CertifiedKey;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What requests and handshakes look up.
#[derive(Debug, Default)]
pub(crate) struct Live {
    pub(crate) routes: Routes<Arc<Route>>,
    /// By Service.
    pub(crate) upstreams: BTreeMap<ObjectKey, Upstreams>,
    /// The Secrets for each host, in the order of the Ingresses and of their entries.
    secrets: Multimap<String, (Arc<Rank>, usize, ObjectKey)>,
    certificates: BTreeMap<ObjectKey, Arc<CertifiedKey>>,
}

impl Live {
    /// Takes over what has changed in the configuration.
    pub(crate) fn update(&mut self, config: &Config, changed: &Changed) {
        for (ingress, former) in &changed.rules {
            if let Some(former) = former {
                self.remove(former);
            }
            if let Some(rules) = config.ingresses.part(ingress) {
                self.insert(rules);
            }
            for host in
                former.iter().chain(config.ingresses.part(ingress)).flat_map(|rules| &rules.hosts)
            {
                self.routes.set_owner(host, config.references().owner(host));
            }
        }
        for namespace in &changed.namespaces {
            self.routes.set_confined(namespace, config.confined.contains(namespace));
        }
        for secret in &changed.secrets {
            match config.certificates.get(secret) {
                Some(Ok(certificate)) => {
                    self.certificates.insert(secret.clone(), Arc::clone(certificate))
                }
                _ => self.certificates.remove(secret),
            };
        }
    }

    pub(crate) fn upstream(&self, route: &Route) -> Option<&Arc<Upstream>> {
        let backend = route.backend.as_ref()?;
        self.upstreams.get(&backend.service)?.get(&backend.port)
    }

    /// The certificate that Ingresses have for a host.
    pub(crate) fn certificate(&self, host: &str) -> Option<&Arc<CertifiedKey>> {
        let host = without_port(host);
        host_patterns(&host).iter().find_map(|pattern| {
            let owner = self.routes.owner(pattern);
            let entries = self.secrets.get::<str>(pattern);
            let mut entries = entries.filter(|(rank, ..)| self.routes.may_serve(rank, owner));
            entries.find_map(|(.., secret)| self.certificates.get(secret))
        })
    }

    fn insert(&mut self, rules: &Rules) {
        for route in &rules.routes {
            self.routes.add(&route.host, &route.path, &route.kind, &rules.rank, Arc::clone(route));
        }
        for (at, (host, secret)) in rules.certificates.iter().enumerate() {
            self.secrets.insert(host.clone(), (Arc::clone(&rules.rank), at, secret.clone()));
        }
    }

    fn remove(&mut self, rules: &Rules) {
        for route in &rules.routes {
            self.routes.remove(&route.host, &route.path, &route.kind, &rules.rank);
        }
        for (at, (host, secret)) in rules.certificates.iter().enumerate() {
            self.secrets.remove(host, &(Arc::clone(&rules.rank), at, secret.clone()));
        }
    }
}
