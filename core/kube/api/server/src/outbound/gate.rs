//! The gate for all connections of the API server to pods, Services, webhooks and aggregated servers. Nothing else
//! opens one, and requests are sent only on an [`Outbound`], which is made here.
//!
//! | on behalf of | leads to | limit |
//! |---|---|---|
//! | a user: [`to_pod`] | a pod in the namespace of the request, by its name and through its node | the user's share of the node's streams |
//! | the cluster: [`to_url`], [`to_service`] | what an administrator has configured | none that users can exhaust |
//!
//! Invariant: for a user, no address is dialled that stands in an object. Only the node knows where a pod is.

use super::service::{self, Destination, Endpoint, ServiceError};
use crate::protocol::flow_control::{Flow, StreamKey, StreamPermit, StreamShare};
use crate::protocol::response::Failure;
use crate::{PodCommand, PodConnection, PodSession, PodStreamError, PodStreams};
use bytes::Bytes;
use quorate_http::Monitored;
use quorate_kinds::gate::{Gate, Tenant};
use quorate_kinds::{Node, Pod};
use quorate_resources::pod::view;
use quorate_resources::{Error, Kind, Object, ObjectKey, Objects};
use serde_json::Value;
use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock, Weak};
use tokio::net::lookup_host;

/// How many endpoints of a Service are compared with their pods for one request.
const MAX_ENDPOINTS_TRIED: usize = 16;

/// Access to the pods of a cluster, for webhooks that run in them. It can be set after the value was cloned.
/// Until then, pods are reached at their IP addresses.
#[derive(Clone, Default)]
pub struct PodReach(Arc<OnceLock<StreamsHandle>>);

enum StreamsHandle {
    Strong(Arc<dyn PodStreams>),
    Weak(Weak<dyn PodStreams>),
}

impl PodReach {
    /// Sets the access; only the first call has an effect.
    pub fn set(&self, pods: Arc<dyn PodStreams>) {
        self.hold(StreamsHandle::Strong(pods));
    }

    /// The same, for as long as another owner keeps the access. Use this if it refers to the objects that the webhooks
    /// admit, or neither would ever be freed.
    pub fn set_weak(&self, pods: Weak<dyn PodStreams>) {
        self.hold(StreamsHandle::Weak(pods));
    }

    fn hold(&self, pods: StreamsHandle) {
        if self.0.set(pods).is_err() {
            tracing::debug!("access to pods is already set, ignoring another one");
        }
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.get().is_some()
    }

    fn get(&self) -> Result<Arc<dyn PodStreams>, PodStreamError> {
        let pods = self.0.get().and_then(|held| match held {
            StreamsHandle::Strong(pods) => Some(pods.clone()),
            StreamsHandle::Weak(pods) => pods.upgrade(),
        });
        pods.ok_or_else(|| PodStreamError::of("access to pods is not configured"))
    }
}

impl fmt::Debug for PodReach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PodReach").field(&self.is_set()).finish()
    }
}

/// A connection that has passed the gate.
pub(crate) struct Outbound {
    stream: PodConnection,
    permit: Option<StreamPermit>,
}

impl Outbound {
    /// The same connection, counted as a stream of a user.
    pub(crate) fn counted(self, permit: Option<StreamPermit>) -> Self {
        Self { permit, ..self }
    }

    /// The connection, and what has to be kept for as long as it is open.
    pub(crate) fn into_parts(self) -> (PodConnection, Option<StreamPermit>) {
        (self.stream, self.permit)
    }
}

/// Gives the user of an authorized request access to a pod.
///
/// # Errors
/// With status 429: the user, or the pod's namespace, has its share of streams.
pub(crate) fn to_pod(
    reach: &PodReach,
    flow: &Flow,
    user: &str,
    pod: &Object,
) -> Result<PodAccess, Failure> {
    let text = |path: &str| pod.pointer(path).and_then(Value::as_str).unwrap_or_default();
    let key = pod.key();
    let permit = flow.streams.acquire(StreamKey {
        user: user.to_owned(),
        namespace: key.namespace.clone(),
        target: format!("node {:?}", text("/spec/nodeName")),
    });
    let permit = permit.map_err(|refusal| {
        let (kind, message) = (Pod::group_kind(), refusal.to_string());
        Error::Rejected { kind, key: key.clone(), code: 429, message }
    })?;
    let has_ended = view::status(pod).has_ended();
    Ok(PodAccess { key, has_ended, reach: reach.clone(), permit })
}

/// Reads a page of a node for the user of an authorized request; `None` if the node has no such page.
pub(crate) async fn node_page(
    reach: &PodReach,
    node: &ObjectKey,
    path: &str,
) -> Result<Option<Bytes>, Error> {
    let Ok(nodes) = reach.get() else { return Ok(None) };
    nodes.node_page(&node.name, path).await.map_err(|PodStreamError(message)| Error::Rejected {
        kind: Node::group_kind(),
        key: node.clone(),
        code: 503,
        message,
    })
}

/// A user's access to one pod, for one stream. It counts until it is dropped.
#[derive(Debug)]
pub(crate) struct PodAccess {
    key: ObjectKey,
    has_ended: bool,
    reach: PodReach,
    permit: StreamPermit,
}

impl PodAccess {
    pub(crate) fn name(&self) -> &str {
        &self.key.name
    }

    pub(crate) fn share(&self) -> &StreamShare {
        self.permit.share()
    }

    /// Access for one more stream.
    pub(crate) fn another(&self) -> Result<Self, PodStreamError> {
        let permit = self.share().acquire().map_err(PodStreamError::of)?;
        let (key, reach) = (self.key.clone(), self.reach.clone());
        Ok(Self { key, has_ended: self.has_ended, reach, permit })
    }

    pub(crate) async fn exec(
        &self,
        container: &str,
        command: &PodCommand,
    ) -> Result<PodSession, PodStreamError> {
        self.reach.get()?.exec(&self.key, container, command).await
    }

    pub(crate) async fn attach(
        &self,
        container: &str,
        stdin: bool,
    ) -> Result<PodSession, PodStreamError> {
        self.reach.get()?.attach(&self.key, container, stdin).await
    }

    pub(crate) async fn connect(self, port: u16) -> Result<Outbound, PodStreamError> {
        // Another pod may have the address of this pod by now.
        if self.has_ended {
            return Err(PodStreamError(format!("pod {} has ended", self.key)));
        }
        let stream = self.reach.get()?.connect(&self.key, port).await?;
        Ok(Outbound { stream, permit: Some(self.permit) })
    }
}

/// A ready pod behind a port of a Service, with its own port. As in Kubernetes, an endpoint counts only if it names a
/// pod of the Service's namespace that has its address.
///
/// # Errors
/// There is no such Service, port or pod.
pub(crate) async fn pod_of_service(
    objects: &Objects,
    key: &ObjectKey,
    port: &str,
) -> io::Result<(Object, u16)> {
    let Destination::Endpoints(endpoints) = service::resolve(objects, key, port).await? else {
        return Err(io::Error::other("the proxy leads only to pods, not to an external name"));
    };
    let own = endpoints.into_iter().filter_map(|endpoint| {
        let pod = endpoint.pod.filter(|pod| pod.namespace == key.namespace)?;
        Some((pod, endpoint.host, endpoint.port))
    });
    for (pod, address, port) in own.take(MAX_ENDPOINTS_TRIED) {
        match objects.get(&Pod::group_kind(), &pod).await {
            Ok(pod) if has_address(&pod, &address) => return Ok((pod, port)),
            Err(error) if !error.is_not_found() => return Err(io::Error::other(error)),
            _ => {}
        }
    }
    Err(io::Error::other(ServiceError::NoEndpoints(key.name.clone())))
}

fn has_address(pod: &Object, address: &str) -> bool {
    let all = pod.pointer("/status/podIPs").and_then(Value::as_array).into_iter().flatten();
    all.map(|one| &one["ip"]).chain(pod.pointer("/status/podIP")).any(|own| own == address)
}

/// Connects to the host in the URL of a webhook or an OpenID provider.
pub(crate) async fn to_url(host: &str, port: u16) -> io::Result<Outbound> {
    Ok(Outbound {
        stream: Box::new(Monitored::new(quorate_http::dial(host, port).await?)),
        permit: None,
    })
}

/// Connects to the Service of a webhook or an aggregated server: to any ready endpoint, or to its external name.
///
/// # Errors
/// There is no such Service or port, or the connection fails.
pub(crate) async fn to_service(
    objects: &Objects,
    reach: &PodReach,
    key: &ObjectKey,
    port: u16,
) -> io::Result<Outbound> {
    to_endpoint(reach, &endpoint_of(objects, key, port).await?).await
}

/// Where [`to_service`] would connect to now.
pub(super) async fn endpoint_of(
    objects: &Objects,
    key: &ObjectKey,
    port: u16,
) -> io::Result<Endpoint> {
    match service::resolve(objects, key, &port.to_string()).await? {
        Destination::ExternalName(host) => Ok(Endpoint { host, port, pod: None }),
        Destination::Endpoints(endpoints) => {
            let none = || io::Error::other(ServiceError::NoEndpoints(key.name.clone()));
            endpoints.into_iter().next().ok_or_else(none)
        }
    }
}

/// Connects to a result of [`endpoint_of`].
pub(super) async fn to_endpoint(reach: &PodReach, endpoint: &Endpoint) -> io::Result<Outbound> {
    let Endpoint { host, port, pod } = endpoint;
    if let (Some(pod), Ok(pods)) = (pod, reach.get()) {
        let stream = pods.connect_to_extension(pod, *port).await;
        return Ok(Outbound { stream: stream.map_err(io::Error::other)?, permit: None });
    }
    // The addresses that are checked are those that are dialled, whatever the name resolves to a moment later.
    let addresses: Vec<SocketAddr> = lookup_host((host.as_str(), *port)).await?.collect();
    addresses.iter().try_for_each(|address| check(address.ip(), pod.is_some()))?;
    Ok(Outbound {
        stream: Box::new(Monitored::new(quorate_http::dial_any(addresses).await?)),
        permit: None,
    })
}

/// Checks an address behind such a Service. It may be one of this machine, unless it comes from the status of a pod.
fn check(address: IpAddr, is_pod: bool) -> io::Result<()> {
    let mut addresses = Gate::default();
    addresses.add_pod("", address);
    let tenant = if is_pod { Tenant::confined("") } else { Tenant::privileged("") };
    let verdict = addresses.connect(tenant, address, &|_| false);
    verdict.map_err(|refusal| io::Error::other(format!("{address} {refusal}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_of_an_extension_leads_to_no_special_address_and_its_pods_not_to_the_machine() {
        for (address, as_written, as_pod) in [
            ("192.0.2.1", true, true),
            ("127.20.1.2", true, true),
            ("127.0.0.1", true, false),
            ("::ffff:127.0.0.1", true, false),
            ("169.254.0.1", false, false),
            ("0.0.0.0", false, false),
        ] {
            let passes = |is_pod| check(address.parse().unwrap(), is_pod).is_ok();
            assert_eq!((passes(false), passes(true)), (as_written, as_pod), "{address}");
        }
    }
}
