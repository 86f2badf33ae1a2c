//! Applies the rules of [`egress`](crate::egress) to one task, and reports what they refuse.
//!
//! Invariant: a rule with a host name allows only what the node itself has resolved that name to. The
//! pod's author chooses the pod's hosts file and name servers.

use crate::egress::{Destination, Egress, canonical_name};
use crate::guest::setting;
use crate::node::Node;
use futures::future::join_all;
use quorate_executor::{TaskConfig, TaskRef};
use quorate_seams::Monotonic;
use quorate_seams::sync::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use wasmtime::error::Context as _;

/// The variable by which a container narrows its egress beyond the cluster.
const EGRESS: &str = "QUORATE_EGRESS";
/// After this time, a name is resolved again.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(10);
/// For this time, a guest may use an address that a name has had.
const ADDRESS_LIFETIME: Duration = Duration::from_secs(600);
const MAX_NAMES: usize = 256;
const MAX_ADDRESSES_PER_NAME: usize = 256;
/// A task has at most this many events about refusals in each interval.
const MAX_REPORTS: usize = 5;
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// The gate of one task.
#[derive(Debug)]
pub(crate) struct EgressGate {
    pub(crate) node: Arc<Node>,
    pub(crate) task: TaskRef,
    narrowed: Option<Vec<Egress>>,
    resolved: Mutex<BTreeMap<String, Resolved>>,
    reported: Mutex<Vec<(Monotonic, SocketAddr)>>,
    has_reported_chaining: AtomicBool,
}

#[derive(Debug)]
struct Resolved {
    at: Monotonic,
    current: Vec<IpAddr>,
    /// When the name last had each address.
    seen: BTreeMap<IpAddr, Monotonic>,
}

/// Why a guest may not connect to an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Denial {
    #[error("the operator has to allow it with --wasm-egress (wasm_egress in a program)")]
    NotAllowed,
    #[error(
        "the operator has to name this very address in --wasm-egress (wasm_egress in a program)"
    )]
    NotNamed,
    #[error("the node has not yet learned the addresses of the other nodes")]
    NodesUnknown,
    #[error("the container's variable {EGRESS} does not allow it")]
    Narrowed,
    #[error("a NetworkPolicy does not allow it")]
    Policy,
}

impl EgressGate {
    pub(crate) fn new(node: Arc<Node>, spec: &TaskConfig) -> wasmtime::Result<Self> {
        let parse = |list: &str| {
            let items = list.split(',').filter(|item| !item.trim().is_empty());
            items.map(str::parse::<Egress>).collect::<Result<Vec<_>, _>>()
        };
        Ok(Self {
            node,
            task: spec.into(),
            narrowed: setting(spec, EGRESS).map(parse).transpose().context(EGRESS)?,
            resolved: Mutex::default(),
            reported: Mutex::default(),
            has_reported_chaining: AtomicBool::new(false),
        })
    }

    /// The addresses that the node finds for a name that the operator allows.
    pub(crate) async fn resolve_allowed(&self, host: &str) -> Option<Vec<IpAddr>> {
        self.resolve_listed(&self.node.egress().await.allowed, host).await
    }

    /// The same for a name on the container's own list.
    pub(crate) async fn resolve_narrowed(&self, host: &str) -> Option<Vec<IpAddr>> {
        self.resolve_listed(self.narrowed.as_deref()?, host).await
    }

    async fn resolve_listed(&self, rules: &[Egress], host: &str) -> Option<Vec<IpAddr>> {
        let name = canonical_name(host);
        if !rules.iter().any(|rule| rule.matches(&name)) {
            return None;
        }
        let found = self.resolve(&name).await;
        if found.is_empty() { None } else { Some(found) }
    }

    /// `is_granted` says that the operator allows the address in another way.
    pub(crate) async fn check(&self, address: SocketAddr, is_granted: bool) -> Result<(), Denial> {
        let rules = self.node.egress().await;
        let mut to = Destination::new(address, &rules.cluster);
        to.is_node |= !to.is_workload && is_local(to.address.ip());
        let decide = |to: &mut Destination| {
            to.names = self.names_of(to.address.ip());
            let allow = |rules: &[Egress]| rules.iter().any(|rule| rule.allows(to));
            if !is_granted && !allow(&rules.allowed) {
                Err(if to.must_be_named() { Denial::NotNamed } else { Denial::NotAllowed })
            } else if !is_granted && rules.awaits_nodes(to) {
                Err(Denial::NodesUnknown)
            } else if !to.is_workload && !self.narrowed.as_deref().is_none_or(allow) {
                Err(Denial::Narrowed)
            } else {
                Ok(())
            }
        };
        if decide(&mut to).is_ok() {
            return Ok(());
        }
        // The guest may have learned the address in another way, such as from an ExternalName.
        let names: BTreeSet<&str> = rules.allowed.iter().filter_map(Egress::name).collect();
        let lookups: Vec<_> = names.into_iter().map(|name| self.resolve(name)).collect();
        join_all(lookups).await;
        decide(&mut to)
    }

    /// Records an event, unless there have been enough lately.
    pub(crate) async fn report(&self, host: Option<&str>, address: SocketAddr, denial: Denial) {
        if !self.is_news(address) {
            return;
        }
        let target = match host {
            Some(host) if host.parse::<IpAddr>().is_err() => format!("{host} ({address})"),
            _ => address.to_string(),
        };
        let message = format!("The connection to {target} was refused: {denial}");
        self.node.warn(&self.task, "EgressDenied", message).await;
    }

    /// Records one event for the task if a host without an address is a name of Spin's service chaining.
    pub(crate) async fn report_unresolved(&self, host: &str) {
        if canonical_name(host).ends_with(".spin.internal")
            && !self.has_reported_chaining.swap(true, Ordering::Relaxed)
        {
            let message = format!(
                "{host:.253} has no address: Spin's service chaining is not supported; run that \
                 component behind a Service, and use the Service's name"
            );
            self.node.warn(&self.task, "UnsupportedServiceChaining", message).await;
        }
    }

    fn is_news(&self, address: SocketAddr) -> bool {
        let now = self.node.clock.now();
        let mut reported = self.reported.lock();
        reported.retain(|(at, _)| *at + REPORT_INTERVAL > now);
        if reported.len() >= MAX_REPORTS || reported.iter().any(|(_, known)| *known == address) {
            return false;
        }
        reported.push((now, address));
        true
    }

    fn names_of(&self, address: IpAddr) -> Vec<String> {
        let now = self.node.clock.now();
        let has_it =
            |it: &Resolved| it.seen.get(&address).is_some_and(|at| *at + ADDRESS_LIFETIME > now);
        let resolved = self.resolved.lock();
        resolved.iter().filter(|(_, it)| has_it(it)).map(|(name, _)| name.clone()).collect()
    }

    async fn resolve(&self, name: &str) -> Vec<IpAddr> {
        let now = self.node.clock.now();
        if let Some(known) = self.resolved.lock().get(name)
            && known.at + RESOLVE_INTERVAL > now
        {
            return known.current.clone();
        }
        let current = self.node.resolve(name).await;
        let mut resolved = self.resolved.lock();
        let mut seen = resolved.remove(name).map(|former| former.seen).unwrap_or_default();
        if seen.len() >= MAX_ADDRESSES_PER_NAME {
            seen.clear();
        }
        seen.extend(current.iter().map(|address| (*address, now)));
        if resolved.len() >= MAX_NAMES {
            let oldest = resolved.values().map(|it| it.at).min();
            resolved.retain(|_, it| Some(it.at) != oldest);
        }
        resolved.insert(name.to_owned(), Resolved { at: now, current: current.clone(), seen });
        current
    }
}

/// Whether this network namespace has the address. Nothing is sent.
fn is_local(address: IpAddr) -> bool {
    // With `ip_nonlocal_bind` every address can be bound, but only a local one can be a source.
    let socket = UdpSocket::bind((address, 0));
    socket.and_then(|socket| socket.connect(socket.local_addr()?)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WasmHost;
    use quorate_executor::{ClusterAddresses, NodeServices, TaskId, Traffic};
    use quorate_keyvalue::{Error, Request, Response};
    use quorate_macros::async_impl;
    use quorate_seams::SystemClock;
    use quorate_types::Uid;
    use std::path::Path;

    #[derive(Debug)]
    struct Agent(ClusterAddresses);

    #[async_impl]
    impl NodeServices for Agent {
        fn warn(&self, _task: &TaskRef, _reason: &str, _message: &str) {}

        fn addresses(&self) -> ClusterAddresses {
            self.0.clone()
        }

        async fn allows(&self, _task: &TaskRef, _traffic: Traffic) -> bool {
            true
        }

        async fn key_value(&self, _task: &TaskRef, _request: Request) -> Result<Response, Error> {
            Err(Error::unavailable("there is no store"))
        }
    }

    async fn check(cluster: Option<&ClusterAddresses>, address: &str) -> Result<(), Denial> {
        let rules = ["cluster", "public", "11.0.0.9"].map(|rule| rule.parse::<Egress>().unwrap());
        let host = rules.into_iter().fold(WasmHost::new(), WasmHost::egress);
        let node = Arc::new(Node::new(&host, SystemClock::shared()));
        if let Some(cluster) = cluster {
            node.set_services(Arc::new(Agent(cluster.clone())));
        }
        let id = TaskId { pod: Uid::from_random(1), name: "main".to_owned(), attempt: 0 };
        let gate = EgressGate::new(node, &TaskConfig::new(id, "", Path::new("/nowhere"))).unwrap();
        gate.check(address.parse().unwrap(), false).await
    }

    #[tokio::test]
    async fn wide_rules_allow_nothing_until_all_nodes_are_known() {
        assert_eq!(check(None, "11.0.0.2:80").await, Ok(()));

        let mut cluster = ClusterAddresses::default();
        cluster.workloads = vec![([11, 16, 0, 0].into(), [11, 16, 255, 255].into())];
        cluster.local_workloads = vec![([11, 16, 1, 0].into(), [11, 16, 1, 255].into())];
        for address in ["11.0.0.2:80", "11.16.2.1:80", "11.16.2.2:80"] {
            assert_eq!(
                check(Some(&cluster), address).await,
                Err(Denial::NodesUnknown),
                "{address}"
            );
        }
        assert_eq!(check(Some(&cluster), "11.0.0.9:80").await, Ok(()));
        assert_eq!(check(Some(&cluster), "11.16.1.2:80").await, Ok(()));

        cluster.nodes.extend([[11, 0, 0, 1], [11, 16, 2, 1]].map(IpAddr::from));
        cluster.is_complete = true;
        assert_eq!(check(Some(&cluster), "11.16.2.2:80").await, Ok(()));
        assert_eq!(check(Some(&cluster), "11.16.2.1:80").await, Err(Denial::NotNamed));
        assert_eq!(check(Some(&cluster), "11.0.0.2:80").await, Ok(()));
        assert_eq!(check(Some(&cluster), "11.0.0.1:80").await, Err(Denial::NotNamed));
    }
}
