//! The pods behind the ports of Services, from their EndpointSlices.

use super::hints::{Hints, preferred};
use super::{Backing, IdlingService, MAX_ENTRIES, Omission, Protocol, SERVICE_LABEL, affinity};
use crate::table::gate::{Here, ProxyGate};
use quorate_kinds::idling::Idling;
use quorate_kinds::k8s_openapi::api::core::v1::ServicePort;
use quorate_kinds::{EndpointSlice, Service};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{Metadata, Typed};
use quorate_types::{ObjectKey, Selector};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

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
        let slices = |service: &ObjectKey| {
            let selector = Selector::from_labels([(SERVICE_LABEL, service.name.as_str())]);
            let namespace = service.namespace.as_deref().unwrap_or_default();
            (service.clone(), snapshot.select::<EndpointSlice>(namespace, &selector))
        };
        Self(services.into_iter().map(slices).collect())
    }

    /// Applies a change of an EndpointSlice. Returns the affected Services.
    pub(super) fn note(
        &mut self,
        snapshot: &Snapshot,
        change: &CacheChange,
    ) -> BTreeSet<ObjectKey> {
        let services: BTreeSet<ObjectKey> =
            change.versions().filter_map(|slice| service_of(&slice.metadata)).collect();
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

    /// The backing of a Service's port, on behalf of nobody in particular. A proxy uses [`Self::backings`].
    #[must_use]
    pub fn backing(&self, service: &Typed<Service>, port: &ServicePort) -> Backing {
        let (mut all, _) = self.backings(service, [port], &ProxyGate::default(), &|_| false);
        all.pop().unwrap_or_default()
    }

    /// The backing of each of these ports of a Service, without the endpoints that the gate refuses, and the first
    /// thing that is left out. `here` returns whether this machine has an address.
    #[must_use]
    pub fn backings<'p>(
        &self,
        service: &Typed<Service>,
        ports: impl IntoIterator<Item = &'p ServicePort>,
        gate: &ProxyGate,
        here: &dyn Fn(IpAddr) -> bool,
    ) -> (Vec<Backing>, Option<Omission>) {
        let affinity = service.spec.as_ref().and_then(affinity);
        let mut endpoints = self.endpoints(service, gate, here);
        let mut omission = endpoints.refused;
        let backing = |port: &ServicePort| {
            let pods = endpoints.pods(port, false, 0);
            if pods.is_none() {
                omission = Some(Omission::Ports);
            }
            let idling = endpoints.idling.clone();
            Backing { pods: pods.unwrap_or_default(), affinity, idling, ..Backing::default() }
        };
        (ports.into_iter().map(backing).collect(), omission)
    }

    /// The endpoints of a Service that pass the gate.
    pub(super) fn endpoints(
        &self,
        service: &Typed<Service>,
        gate: &ProxyGate,
        here: Here<'_>,
    ) -> Endpoints<'_> {
        let (idling, service) = (Idling::of_service(service.metadata()), &service.object.key());
        let idling = idling.map(|idling| Arc::new((service.clone(), idling)));
        let mut all = Endpoints { budget: MAX_ENTRIES, idling, ..Endpoints::default() };
        for (at, slice) in self.0.get(service).into_iter().flatten().enumerate() {
            for port in slice.ports.iter().flatten() {
                let number = port.port.and_then(|number| u16::try_from(number).ok());
                if let Some(protocol) = Protocol::of(port.protocol.as_deref()) {
                    let name = port.name.as_deref().unwrap_or_default();
                    let slices = all.ports.entry(name).or_default();
                    slices.entry((protocol, at)).or_insert(number);
                }
            }
            let mut passed = Vec::new();
            for endpoint in slice.endpoints.iter().flatten() {
                let (node, conditions) =
                    (endpoint.node_name.as_deref(), endpoint.conditions.as_ref());
                let is_ready = conditions.and_then(|it| it.ready).unwrap_or(true);
                let serves = conditions.and_then(|it| it.serving).unwrap_or(false);
                let is_here = node.is_some_and(|node| gate.is_here(node));
                let hints = Hints::of(endpoint.hints.as_ref(), gate);
                let target = endpoint.target_ref.as_ref().and_then(|it| it.kind.as_deref());
                let route = |ip| match (target, node) {
                    (Some("Pod"), Some(node)) => gate.route(ip, node, here),
                    _ => ip,
                };
                for ip in endpoint.addresses.iter().filter_map(|ip| ip.parse::<IpAddr>().ok()) {
                    let ip = ip.to_canonical();
                    match gate.connect(service, (ip, node), here) {
                        Ok(()) => {
                            passed.push(Endpoint {
                                ip: route(ip),
                                is_ready,
                                serves,
                                is_here,
                                hints,
                            });
                        }
                        Err(refusal) => {
                            let omission = Some(Omission::Endpoint(ip, refusal));
                            all.refused = all.refused.or(omission);
                        }
                    }
                }
            }
            all.slices.push(passed);
        }
        all
    }
}

/// One address of an endpoint.
struct Endpoint {
    ip: IpAddr,
    is_ready: bool,
    serves: bool,
    is_here: bool,
    hints: Hints,
}

/// The endpoints of one Service.
#[derive(Default)]
pub(super) struct Endpoints<'s> {
    slices: Vec<Vec<Endpoint>>,
    /// The number of each port, by name, protocol and the position of its slice.
    ports: BTreeMap<&'s str, BTreeMap<(Protocol, usize), Option<u16>>>,
    /// How many more endpoints the ports of the Service may have together.
    budget: usize,
    /// The first that the gate has refused.
    pub(super) refused: Option<Omission>,
    pub(super) idling: Option<IdlingService>,
}

impl Endpoints<'_> {
    /// The ready pods that hints prefer or, if none is ready, those that still serve; if `local`, only pods on this
    /// machine, whatever their hints are. `None` if the budget does not suffice for them and for `more` entries.
    pub(super) fn pods(
        &mut self,
        port: &ServicePort,
        local: bool,
        more: usize,
    ) -> Option<BTreeSet<SocketAddr>> {
        self.budget = self.budget.checked_sub(more)?;
        let mut ready = Vec::new();
        let mut serving = BTreeSet::new();
        let slices = self.ports.get(port.name.as_deref().unwrap_or_default());
        let slices = slices.zip(Protocol::of(port.protocol.as_deref())).into_iter();
        for ((_, at), number) in slices.flat_map(|(all, of)| all.range((of, 0)..=(of, usize::MAX)))
        {
            let endpoints = &self.slices[*at];
            self.budget = self.budget.checked_sub(endpoints.len().max(1))?;
            let Some(number) = *number else { continue };
            for endpoint in endpoints.iter().filter(|it| !local || it.is_here) {
                if endpoint.is_ready {
                    let hints = if local { Hints::default() } else { endpoint.hints };
                    ready.push((SocketAddr::new(endpoint.ip, number), hints));
                } else if endpoint.serves {
                    serving.insert(SocketAddr::new(endpoint.ip, number));
                }
            }
        }
        // A connection that can be held waits for new pods instead.
        Some(if ready.is_empty() && self.idling.is_none() { serving } else { preferred(&ready) })
    }
}

/// The Service that a slice belongs to.
fn service_of(slice: &Metadata) -> Option<ObjectKey> {
    let name = slice.labels.get(SERVICE_LABEL)?.clone();
    Some(ObjectKey { namespace: slice.namespace.clone(), name })
}
