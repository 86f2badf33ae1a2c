//! The pods behind the backends of Ingresses, from Services and their EndpointSlices.

use crate::config::{Backend, Port};
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use quorate_kinds::Service;
use quorate_kinds::k8s_openapi::api::core::v1::ServicePort;
use quorate_network::table::{Backing, Omission, ServicePods};
use quorate_network::{Backends, ProxyGate};
use quorate_reconcile::Snapshot;
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Values of a Service's `appProtocol` that stand for HTTP/2 without TLS.
const HTTP2: [&str; 4] = ["kubernetes.io/h2c", "h2c", "grpc", "http2"];

/// The pods behind one backend.
#[derive(Debug, Default)]
pub(crate) struct Upstream {
    pub(crate) pods: Arc<Backends>,
    http2: AtomicBool,
}

/// The upstreams of all backends.
#[derive(Debug, Default)]
pub(crate) struct Upstreams(BTreeMap<Backend, Arc<Upstream>>);

impl Upstream {
    /// Whether a request is sent to the pods over HTTP/2, as gRPC always is. gRPC-Web works over any HTTP.
    pub(crate) fn speaks_http2(&self, headers: &HeaderMap) -> bool {
        let content = headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes);
        let rest = content.and_then(|content| content.strip_prefix(b"application/grpc"));
        let grpc = matches!(rest, Some([] | [b'+' | b';' | b' ', ..]));
        grpc || self.http2.load(Ordering::Relaxed)
    }
}

impl Upstreams {
    /// The upstream of a backend, which is created on first use.
    pub(crate) fn of(&mut self, backend: Backend) -> Arc<Upstream> {
        Arc::clone(self.0.entry(backend).or_default())
    }

    /// Drops the upstreams that no route uses any more.
    pub(crate) fn prune(&mut self) {
        self.0.retain(|_, upstream| Arc::strong_count(upstream) > 1);
    }

    /// Updates all upstreams from Services and EndpointSlices. Returns the addresses of all pods, and what is left out
    /// of each Service.
    pub(crate) fn refresh(
        &self,
        snapshot: &Snapshot,
        gate: &ProxyGate,
        here: &dyn Fn(IpAddr) -> bool,
    ) -> (BTreeSet<SocketAddr>, BTreeMap<ObjectKey, Omission>) {
        let slices = ServicePods::of(snapshot, self.0.keys().map(|backend| &backend.service));
        let (mut all, mut omissions) = (BTreeSet::new(), BTreeMap::new());
        let upstreams: Vec<(&Backend, &Arc<Upstream>)> = self.0.iter().collect();
        for upstreams in upstreams.chunk_by(|(a, _), (b, _)| a.service == b.service) {
            let key = &upstreams[0].0.service;
            let service = snapshot.get::<Service>(key);
            let ports = service.as_deref().map(ports).unwrap_or_default();
            let used =
                upstreams.iter().filter_map(|(backend, _)| ports.get(&backend.port).copied());
            let read = service.as_ref().map(|service| slices.backings(service, used, gate, here));
            let (backings, omission) = read.unwrap_or_default();
            omissions.extend(omission.map(|omission| (key.clone(), omission)));
            let mut backings = backings.into_iter();
            for (backend, upstream) in upstreams {
                let port = ports.get(&backend.port);
                let backing: Backing = port.and_then(|_| backings.next()).unwrap_or_default();
                let protocol = port.and_then(|port| port.app_protocol.as_deref());
                let http2 = protocol.is_some_and(|protocol| HTTP2.contains(&protocol));
                upstream.http2.store(http2, Ordering::Relaxed);
                upstream.pods.replace(&backing);
                all.extend(backing.pods);
            }
        }
        (all, omissions)
    }
}

/// The ports of a Service, by name and by number. Of two with the same number, the first counts.
fn ports(service: &Service) -> BTreeMap<Port, &ServicePort> {
    let ports = service.spec.iter().flat_map(|spec| &spec.ports).flatten().rev();
    let keys = ports.flat_map(|port| {
        let keys = port.name.clone().map(Port::Name).into_iter().chain([Port::Number(port.port)]);
        keys.map(move |key| (key, port))
    });
    keys.collect()
}
