//! Writes the external addresses of Services of type LoadBalancer to their status: those of the
//! nodes, whose proxies serve these Services. With `externalTrafficPolicy: Local` only nodes with a
//! ready pod are listed, because the others would refuse connections. Nor is a node listed on which
//! another load balancer or the Ingress has one of the ports.

mod conflicts;

use crate::node_addresses::{external_ips, for_clients};
use crate::objects::{SERVICE_LABEL, SIMULATED_LABEL, api, internal_ip};
use conflicts::{Conflict, on_ingress, on_namespace, on_service, serves_ingresses};
use quorate_kinds::gate::Gate;
use quorate_kinds::{EndpointSlice, Ingress, IngressClass, Namespace, Node, Service};
use quorate_macros::async_impl;
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Change, Kind, Object, Typed};
use quorate_types::{ObjectKey, Selector};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

/// Label of nodes that do not serve load balancers.
const EXCLUDED: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

/// The annotation of the Service `kubernetes` by which all proxies know that other controllers have all load balancers.
const OFF: &str = "quorate.dev/service-lb-disabled";

/// Runs in place of [`LoadBalancers`], and leaves the Services without a class to another controller, too.
#[derive(Clone, Copy, Debug)]
pub struct ExternalLoadBalancers;

#[async_impl]
impl Reconciler for ExternalLoadBalancers {
    fn name(&self) -> &'static str {
        "service-lb"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::own(Service::group_kind())]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        if *key != api() || is_off(snapshot) {
            return Ok(Next::Done);
        }
        // The other controller would take the addresses of the nodes for its own.
        let nodes: BTreeSet<IpAddr> = snapshot
            .objects(&Node::group_kind())
            .flat_map(|it| external_ips(&it).into_iter().chain(internal_ip(&it)))
            .collect();
        let is_ours =
            |it: &Typed<Service>| balanced(it) && published(it).any(|ip| nodes.contains(&ip));
        for service in snapshot.list::<Service>().filter(is_ours).collect::<Vec<_>>() {
            publish(cx, &service, json!({})).await?;
        }
        set_off(cx, true).await
    }
}

pub(crate) fn is_off(snapshot: &Snapshot) -> bool {
    snapshot
        .object(&Service::group_kind(), &api())
        .is_some_and(|it| it.metadata.annotations.contains_key(OFF))
}

async fn set_off(cx: &Context, is_off: bool) -> Result<Next, Error> {
    let Some(old) = cx.snapshot().object(&Service::group_kind(), &api()) else {
        return Ok(Next::Done);
    };
    let mut object = Object::clone(&old);
    object.metadata.annotations.remove(OFF);
    object.metadata.annotations.extend(is_off.then(|| (OFF.to_owned(), "true".to_owned())));
    cx.commit(vec![Change::Update { object, old: Some(old) }]).await?;
    Ok(Next::Done)
}

/// The addresses in the status of a Service that packets still have when they arrive at a node.
pub(crate) fn published(service: &Service) -> impl Iterator<Item = IpAddr> {
    let all =
        service.status.iter().flat_map(|it| &it.load_balancer).flat_map(|it| &it.ingress).flatten();
    let direct = all.filter(|it| it.ip_mode.as_deref() != Some("Proxy"));
    direct.filter_map(|it| Some(Gate::parse(it.ip.as_deref()?)?.to_canonical()))
}

/// The controller. It ignores Services with a `loadBalancerClass`, which belong to other
/// controllers.
#[derive(Clone, Copy, Debug)]
pub struct LoadBalancers;

#[async_impl]
impl Reconciler for LoadBalancers {
    fn name(&self) -> &'static str {
        "service-lb"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![
            Watch::own(Service::group_kind()),
            Watch::map(Service::group_kind(), on_service),
            Watch::map(EndpointSlice::group_kind(), on_slice),
            Watch::map(Node::group_kind(), on_node),
            Watch::map(Namespace::group_kind(), on_namespace),
            Watch::map(Ingress::group_kind(), on_ingress),
            Watch::map(IngressClass::group_kind(), on_ingress),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        if *key == api() && is_off(snapshot) {
            return set_off(cx, false).await;
        }
        let Some(service) = snapshot.get::<Service>(key) else { return Ok(Next::Done) };
        // A status that others have written is kept as long as the type allows one.
        if is_balancer(&service) && !balanced(&service) {
            return Ok(Next::Done);
        }
        let mut events = Vec::new();
        let mut wanted = json!({});
        if balanced(&service) {
            let mut nodes = serving(snapshot, &service);
            if let Some(Conflict { message, mut free_nodes }) =
                Conflict::of(snapshot, &service.object)
            {
                if let Some(with_pods) = &nodes {
                    free_nodes.retain(|name| with_pods.contains(name));
                }
                nodes = Some(free_nodes);
                events.extend(cx.warning(&service.object, "PortInUse", message));
            }
            wanted = json!({ "ingress": addresses(snapshot, nodes.as_ref()) });
        }
        let known = service.object.pointer("/status/loadBalancer").cloned().unwrap_or(json!({}));
        let is_current = known == wanted || (known == json!({}) && wanted["ingress"] == json!([]));
        if !is_current {
            publish(cx, &service, wanted).await?;
        }
        // Apart from the status, which must not wait for an event that is refused.
        cx.commit(events).await?;
        Ok(Next::Done)
    }
}

async fn publish(cx: &Context, service: &Typed<Service>, wanted: Value) -> Result<Next, Error> {
    let mut object = Object::clone(&service.object);
    let status = object.body.entry("status").or_insert_with(|| json!({}));
    if let Value::Object(status) = status {
        status.insert("loadBalancer".to_owned(), wanted);
    }
    cx.commit(vec![Change::UpdateStatus { object, old: Some(service.object.clone()) }]).await?;
    Ok(Next::Done)
}

pub(crate) fn is_balancer(service: &Service) -> bool {
    service.spec.as_ref().and_then(|spec| spec.type_.as_deref()) == Some("LoadBalancer")
}

/// Whether the proxies of the nodes serve it.
fn balanced(service: &Service) -> bool {
    let class = service.spec.as_ref().and_then(|spec| spec.load_balancer_class.as_ref());
    is_balancer(service) && class.is_none()
}

/// The Services whose addresses may change with a node.
fn on_node(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let of = |node: &Option<Arc<Object>>| {
        let node = node.as_deref()?;
        Some((
            is_balancing(&node.decode::<Node>().ok()?, node),
            internal_ip(node),
            external_ips(node),
            serves_ingresses(node),
        ))
    };
    if of(&change.old) == of(&change.new) {
        return Vec::new();
    }
    let services = snapshot.list::<Service>().filter(|service| balanced(service));
    services.map(|service| service.object.key()).collect()
}

/// The Service whose pods may have moved to other nodes, if its addresses depend on that.
fn on_slice(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let names: BTreeSet<&String> =
        change.versions().filter_map(|slice| slice.metadata.labels.get(SERVICE_LABEL)).collect();
    let keys = names
        .into_iter()
        .map(|name| ObjectKey { namespace: change.key.namespace.clone(), name: name.clone() });
    let concerned = |key: &ObjectKey| {
        let service = snapshot.get::<Service>(key);
        service.is_some_and(|service| balanced(&service) && is_local(&service))
    };
    keys.filter(concerned).collect()
}

fn is_local(service: &Service) -> bool {
    let policy = service.spec.as_ref().and_then(|spec| spec.external_traffic_policy.as_deref());
    policy == Some("Local")
}

/// The nodes that serve a Service to external clients; `None` for all.
fn serving(snapshot: &Snapshot, service: &Typed<Service>) -> Option<BTreeSet<String>> {
    if !is_local(service) {
        return None;
    }
    let key = service.object.key();
    let own = Selector::from_labels([(SERVICE_LABEL, key.name.as_str())]);
    let slices =
        snapshot.select::<EndpointSlice>(key.namespace.as_deref().unwrap_or_default(), &own);
    let endpoints = slices.iter().flat_map(|slice| slice.endpoints.iter().flatten());
    let ready = endpoints.filter(|endpoint| {
        endpoint.conditions.as_ref().and_then(|conditions| conditions.ready) != Some(false)
    });
    Some(ready.filter_map(|endpoint| endpoint.node_name.clone()).collect())
}

/// The distinct addresses of all ready nodes, or only of the named ones.
fn addresses(snapshot: &Snapshot, named: Option<&BTreeSet<String>>) -> Value {
    let is_named =
        |node: &Typed<Node>| named.is_none_or(|names| names.contains(&node.object.metadata.name));
    let mut nodes: Vec<_> = snapshot.list::<Node>().filter(is_named).collect();
    nodes.retain(|node| is_balancing(node, &node.object));
    let found: BTreeSet<String> =
        for_clients(nodes.iter().map(|node| &*node.object)).iter().map(IpAddr::to_string).collect();
    found.into_iter().map(|ip| json!({ "ip": ip, "ipMode": "VIP" })).collect()
}

fn is_balancing(node: &Node, object: &Object) -> bool {
    let labels = &object.metadata.labels;
    let Some(status) = &node.status else { return false };
    let mut conditions = status.conditions.iter().flatten();
    let ready =
        conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True");
    let reached = !labels.contains_key(EXCLUDED) && !labels.contains_key(SIMULATED_LABEL);
    ready && reached
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{cached, with_spec};

    #[test]
    fn nodes_that_are_ready_are_load_balancers_by_their_addresses() {
        let feeder = cached([]);
        for (name, ip, ready, label) in [
            ("a", "192.168.7.2", "True", "any"),
            ("b", "192.168.7.1", "True", "any"),
            ("same-machine", "192.168.7.1", "True", "any"),
            ("lost", "192.168.7.3", "Unknown", "any"),
            ("simulated", "240.0.0.1", "True", SIMULATED_LABEL),
            ("inner", "192.168.7.4", "True", EXCLUDED),
        ] {
            let status = json!({ "addresses": [{ "type": "InternalIP", "address": ip }],
                "conditions": [{ "type": "Ready", "status": ready }] });
            let node = json!({ "apiVersion": "v1", "kind": "Node", "status": status,
                "metadata": { "name": name, "labels": { label: "" } } });
            feeder.put(Object::from_value(node).unwrap());
        }
        let at = |ip: &str| json!({ "ip": ip, "ipMode": "VIP" });
        let expected = json!([at("192.168.7.1"), at("192.168.7.2")]);
        assert_eq!(addresses(&feeder.snapshot(), None), expected);

        let slice = json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": { "name": "web-1", "namespace": "shop", "labels": { SERVICE_LABEL: "web" } },
            "endpoints": [
                { "addresses": ["10.20.1.2"], "nodeName": "a", "conditions": { "ready": true } },
                { "addresses": ["10.20.2.2"], "nodeName": "b", "conditions": { "ready": false } },
                { "addresses": ["10.20.3.2"], "nodeName": "lost", "conditions": { "ready": true } },
            ] });
        feeder.put(Object::from_value(slice).unwrap());
        for (policy, expected) in [("Cluster", expected), ("Local", json!([at("192.168.7.2")]))] {
            let spec = json!({ "type": "LoadBalancer", "externalTrafficPolicy": policy });
            feeder.put(with_spec("Service", "shop/web", spec));
            let snapshot = feeder.snapshot();
            let service = snapshot.get::<Service>(&ObjectKey::namespaced("shop", "web")).unwrap();
            let told = addresses(&snapshot, serving(&snapshot, &service).as_ref());
            assert_eq!(told, expected, "{policy}");
        }
    }
}
