//! The pods behind the ports of Services, from their EndpointSlices.

use super::{Backing, Nodes, Protocol, SERVICE_LABEL, affinity};
use quorate_kinds::k8s_openapi::api::core::v1::ServicePort;
use quorate_kinds::{EndpointConditions, EndpointSlice, Service};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{Metadata, Typed};
use quorate_types::{ObjectKey, Selector};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// The EndpointSlices of all Services.
#[derive(Debug)]
pub struct ServicePods(BTreeMap<ObjectKey, Vec<Typed<EndpointSlice>>>);

impl ServicePods {
    /// Reads them from a snapshot.
    #[must_use]
    pub fn read(snapshot: &Snapshot) -> Self {
        let mut slices: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for slice in snapshot.list::<EndpointSlice>() {
            if let Some(service) = service_of(slice.metadata()) {
                slices.entry(service).or_default().push(slice);
            }
        }
        Self(slices)
    }

    /// The same for the given Services only, without reading the slices of others.
    #[must_use]
    pub fn of<'s>(snapshot: &Snapshot, services: impl IntoIterator<Item = &'s ObjectKey>) -> Self {
        let read = |service: &ObjectKey| {
            let own = Selector::from_labels([(SERVICE_LABEL, service.name.as_str())]);
            let namespace = service.namespace.as_deref().unwrap_or_default();
            (service.clone(), snapshot.select::<EndpointSlice>(namespace, &own))
        };
        Self(services.into_iter().map(read).collect())
    }

    /// Applies a change of an EndpointSlice. Returns the affected Services.
    pub(super) fn note(
        &mut self,
        snapshot: &Snapshot,
        change: &CacheChange,
    ) -> BTreeSet<ObjectKey> {
        let states = [&change.old, &change.new].into_iter().flatten();
        let services: BTreeSet<ObjectKey> =
            states.filter_map(|slice| service_of(&slice.metadata)).collect();
        for service in &services {
            if let Some(slices) = self.0.get_mut(service) {
                slices.retain(|slice| slice.object.key() != change.key);
            }
        }
        if let Some(slice) = snapshot.get::<EndpointSlice>(&change.key)
            && let Some(service) = service_of(slice.metadata())
        {
            self.0.entry(service).or_default().push(slice);
        }
        for service in &services {
            if self.0.get(service).is_some_and(Vec::is_empty) {
                self.0.remove(service);
            }
        }
        services
    }

    /// The backing of a Service's port.
    #[must_use]
    pub fn backing(&self, service: &Typed<Service>, port: &ServicePort) -> Backing {
        let affinity = service.spec.as_ref().and_then(affinity);
        let pods = self.pods(&service.object.key(), port, None);
        Backing { pods, affinity, ..Backing::default() }
    }

    /// The ready pods or, if none is ready, those that still serve; if nodes are given, only pods
    /// on these.
    pub(super) fn pods(
        &self,
        service: &ObjectKey,
        port: &ServicePort,
        nodes: Option<&Nodes>,
    ) -> BTreeSet<SocketAddr> {
        let slices = self.0.get(service).map_or(&[][..], Vec::as_slice);
        let ready = pick(slices, port, nodes, |conditions| conditions.ready.unwrap_or(true));
        if !ready.is_empty() {
            return ready;
        }
        pick(slices, port, nodes, |conditions| conditions.serving.unwrap_or(false))
    }
}

/// The Service that a slice belongs to.
fn service_of(slice: &Metadata) -> Option<ObjectKey> {
    let name = slice.labels.get(SERVICE_LABEL)?.clone();
    Some(ObjectKey { namespace: slice.namespace.clone(), name })
}

fn pick(
    slices: &[Typed<EndpointSlice>],
    wanted: &ServicePort,
    nodes: Option<&Nodes>,
    suits: impl Fn(&EndpointConditions) -> bool,
) -> BTreeSet<SocketAddr> {
    let on_node = |name: Option<&String>| {
        nodes.is_none_or(|nodes| name.is_some_and(|name| nodes.contains_key(name)))
    };
    let mut found = BTreeSet::new();
    for slice in slices {
        let port = slice.ports.iter().flatten().find(|port| {
            port.name.as_deref().unwrap_or("") == wanted.name.as_deref().unwrap_or("")
                && Protocol::of(port.protocol.as_deref())
                    == Protocol::of(wanted.protocol.as_deref())
        });
        let port = port.and_then(|port| u16::try_from(port.port?).ok());
        let Some(port) = port else { continue };
        for endpoint in slice.endpoints.iter().flatten() {
            let conditions = endpoint.conditions.clone().unwrap_or_default();
            if suits(&conditions) && on_node(endpoint.node_name.as_ref()) {
                let addresses =
                    endpoint.addresses.iter().filter_map(|ip| ip.parse::<IpAddr>().ok());
                found.extend(addresses.map(|ip| SocketAddr::new(ip, port)));
            }
        }
    }
    found
}
