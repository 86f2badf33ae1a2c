//! The DNS names of a cluster's Services and their endpoints. Pure.

mod records;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use records::{Found, TTL, authority};

use crate::dns::custom::{CONFIG_MAP, Custom};
use quorate_kinds::{ConfigMap, Endpoint, EndpointSlice, Service, ServiceSpec};
use quorate_reconcile::Snapshot;
use quorate_resources::{Kind, Typed};
use quorate_types::{GroupKind, ObjectKey};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The DNS domain of every cluster.
pub(crate) const DOMAIN: &str = "cluster.local";
/// The label of an EndpointSlice that names its Service.
const SERVICE_NAME: &str = "kubernetes.io/service-name";
/// Longest label of a DNS name.
const MAX_LABEL_BYTES: usize = 63;

/// All DNS names of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Zone {
    /// Services by namespace and name.
    services: BTreeMap<String, BTreeMap<String, Entry>>,
    /// The name of the Service to which each EndpointSlice belongs.
    slices: BTreeMap<ObjectKey, String>,
    /// For reverse lookups: the names of each address below the domain, with a reference count.
    addresses: BTreeMap<IpAddr, BTreeMap<String, usize>>,
    /// What the ConfigMap `coredns-custom` adds.
    pub(crate) custom: Custom,
    /// Whether the names are not known yet, as opposed to there being none.
    pub(crate) is_unknown: bool,
}

/// A Service with its EndpointSlices. Either may arrive first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Entry {
    service: Option<Published>,
    slices: BTreeMap<String, Slice>,
}

/// How clients reach a Service.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Published {
    /// By its cluster IPs.
    Addressed { addresses: Vec<IpAddr>, ports: Vec<Port> },
    /// Headless: by the addresses of its endpoints.
    Headless,
    /// ExternalName: by a name outside the cluster.
    External(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Port {
    name: String,
    /// In lower case.
    protocol: String,
    number: u16,
}

/// The ready endpoints of an EndpointSlice.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Slice {
    ports: Vec<Port>,
    endpoints: Vec<Named>,
}

/// An endpoint with its label below the Service's name.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Named {
    name: String,
    addresses: Vec<IpAddr>,
}

impl Zone {
    /// Builds the zone from a snapshot.
    #[must_use]
    pub(crate) fn read(snapshot: &Snapshot) -> Self {
        let mut zone = Self::default();
        for kind in [Service::group_kind(), EndpointSlice::group_kind()] {
            for object in snapshot.objects(&kind) {
                zone.update(snapshot, &kind, &object.key());
            }
        }
        let key = ObjectKey::namespaced(CONFIG_MAP.0, CONFIG_MAP.1);
        zone.update(snapshot, &ConfigMap::group_kind(), &key);
        zone
    }

    /// The zone of a cluster whose names are not known yet. Queries for them fail with SERVFAIL, which clients retry;
    /// NXDOMAIN would tell them that the name does not exist.
    pub(crate) fn unknown() -> Self {
        Self { is_unknown: true, ..Self::default() }
    }

    /// Whether the zone depends on all objects of a kind. See also [`Zone::depends_on_object`].
    #[must_use]
    pub(crate) fn depends_on(kind: &GroupKind) -> bool {
        [Service::group_kind(), EndpointSlice::group_kind()].contains(kind)
    }

    /// Whether the zone depends on an object: a Service, an EndpointSlice, or the ConfigMap `coredns-custom` in
    /// `kube-system`.
    #[must_use]
    pub(crate) fn depends_on_object(kind: &GroupKind, key: &ObjectKey) -> bool {
        is_custom(kind, key) || Self::depends_on(kind)
    }

    /// The parts of the ConfigMap `coredns-custom` that have no effect, each with its key, its line and the reason.
    #[must_use]
    pub(crate) fn warnings(&self) -> &[String] {
        &self.custom.warnings
    }

    /// Applies the state of one object in a snapshot, if the zone depends on it. The result equals a zone built by
    /// [`Zone::read`] from that snapshot.
    pub(crate) fn update(&mut self, snapshot: &Snapshot, kind: &GroupKind, key: &ObjectKey) {
        if *kind == Service::group_kind() {
            let service = snapshot.get::<Service>(key);
            self.set_service(key, service.and_then(|it| published(it.spec.as_ref()?)));
        } else if *kind == EndpointSlice::group_kind() {
            self.set_slice(key, snapshot.get::<EndpointSlice>(key).and_then(|it| slice(&it)));
        } else if is_custom(kind, key) {
            let map = snapshot.get::<ConfigMap>(key);
            self.custom = map.map(|map| Custom::read(&map)).unwrap_or_default();
        }
    }

    fn set_service(&mut self, key: &ObjectKey, service: Option<Published>) {
        let (namespace, name) = (key.namespace.as_deref().unwrap_or_default(), &*key.name);
        let after = addresses(service.as_ref());
        let entry = self.entry(namespace, name);
        let before = addresses(std::mem::replace(&mut entry.service, service).as_ref());
        self.prune(namespace, name);
        let called = service_name(namespace, name);
        before.into_iter().for_each(|address| self.forget(address, &called));
        after.into_iter().for_each(|address| self.call(address, called.clone()));
    }

    fn set_slice(&mut self, key: &ObjectKey, slice: Option<(String, Slice)>) {
        let namespace = key.namespace.as_deref().unwrap_or_default();
        if let Some(service) = self.slices.remove(key) {
            let former = self.entry(namespace, &service).slices.remove(&key.name);
            self.prune(namespace, &service);
            for (address, called) in former.iter().flat_map(|it| it.names(namespace, &service)) {
                self.forget(address, &called);
            }
        }
        if let Some((service, slice)) = slice {
            for (address, called) in slice.names(namespace, &service) {
                self.call(address, called);
            }
            self.entry(namespace, &service).slices.insert(key.name.clone(), slice);
            self.slices.insert(key.clone(), service);
        }
    }

    fn entry(&mut self, namespace: &str, name: &str) -> &mut Entry {
        let services = self.services.entry(namespace.to_owned()).or_default();
        services.entry(name.to_owned()).or_default()
    }

    /// Drops the entry of a Service that has neither a Service object nor slices left.
    fn prune(&mut self, namespace: &str, name: &str) {
        let Some(services) = self.services.get_mut(namespace) else { return };
        if services.get(name) == Some(&Entry::default()) {
            services.remove(name);
        }
        if services.is_empty() {
            self.services.remove(namespace);
        }
    }

    fn call(&mut self, address: IpAddr, called: String) {
        *self.addresses.entry(address).or_default().entry(called).or_default() += 1;
    }

    fn forget(&mut self, address: IpAddr, called: &str) {
        let Some(names) = self.addresses.get_mut(&address) else { return };
        if let Some(count) = names.get_mut(called) {
            *count -= 1;
            if *count == 0 {
                names.remove(called);
            }
        }
        if names.is_empty() {
            self.addresses.remove(&address);
        }
    }
}

impl Slice {
    /// The addresses of the endpoints, each with its name below the domain.
    fn names(&self, namespace: &str, service: &str) -> Vec<(IpAddr, String)> {
        let service = service_name(namespace, service);
        let names = self.endpoints.iter().flat_map(|endpoint| {
            let called = format!("{}.{service}", endpoint.name);
            endpoint.addresses.iter().map(move |address| (*address, called.clone()))
        });
        names.collect()
    }
}

fn is_custom(kind: &GroupKind, key: &ObjectKey) -> bool {
    key.name == CONFIG_MAP.1
        && key.namespace.as_deref() == Some(CONFIG_MAP.0)
        && *kind == ConfigMap::group_kind()
}

/// The name of a Service below the domain.
fn service_name(namespace: &str, name: &str) -> String {
    format!("{name}.{namespace}.svc")
}

fn addresses(service: Option<&Published>) -> Vec<IpAddr> {
    match service {
        Some(Published::Addressed { addresses, .. }) => addresses.clone(),
        _ => Vec::new(),
    }
}

/// How clients reach a Service; `None` while it has no address.
fn published(spec: &ServiceSpec) -> Option<Published> {
    if spec.type_.as_deref() == Some("ExternalName") {
        return spec.external_name.clone().map(Published::External);
    }
    if spec.cluster_ip.as_deref() == Some("None") {
        return Some(Published::Headless);
    }
    let all = spec.cluster_ips.iter().flatten().chain(&spec.cluster_ip);
    let mut addresses: Vec<IpAddr> = all.filter_map(|address| address.parse().ok()).collect();
    addresses.sort_unstable();
    addresses.dedup();
    let ports = spec.ports.iter().flatten();
    let ports = ports
        .filter_map(|it| port(it.name.as_deref(), it.protocol.as_deref(), Some(it.port)))
        .collect();
    (!addresses.is_empty()).then_some(Published::Addressed { addresses, ports })
}

/// The ready endpoints of a slice, and the name of its Service.
fn slice(slice: &Typed<EndpointSlice>) -> Option<(String, Slice)> {
    let service = slice.metadata().labels.get(SERVICE_NAME)?.clone();
    let ports = slice.ports.iter().flatten();
    let ports =
        ports.filter_map(|it| port(it.name.as_deref(), it.protocol.as_deref(), it.port)).collect();
    let endpoints = slice.endpoints.iter().flatten();
    let ready = endpoints.filter(|endpoint| {
        endpoint.conditions.as_ref().and_then(|conditions| conditions.ready) != Some(false)
    });
    Some((service, Slice { ports, endpoints: ready.filter_map(named).collect() }))
}

/// An endpoint is named after its hostname, else its pod, else its address.
fn named(endpoint: &Endpoint) -> Option<Named> {
    let addresses = endpoint.addresses.iter().filter_map(|address| address.parse().ok());
    let addresses: Vec<IpAddr> = addresses.collect();
    let fits =
        |name: &&String| !name.is_empty() && name.len() <= MAX_LABEL_BYTES && !name.contains('.');
    let pod = endpoint.target_ref.as_ref().and_then(|target| target.name.as_ref());
    let name = endpoint.hostname.as_ref().filter(fits).or(pod.filter(fits));
    let dashed = || Some(addresses.first()?.to_string().replace(['.', ':'], "-"));
    Some(Named { name: name.map(|name| name.to_lowercase()).or_else(dashed)?, addresses })
}

fn port(name: Option<&str>, protocol: Option<&str>, number: Option<i32>) -> Option<Port> {
    let number = u16::try_from(number?).ok()?;
    let protocol = protocol.filter(|name| !name.is_empty()).unwrap_or("TCP").to_lowercase();
    Some(Port { name: name.unwrap_or_default().to_owned(), protocol, number })
}
