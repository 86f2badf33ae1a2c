//! Finds the Ingresses that refer to a host, a Service or a Secret. Pure.

use crate::routes::Rank;
use crate::rules::{Port, Rules};
use crate::view::reduced;
use quorate_resources::Object;
use quorate_resources::derived::{Aggregate, Multimap};
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The Ingresses of this controller, the oldest first, by what they refer to.
#[derive(Debug, Default)]
pub(crate) struct References {
    pub(crate) namespaces: Multimap<String, Arc<Rank>>,
    pub(crate) services: BTreeMap<ObjectKey, Multimap<Port, Arc<Rank>>>,
    /// It includes the Secrets that do not exist.
    pub(crate) secrets: Multimap<ObjectKey, Arc<Rank>>,
    hosts: Multimap<String, Arc<Rank>>,
    /// The Ingresses with a host that has passed to another namespace since this was last taken.
    pub(crate) reassigned: BTreeSet<ObjectKey>,
}

impl References {
    /// The namespace that has a host.
    pub(crate) fn owner(&self, host: &str) -> Option<&str> {
        self.hosts.get(host).next().map(|oldest| oldest.namespace())
    }

    /// The oldest Ingress with a Service as its backend.
    pub(crate) fn first_user(&self, service: &ObjectKey) -> Option<&ObjectKey> {
        let ports = self.services.get(service)?;
        ports.keys().filter_map(|port| ports.get(port).next()).min().map(|rank| &rank.ingress)
    }

    fn insert(&mut self, rules: &Rules) {
        let rank = || Arc::clone(&rules.rank);
        self.namespaces.insert(rules.rank.namespace().to_owned(), rank());
        for host in &rules.hosts {
            self.hosts.insert(host.clone(), rank());
        }
        for secret in rules.secrets() {
            self.secrets.insert(secret.clone(), rank());
        }
        for backend in rules.backends() {
            self.services
                .entry(backend.service.clone())
                .or_default()
                .insert(backend.port.clone(), rank());
        }
    }

    fn remove(&mut self, rules: &Rules) {
        let rank = &rules.rank;
        self.namespaces.remove(&rank.namespace().to_owned(), rank);
        for host in &rules.hosts {
            self.hosts.remove(host, rank);
        }
        for secret in rules.secrets() {
            self.secrets.remove(secret, rank);
        }
        for backend in rules.backends() {
            let Some(ports) = self.services.get_mut(&backend.service) else { continue };
            ports.remove(&backend.port, rank);
            if ports.is_empty() {
                self.services.remove(&backend.service);
            }
        }
    }
}

impl Aggregate for References {
    type Part = Arc<Rules>;

    fn derive(&self, ingress: &Object, old: Option<&Arc<Rules>>) -> Option<Arc<Rules>> {
        let source = reduced(ingress);
        match old {
            Some(old) if old.source == source => Some(Arc::clone(old)),
            _ => Rules::read(source).map(Arc::new),
        }
    }

    fn replace(&mut self, old: Option<&Arc<Rules>>, new: Option<&Arc<Rules>>) {
        let hosts = old.into_iter().chain(new).flat_map(|rules| &rules.hosts);
        let owners: Vec<_> =
            hosts.map(|host| (host, self.owner(host).map(str::to_owned))).collect();
        if let Some(old) = old {
            self.remove(old);
        }
        if let Some(new) = new {
            self.insert(new);
        }
        for (host, former) in owners {
            if self.owner(host) != former.as_deref() {
                self.reassigned.extend(self.hosts.get(host).map(|rank| rank.ingress.clone()));
            }
        }
    }

    fn is_same(old: &Arc<Rules>, new: &Arc<Rules>) -> bool {
        Arc::ptr_eq(old, new)
    }
}
