//! The pods behind the backends of Ingresses, from Services and their EndpointSlices.

use crate::rules::Port;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use quorate_kinds::Service;
use quorate_kinds::k8s_openapi::api::core::v1::ServicePort;
use quorate_network::table::{Backing, Omission, ServicePods};
use quorate_network::{Backends, ProxyGate};
use quorate_reconcile::Snapshot;
use quorate_types::ObjectKey;
use std::collections::BTreeMap;
use std::net::IpAddr;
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

/// The upstreams of one Service.
pub(crate) type Upstreams = BTreeMap<Port, Arc<Upstream>>;

impl Upstream {
    /// Whether a request is sent to the pods over HTTP/2, as gRPC always is. gRPC-Web works over any HTTP.
    pub(crate) fn speaks_http2(&self, headers: &HeaderMap) -> bool {
        let content = headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes);
        let rest = content.and_then(|content| content.strip_prefix(b"application/grpc"));
        let grpc = matches!(rest, Some([] | [b'+' | b';' | b' ', ..]));
        grpc || self.http2.load(Ordering::Relaxed)
    }
}

/// Gives the upstreams of a Service their pods. Returns what is left out.
pub(crate) fn refresh(
    key: &ObjectKey,
    upstreams: &Upstreams,
    snapshot: &Snapshot,
    gate: &ProxyGate,
    here: &dyn Fn(IpAddr) -> bool,
) -> Option<Omission> {
    if upstreams.is_empty() {
        return None;
    }
    let slices = ServicePods::of(snapshot, [key]);
    let service = snapshot.get::<Service>(key);
    let ports = service.as_deref().map(ports).unwrap_or_default();
    let used = upstreams.keys().filter_map(|port| ports.get(port).copied());
    let read = service.as_ref().map(|service| slices.backings(service, used, gate, here));
    let (backings, omission) = read.unwrap_or_default();
    let mut backings = backings.into_iter();
    for (port, upstream) in upstreams {
        let port = ports.get(port);
        let backing: Backing = port.and_then(|_| backings.next()).unwrap_or_default();
        let protocol = port.and_then(|port| port.app_protocol.as_deref());
        let http2 = protocol.is_some_and(|protocol| HTTP2.contains(&protocol));
        upstream.http2.store(http2, Ordering::Relaxed);
        upstream.pods.replace(&backing);
    }
    omission
}

/// The ports of a Service, by name and by number. Of two with the same number, the first counts.
pub(crate) fn ports(service: &Service) -> BTreeMap<Port, &ServicePort> {
    let ports = service.spec.iter().flat_map(|spec| &spec.ports).flatten().rev();
    let keys = ports.flat_map(|port| {
        let keys = port.name.clone().map(Port::Name).into_iter().chain([Port::Number(port.port)]);
        keys.map(move |key| (key, port))
    });
    keys.collect()
}
