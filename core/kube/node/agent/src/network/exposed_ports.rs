//! The ports of this machine that other nodes may reach through the pod network: those at which Services lead to this
//! node's pods with `hostNetwork`.

use crate::context::NodeContext;
use quorate_kinds::{EndpointSlice, Pod};
use quorate_network::table::Protocol;
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{Kind, Object};
use quorate_types::ObjectKey;
use serde_json::Value;
use std::collections::BTreeSet;

/// Each port after the number of its protocol.
pub(super) type ExposedPorts = BTreeSet<(u8, u16)>;

/// Reports the ports once they are known, and whenever they may have changed.
pub(super) async fn follow(node: &NodeContext, report: impl Fn(ExposedPorts)) {
    let host =
        Host { name: node.options.node_name.clone(), address: node.options.host_ip().to_string() };
    let watched = host.clone();
    let mut changes =
        node.cache.wait_for_sync().await.changes().only_if(move |it| watched.concerns(it));
    report(host.ports(&changes.seen()));
    while let Some(update) = changes.next().await {
        report(host.ports(&update.snapshot));
    }
}

#[derive(Clone)]
struct Host {
    name: String,
    address: String,
}

impl Host {
    fn concerns(&self, change: &CacheChange) -> bool {
        match change.kind.kind.as_str() {
            "Pod" => change.versions().any(|pod| self.shares_network_with(pod)),
            "EndpointSlice" => change.versions().any(|slice| self.targets(slice).next().is_some()),
            _ => false,
        }
    }

    /// Anybody who writes a slice can name this machine, so only one in the namespace of such a pod counts.
    fn ports(&self, snapshot: &Snapshot) -> ExposedPorts {
        let mut ports = ExposedPorts::new();
        for slice in snapshot.objects(&EndpointSlice::group_kind()) {
            let mut pods =
                self.targets(&slice).filter_map(|key| snapshot.object(&Pod::group_kind(), &key));
            if pods.any(|pod| self.shares_network_with(&pod)) {
                ports.extend(items(&slice, "/ports").iter().filter_map(port));
            }
        }
        ports
    }

    /// The pods behind those endpoints of a slice that have the address of this machine.
    fn targets(&self, slice: &Object) -> impl Iterator<Item = ObjectKey> {
        let own =
            items(slice, "/endpoints").iter().filter(move |it| it["addresses"][0] == self.address);
        own.filter_map(move |endpoint| {
            let name = endpoint["targetRef"]["name"].as_str()?.to_owned();
            Some(ObjectKey { namespace: slice.metadata.namespace.clone(), name })
        })
    }

    fn shares_network_with(&self, pod: &Object) -> bool {
        pod.pointer("/spec")
            .is_some_and(|spec| spec["hostNetwork"] == true && spec["nodeName"] == self.name)
    }
}

fn items<'o>(object: &'o Object, path: &str) -> &'o [Value] {
    object.pointer(path).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
}

fn port(port: &Value) -> Option<(u8, u16)> {
    let protocol = match port["protocol"].as_str() {
        None | Some("TCP") => Protocol::Tcp,
        Some("UDP") => Protocol::Udp,
        Some(_) => return None,
    };
    Some((protocol.number(), port["port"].as_u64()?.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_reconcile::Cache;
    use serde_json::json;

    #[test]
    fn only_a_slice_of_a_host_network_pod_of_this_node_opens_a_port() {
        let (_cache, feeder) = Cache::builder().synced(quorate_kinds::registry().into(), []);
        for (name, node, is_host, namespace, port) in [
            ("exporter", "a", true, "shop", 9100),
            ("isolated", "a", false, "shop", 22),
            ("same-address", "b", true, "shop", 23),
            ("foreign", "a", true, "other", 24),
        ] {
            let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name, "namespace": "shop" },
                "spec": { "nodeName": node, "hostNetwork": is_host, "containers": [] } });
            let slice = json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
                "metadata": { "name": name, "namespace": namespace }, "ports": [{ "port": port }],
                "endpoints": [{ "addresses": ["192.168.7.1"], "targetRef": { "name": name, "namespace": "shop" } }] });
            feeder.put(Object::from_value(pod).unwrap());
            feeder.put(Object::from_value(slice).unwrap());
        }
        let host = Host { name: "a".to_owned(), address: "192.168.7.1".to_owned() };
        assert_eq!(host.ports(&feeder.snapshot()), ExposedPorts::from([(6, 9100)]));
    }
}
