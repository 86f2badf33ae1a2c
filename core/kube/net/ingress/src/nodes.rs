//! Nodes that serve Ingresses themselves, because they run in processes of their own.

use crate::IngressOptions;
use crate::class::serves;
use crate::status::update_nodes;
use quorate_kinds::k8s_openapi::api::core::v1::NodeCondition;
use quorate_kinds::{Ingress, IngressClass, Node};
use quorate_macros::async_impl;
use quorate_network::node_addresses::{NODE_PORT_ADDRESSES, external_ips, for_clients};
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Kind, Object};
use quorate_types::ObjectKey;
use std::net::IpAddr;

/// The condition of such a node: whether it serves Ingresses.
pub const CONDITION: &str = "IngressServed";

/// A reconciler that writes to the status of each Ingress which of these nodes serve it, and to an event which do not.
#[derive(Clone, Copy, Debug)]
pub struct NodeReporter;

#[async_impl]
impl Reconciler for NodeReporter {
    fn name(&self) -> &'static str {
        "ingressnodes"
    }

    fn watches(&self) -> Vec<Watch> {
        let all = |snapshot: &Snapshot, _: &CacheChange| every(snapshot);
        vec![
            Watch::own(Ingress::group_kind()),
            Watch::map(IngressClass::group_kind(), all),
            Watch::map(Node::group_kind(), on_node),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let Some(ingress) = cx.snapshot().get::<Ingress>(key) else { return Ok(Next::Done) };
        let is_served = serves(cx.snapshot())(&ingress.object);
        let mut serving = Vec::new();
        let mut faults = Vec::new();
        for node in cx.snapshot().list::<Node>().take_while(|_| is_served) {
            match condition(&node) {
                Some(condition) if condition.status == "True" => serving.push(node.object.clone()),
                Some(condition) => {
                    let reason = condition.message.as_deref().unwrap_or_default();
                    faults.push(format!("{}: {reason}", node.metadata().name));
                }
                None if is_listed_externally(&node.object) => serving.push(node.object.clone()),
                None => {}
            }
        }
        let usual = IngressOptions::default();
        let mut ports = vec![usual.http_port];
        if ingress.spec.iter().flat_map(|spec| &spec.tls).flatten().next().is_some() {
            ports.push(usual.https_port);
        }
        let reached = for_clients(serving.iter().map(|node| &**node));
        let status = update_nodes(&ingress.object, &reached, &ports);
        let warning = match &faults[..] {
            [] => None,
            _ => {
                let message = format!("Not served at {}", faults.join("; "));
                cx.warning(&ingress.object, "AddressUnavailable", message)
            }
        };
        cx.commit(status.into_iter().chain(warning).collect()).await?;
        Ok(Next::Done)
    }
}

/// The condition of a node that serves Ingresses itself; other nodes have none.
pub(crate) fn condition(node: &Node) -> Option<&NodeCondition> {
    let mut conditions = node.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|condition| condition.type_ == CONDITION)
}

/// Whether [`NodeReporter`] lists a node that runs in a server's process. That server's proxy manages only entries with
/// addresses of its machine, which an `ExternalIP` need not be.
pub(crate) fn is_listed_externally(node: &Object) -> bool {
    node.metadata.annotations.contains_key(NODE_PORT_ADDRESSES) && !external_ips(node).is_empty()
}

/// The `InternalIP` of a node.
pub(crate) fn internal_ip(node: &Node) -> Option<IpAddr> {
    let mut addresses = node.status.as_ref()?.addresses.iter().flatten();
    addresses.find(|address| address.type_ == "InternalIP")?.address.parse().ok()
}

fn every(snapshot: &Snapshot) -> Vec<ObjectKey> {
    snapshot.objects(&Ingress::group_kind()).map(|ingress| ingress.key()).collect()
}

/// Requeues all Ingresses when a node's condition or address has changed.
fn on_node(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let says = |node: &Node| {
        let condition = condition(node)?;
        Some((condition.status.clone(), condition.message.clone(), internal_ip(node)))
    };
    let [old, new] = [&change.old, &change.new]
        .map(|node| node.as_ref().and_then(|node| says(&node.decode::<Node>().ok()?)));
    let [old_external, new_external] = [&change.old, &change.new]
        .map(|node| node.as_deref().map(external_ips).unwrap_or_default());
    if old == new && old_external == new_external { Vec::new() } else { every(snapshot) }
}
