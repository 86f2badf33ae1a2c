//! The gate for the connections that the node makes for a pod: probes, hooks, their redirects, and
//! forwarded ports.
//!
//! A pod is *entitled to the machine* if it is static, if it is on the node's network, or if its
//! namespace enforces no Pod Security Standard, so that its author could put it there. For such a pod
//! the node connects to any host. For every other pod it connects only to the pod's own address,
//! whenever that pod was admitted.
//!
//! Invariants: the pod's address is the one that the node has given it, never one from its status. No
//! name is resolved for a pod that is not entitled. A namespace that is not known entitles no pod.

use crate::ControlPlane;
use quorate_executor::SharedExecutor;
use quorate_macros::async_impl;
use quorate_network::is_local;
use quorate_reconcile::{Snapshot, SyncingCache};
use quorate_resources::Object;
use quorate_resources::pod::security::{Level, Policy};
use quorate_seams::timeout;
use quorate_supervisor::probe::{Connector, Direct};
use quorate_types::{ContextError, GroupKind, ObjectKey};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};

/// How long to wait for a namespace that the node has not heard of yet.
const NAMESPACE_TIMEOUT: Duration = Duration::from_secs(5);
/// An address of every machine at which no program listens on purpose.
const UNUSED: Ipv4Addr = Ipv4Addr::new(127, 255, 255, 254);

/// What the gates of a node's pods have in common.
#[derive(Debug)]
pub(crate) struct Gates {
    /// A cache that holds the labels of namespaces.
    pub(crate) namespaces: SyncingCache,
    pub(crate) objects: Arc<dyn ControlPlane>,
    pub(crate) host_ip: IpAddr,
}

impl Gates {
    /// Whether the namespace of a pod is known to enforce a standard.
    pub(crate) fn is_confined(&self, pod: &Object) -> bool {
        let kind = GroupKind::new("", "Namespace");
        let key = ObjectKey::cluster(pod.metadata.namespace.as_deref().unwrap_or_default());
        let namespace = self.namespaces.snapshot().and_then(|all| all.object(&kind, &key));
        namespace
            .is_some_and(|it| Policy::of(&it.metadata.labels).enforce.level != Level::Privileged)
    }

    /// The gate of a pod that is neither static nor on the node's network.
    pub(crate) fn of(self: &Arc<Self>, namespace: &str, executor: Option<&SharedExecutor>) -> Gate {
        // An executor that resolves names for its tasks also opens their sockets.
        let only_own_address = executor.is_some_and(|it| it.capabilities().names);
        let (node, namespace) = (Arc::clone(self), ObjectKey::cluster(namespace));
        Gate(Some(Arc::new(Tenant { node, namespace, only_own_address })))
    }
}

/// Connects on behalf of one pod.
#[derive(Clone, Debug)]
pub(crate) struct Gate(Option<Arc<Tenant>>);

/// A pod whose namespace decides whether it is entitled to the machine.
#[derive(Debug)]
struct Tenant {
    node: Arc<Gates>,
    namespace: ObjectKey,
    /// If its tasks are in the node's network, they can listen only at the pod's address.
    only_own_address: bool,
}

impl Gate {
    /// The gate of a pod that is entitled to the machine in any namespace.
    pub(crate) const ENTITLED: Self = Self(None);

    pub(crate) async fn is_entitled(&self) -> bool {
        let Some(tenant) = &self.0 else { return true };
        tenant.check_entitled().await.is_ok()
    }

    /// Lets only a pod that is entitled to the machine do something to which there is this objection.
    pub(crate) async fn overrule(&self, objection: &str) -> Result<(), ContextError> {
        let Some(tenant) = &self.0 else { return Ok(()) };
        let entitled = tenant.check_entitled().await;
        entitled.map_err(|why| format!("refused by the node: {objection}, and {why}").into())
    }

    /// Connects to a port of `host`, by default of the pod. If the pod is not entitled to the machine,
    /// a loopback address stands for the pod's.
    ///
    /// # Errors
    /// [`ErrorKind::PermissionDenied`] if the gate refuses, or the error of the connection.
    pub(crate) async fn connect(
        &self,
        pod_ip: IpAddr,
        mut host: Option<&str>,
        port: u16,
    ) -> io::Result<TcpStream> {
        if let Some(tenant) = &self.0 {
            let objection = tenant.objection(pod_ip, host, port);
            if (objection.is_some() || host.is_some())
                && let Err(why) = tenant.check_entitled().await
            {
                if let Some(objection) = objection {
                    let message = format!("refused by the node: {objection}, and {why}");
                    return Err(io::Error::new(ErrorKind::PermissionDenied, message));
                }
                host = None;
            }
        }
        Direct.connect(pod_ip, host, port).await
    }
}

#[async_impl]
impl Connector for Gate {
    async fn connect(&self, own: IpAddr, host: Option<&str>, port: u16) -> io::Result<TcpStream> {
        Self::connect(self, own, host, port).await
    }
}

impl Tenant {
    /// Why a connection would reach something else than the pod.
    fn objection(&self, pod_ip: IpAddr, host: Option<&str>, port: u16) -> Option<&'static str> {
        if host.is_some_and(|host| !is_own(host, pod_ip)) {
            Some("the host is not the pod")
        } else if pod_ip == self.node.host_ip {
            Some("the pod has no address")
        } else if self.only_own_address && is_local(pod_ip) && is_port_of_machine(port) {
            Some("the port belongs to a program of the machine")
        } else {
            None
        }
    }

    async fn check_entitled(&self) -> Result<(), ContextError> {
        let name = &self.namespace.name;
        match self.level().await {
            Some(Level::Privileged) => Ok(()),
            Some(level) => Err(format!("namespace {name:?} enforces {level}").into()),
            None => Err(format!("it is not known what namespace {name:?} enforces").into()),
        }
    }

    /// The level that the pod's namespace enforces.
    async fn level(&self) -> Option<Level> {
        let Gates { namespaces, objects, .. } = &*self.node;
        let (kind, clock) = (GroupKind::new("", "Namespace"), &objects.seams().clock);
        let level = |namespace: &Object| Policy::of(&namespace.metadata.labels).enforce.level;
        let cached = |all: &Snapshot| all.object(&kind, &self.namespace).as_deref().map(level);
        if let Some(known) = namespaces.snapshot().as_ref().and_then(cached) {
            return Some(known);
        }
        let read = async {
            if let Ok(namespace) = objects.get(&kind, &self.namespace).await {
                return Some(level(&namespace));
            }
            namespaces.wait_for_sync().await.until(clock, NAMESPACE_TIMEOUT, cached).await
        };
        timeout(&**clock, NAMESPACE_TIMEOUT, read).await.flatten()
    }
}

/// Whether a pod means itself by this host.
fn is_own(host: &str, pod_ip: IpAddr) -> bool {
    matches!(host, "127.0.0.1" | "::1" | "localhost") || host.parse() == Ok(pod_ip)
}

/// Whether a program listens on this port at all addresses of the machine, and so at those of pods,
/// or whether only a privileged program could listen on it.
fn is_port_of_machine(port: u16) -> bool {
    let bound = TcpSocket::new_v4().and_then(|socket| {
        socket.set_reuseaddr(true)?;
        socket.bind((UNUSED, port).into())
    });
    bound.is_err_and(|it| matches!(it.kind(), ErrorKind::AddrInUse | ErrorKind::PermissionDenied))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_address_and_the_usual_names_of_loopback_mean_the_pod() {
        let pod_ip = IpAddr::from([127, 10, 0, 2]);
        for host in ["127.10.0.2", "127.0.0.1", "::1", "localhost"] {
            assert!(is_own(host, pod_ip), "{host}");
        }
        for host in ["127.10.0.3", "0.0.0.0", "169.254.169.254", "2130706433", "db.test", "[::1]"] {
            assert!(!is_own(host, pod_ip), "{host}");
        }
    }
}
