//! The pods behind the backends of Ingresses, from Services and their EndpointSlices.

use crate::config::{Backend, Port};
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use quorate_kinds::Service;
use quorate_kinds::k8s_openapi::api::core::v1::ServicePort;
use quorate_network::Backends;
use quorate_network::table::{Backing, ServicePods};
use quorate_reconcile::Snapshot;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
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
    pub(crate) fn tidy(&mut self) {
        self.0.retain(|_, upstream| Arc::strong_count(upstream) > 1);
    }

    /// Updates all upstreams from Services and EndpointSlices. Returns the addresses of all pods.
    pub(crate) fn refresh(&self, snapshot: &Snapshot) -> BTreeSet<SocketAddr> {
        let services = self.0.keys().map(|backend| &backend.service);
        let (slices, mut all) = (ServicePods::of(snapshot, services), BTreeSet::new());
        for (backend, upstream) in &self.0 {
            let service = snapshot.get::<Service>(&backend.service);
            let port = service.as_ref().and_then(|service| port(service, &backend.port));
            let backing = match (&service, port) {
                (Some(service), Some(port)) => slices.backing(service, port),
                _ => Backing::default(),
            };
            let protocol = port.and_then(|port| port.app_protocol.as_deref());
            let http2 = protocol.is_some_and(|protocol| HTTP2.contains(&protocol));
            upstream.http2.store(http2, Ordering::Relaxed);
            upstream.pods.replace(&backing);
            all.extend(backing.pods);
        }
        all
    }
}

fn port<'s>(service: &'s Service, wanted: &Port) -> Option<&'s ServicePort> {
    let mut ports = service.spec.iter().flat_map(|spec| &spec.ports).flatten();
    ports.find(|port| match wanted {
        Port::Name(name) => port.name.as_ref() == Some(name),
        Port::Number(number) => port.port == *number,
    })
}
