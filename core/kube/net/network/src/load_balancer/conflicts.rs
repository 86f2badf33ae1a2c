//! Finds out who has the port that a load balancer asks for, in the order in which the proxies decide that. Pure.

use crate::frontend::Protocol;
use crate::objects::is_proxied;
use crate::reserved::{HTTP, HTTPS, ReservedPorts};
use quorate_kinds::gate::Tenant;
use quorate_kinds::{Namespace, Node, Service};
use quorate_reconcile::{CacheChange, Snapshot, index};
use quorate_resources::{Kind, Object};
use quorate_types::ObjectKey;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The condition of a node whose Ingress proxy has got the ports that it needs.
const INGRESS_SERVED: &str = "IngressServed";

/// A port that a load balancer does not get.
#[derive(Debug)]
pub(super) struct Conflict {
    /// The holder and the remedy.
    pub(super) message: String,
    /// The nodes on which the port is free nevertheless.
    pub(super) free_nodes: BTreeSet<String>,
}

impl Conflict {
    /// The first conflict of a Service.
    pub(super) fn of(snapshot: &Snapshot, service: &Object) -> Option<Self> {
        let ports = ports(service);
        for (protocol, number) in &ports {
            if let Some(message) = taken_everywhere(snapshot, service, *protocol, *number) {
                return Some(Self { message, free_nodes: BTreeSet::new() });
            }
        }
        let in_use = ReservedPorts::in_use(snapshot);
        let (_, number) = ports.into_iter().find(|(protocol, number)| {
            *protocol == Protocol::Tcp && in_use.is_for_ingress(*number)
        })?;
        let (taken, free): (Vec<_>, Vec<_>) =
            snapshot.objects(&Node::group_kind()).partition(|node| serves_ingresses(node));
        if taken.is_empty() {
            return None;
        }
        let message = format!(
            "The built-in Ingress controller has the port {number}: choose another port, put this Service behind an \
             Ingress, or turn that controller off"
        );
        let free_nodes = free.iter().map(|node| node.metadata.name.clone()).collect();
        Some(Self { message, free_nodes })
    }
}

/// Why no node gives a port to a Service.
fn taken_everywhere(
    snapshot: &Snapshot,
    service: &Object,
    protocol: Protocol,
    number: u16,
) -> Option<String> {
    let is_restricted = is_confined(snapshot, service);
    if is_restricted && ReservedPorts::read(snapshot).contains(number) {
        return Some(format!(
            "The port {number} is reserved for the cluster's own programs, or its Ingress: choose another port"
        ));
    }
    let mut rivals = snapshot.objects_by(index::BALANCER_PORT, &number.to_string());
    rivals.retain(|rival| ports(rival).contains(&(protocol, number)));
    let holder = rivals.into_iter().min_by_key(|rival| {
        (is_confined(snapshot, rival), rival.metadata.creation_timestamp.clone(), rival.key())
    })?;
    if holder.key() == service.key() {
        return None;
    }
    // A confined namespace does not learn the names in others.
    let name = if is_restricted && holder.metadata.namespace != service.metadata.namespace {
        "A Service of another namespace".to_owned()
    } else {
        let namespace = holder.metadata.namespace.as_deref().unwrap_or_default();
        format!("The Service {namespace}/{}", holder.metadata.name)
    };
    Some(format!(
        "{name} has the port {number} on all nodes: choose another port, or wait until that one is free"
    ))
}

/// The ports of the nodes that a Service asks for as a load balancer.
fn ports(service: &Object) -> BTreeSet<(Protocol, u16)> {
    let is_balanced = service.pointer("/spec/type").and_then(Value::as_str) == Some("LoadBalancer")
        && service.pointer("/spec/loadBalancerClass").and_then(Value::as_str).is_none();
    if !is_balanced || !is_proxied(service) {
        return BTreeSet::new();
    }
    let read = |port: &Value| {
        let number = u16::try_from(port["port"].as_u64()?).ok()?;
        Some((Protocol::of(port["protocol"].as_str())?, number))
    };
    let all = service.pointer("/spec/ports").and_then(Value::as_array);
    all.into_iter().flatten().filter_map(read).collect()
}

fn is_confined(snapshot: &Snapshot, service: &Object) -> bool {
    let key = ObjectKey::cluster(service.metadata.namespace.clone().unwrap_or_default());
    snapshot.object(&Namespace::group_kind(), &key).is_some_and(|it| Tenant::of(&it).is_confined())
}

pub(super) fn serves_ingresses(node: &Object) -> bool {
    let conditions = node.pointer("/status/conditions").and_then(Value::as_array);
    conditions
        .into_iter()
        .flatten()
        .any(|it| it["type"] == INGRESS_SERVED && it["status"] == "True")
}

/// The load balancers with one of these ports.
fn asking_for(snapshot: &Snapshot, numbers: BTreeSet<u16>) -> Vec<ObjectKey> {
    let keys = |number: u16| snapshot.keys_by(index::BALANCER_PORT, &number.to_string());
    numbers.into_iter().flat_map(keys).collect()
}

/// The Services that may get or lose a port when another one changes.
pub(super) fn on_service(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let claim = |service: &Option<Arc<Object>>| {
        service.as_deref().map(|it| (ports(it), it.metadata.creation_timestamp.clone()))
    };
    if claim(&change.old) == claim(&change.new) {
        return Vec::new();
    }
    asking_for(snapshot, change.versions().flat_map(ports).map(|(_, number)| number).collect())
}

/// The same when a namespace becomes confined, or stops being so.
pub(super) fn on_namespace(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let confines = |namespace: &Option<Arc<Object>>| {
        namespace.as_deref().is_some_and(|it| Tenant::of(it).is_confined())
    };
    if confines(&change.old) == confines(&change.new) {
        return Vec::new();
    }
    let mut numbers = BTreeSet::new();
    for service in snapshot.objects_in(&Service::group_kind(), &change.key.name) {
        numbers.extend(ports(&service).into_iter().map(|(_, number)| number));
    }
    asking_for(snapshot, numbers)
}

/// The same when an Ingress or an IngressClass changes in more than its status.
pub(super) fn on_ingress(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    if let (Some(old), Some(new)) = (&change.old, &change.new)
        && old.pointer("/spec") == new.pointer("/spec")
        && old.metadata.annotations == new.metadata.annotations
    {
        return Vec::new();
    }
    asking_for(snapshot, BTreeSet::from([HTTP, HTTPS]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{cached, manifest, object};
    use serde_json::json;

    fn balancer(key: &str, created: u8, port: u16, protocol: &str) -> Value {
        let metadata = json!({ "creationTimestamp": format!("2026-01-01T00:00:{created:02}Z") });
        let spec =
            json!({ "type": "LoadBalancer", "ports": [{ "port": port, "protocol": protocol }] });
        manifest("Service", key, json!({ "metadata": metadata, "spec": spec }))
    }

    fn conflict(snapshot: &Snapshot, namespace: &str, name: &str) -> Option<Conflict> {
        let key = ObjectKey::namespaced(namespace, name);
        Conflict::of(snapshot, &snapshot.object(&Service::group_kind(), &key).unwrap())
    }

    #[test]
    fn the_oldest_service_of_a_trusted_namespace_has_the_port() {
        let labels = json!({ "pod-security.kubernetes.io/enforce": "baseline" });
        let feeder = cached([
            manifest("Namespace", "team", json!({ "metadata": { "labels": labels } })),
            balancer("team/oldest", 1, 53, "TCP"),
            balancer("team/api", 1, 6443, "TCP"),
            balancer("shop/old", 2, 53, "TCP"),
            balancer("shop/new", 3, 53, "TCP"),
            balancer("shop/udp", 4, 53, "UDP"),
        ]);
        let snapshot = feeder.snapshot();
        assert!(conflict(&snapshot, "shop", "old").is_none());
        assert!(conflict(&snapshot, "shop", "udp").is_none());
        for (namespace, name, holder) in [
            ("shop", "new", "The Service shop/old has"),
            ("team", "oldest", "A Service of another namespace has"),
            ("team", "api", "is reserved"),
        ] {
            let found = conflict(&snapshot, namespace, name).unwrap();
            assert!(found.message.contains(holder) && found.free_nodes.is_empty(), "{found:?}");
        }
    }

    #[test]
    fn an_ingress_has_its_port_on_the_nodes_that_serve_it() {
        let node = |name: &str, status: &str| {
            let conditions = json!([{ "type": INGRESS_SERVED, "status": status }]);
            manifest("Node", name, json!({ "status": { "conditions": conditions } }))
        };
        let networking = |kind: &str, key: &str, spec: Value| {
            let mut made = object(kind, key, json!({ "spec": spec }));
            made.api_version = "networking.k8s.io/v1".into();
            made
        };
        let feeder = cached([
            node("a", "True"),
            node("b", "False"),
            balancer("shop/http", 1, 80, "TCP"),
            balancer("shop/https", 1, 443, "TCP"),
        ]);
        feeder.put(networking(
            "IngressClass",
            "own",
            json!({ "controller": "quorate.dev/ingress" }),
        ));
        feeder.put(networking("Ingress", "shop/classless", json!({})));
        assert!(conflict(&feeder.snapshot(), "shop", "http").is_none());

        feeder.put(networking("Ingress", "shop/web", json!({ "ingressClassName": "own" })));
        let found = conflict(&feeder.snapshot(), "shop", "http").unwrap();
        assert!(found.message.contains("Ingress controller has the port 80"), "{found:?}");
        assert_eq!(Vec::from_iter(found.free_nodes), ["b"]);
        assert!(conflict(&feeder.snapshot(), "shop", "https").is_none());
    }
}
