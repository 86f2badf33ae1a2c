//! The fuzz target from policies and Services to rules.

use crate::policy::{Allowed, MAX_RULES, PolicyTable};
use crate::proxy::nftables::DesiredRules;
use crate::table::gate::Tenants;
use crate::table::{Frontend, LiveTable, ProxyTable, SERVICE_LABEL};
use quorate_reconcile::Cache;
use quorate_resources::{Object, Registry};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

static REGISTRY: LazyLock<Arc<Registry>> = LazyLock::new(|| Arc::new(quorate_kinds::registry()));

const MAX_OBJECTS: usize = 24;
/// How many items of lists an input may expand to.
const MAX_ITEMS: usize = 12_000;
const NAMESPACES: [&str; 3] = ["red", "blue", "default"];
const ADDRESSES: [&str; 12] = [
    "10.20.1.2",
    "10.20.1.3",
    "10.20.2.2",
    "10.20.1.1",
    "10.20.130.1",
    "10.20.130.2",
    "192.0.2.1",
    "127.0.0.1",
    "0.0.0.0",
    "169.254.0.1",
    "::ffff:127.0.0.1",
    "x",
];

/// Choices that the input makes; zeros once it has ended.
struct Choices<'b> {
    bytes: std::slice::Iter<'b, u8>,
    items: usize,
}

impl Choices<'_> {
    fn byte(&mut self) -> u8 {
        self.bytes.next().copied().unwrap_or(0)
    }

    fn of<T: Copy>(&mut self, all: &[T]) -> T {
        all[usize::from(self.byte()) % all.len()]
    }

    /// Mostly a short list, and sometimes thousands of items.
    fn list(&mut self, mut item: impl FnMut(&mut Self, usize) -> Value) -> Value {
        let length = match self.byte() {
            255 => 5000,
            byte => usize::from(byte % 4),
        };
        let length = length.min(self.items);
        self.items -= length;
        (0..length).map(|at| item(self, at)).collect()
    }

    fn selector(&mut self) -> Value {
        match self.of(&["", "x", "y"]) {
            "" => json!({}),
            app => json!({ "matchLabels": { "app": app } }),
        }
    }

    fn rules(&mut self, peers: &str) -> Value {
        self.list(|this, rule| {
            let others = this.list(|this, at| match this.byte() % 3 {
                0 => json!({ "ipBlock": { "cidr": format!("10.{}.{}.0/25", at / 256, at % 256) } }),
                1 => json!({ "podSelector": this.selector() }),
                _ => json!({ "namespaceSelector": this.selector() }),
            });
            let ports = this.list(|this, at| match this.byte() % 2 {
                0 => json!({ "port": 1 + 2 * (rule + at) }),
                _ => json!({ "port": "p0" }),
            });
            json!({ peers: others, "ports": ports })
        })
    }

    fn ports(&mut self, field: &str, also: &str) -> Value {
        self.list(|this, at| {
            let protocol = this.of(&["TCP", "UDP"]);
            json!({ "name": format!("p{at}"), field: 80 + at, also: 80 + at, "protocol": protocol })
        })
    }

    fn object(&mut self, number: usize) -> Value {
        let (version, kind, mut object) = match self.byte() % 4 {
            0 => {
                let types = self.of(&[&["Ingress"][..], &["Egress"], &["Ingress", "Egress"]]);
                let spec = json!({ "podSelector": self.selector(), "policyTypes": types,
                    "ingress": self.rules("from"), "egress": self.rules("to") });
                ("networking.k8s.io/v1", "NetworkPolicy", json!({ "spec": spec }))
            }
            1 => {
                let mut ports = self.ports("containerPort", "hostPort");
                if let Some(first) = ports.get_mut(0) {
                    first["hostIP"] = self.of(&ADDRESSES).into();
                }
                let spec = json!({ "nodeName": self.of(&["a", "b"]),
                    "containers": [{ "name": "c", "ports": ports }] });
                ("v1", "Pod", json!({ "spec": spec, "status": { "podIP": self.of(&ADDRESSES) } }))
            }
            2 => {
                let spec = json!({ "type": self.of(&["ClusterIP", "NodePort", "LoadBalancer"]),
                    "clusterIP": format!("10.20.130.{}", number + 1),
                    "externalIPs": self.list(|this, _| this.of(&ADDRESSES).into()),
                    "ports": self.ports("port", "nodePort") });
                ("v1", "Service", json!({ "spec": spec }))
            }
            _ => {
                let endpoints = self.list(|this, _| json!({ "addresses": [this.of(&ADDRESSES)] }));
                let slice = json!({ "addressType": "IPv4", "endpoints": endpoints,
                    "ports": self.ports("port", "port") });
                ("discovery.k8s.io/v1", "EndpointSlice", slice)
            }
        };
        (object["apiVersion"], object["kind"]) = (version.into(), kind.into());
        let labels = json!({ "app": self.of(&["x", "y"]), SERVICE_LABEL: self.of(&["a", "b"]) });
        object["metadata"] = json!({ "name": self.of(&["a", "b", "c"]),
            "namespace": self.of(&NAMESPACES), "labels": labels });
        object
    }
}

/// Turns bytes into policies, pods, Services and endpoints, and these into the rules of a machine.
///
/// # Panics
/// The rules exceed their budget, or lead where they must not.
pub fn fuzz_rules(bytes: &[u8]) {
    let (_cache, feeder) = Cache::builder().synced(Arc::clone(&REGISTRY), []);
    let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted", "app": "x" });
    let namespaces = NAMESPACES.map(|name| {
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name, "labels": labels } })
    });
    let nodes = [("a", 1), ("b", 2)].map(|(name, number)| {
        json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": name },
            "spec": { "podCIDR": format!("10.20.{number}.0/24") },
            "status": { "addresses": [{ "type": "InternalIP", "address": "192.0.2.1" }] } })
    });
    let mut choices = Choices { bytes: bytes.iter(), items: MAX_ITEMS };
    let chosen = (0..MAX_OBJECTS.min(bytes.len())).map(|number| choices.object(number));
    let all = namespaces.into_iter().chain(nodes).chain(chosen);
    all.filter_map(|it| Object::from_value(it).ok()).for_each(|object| feeder.put(object));
    let snapshot = feeder.snapshot();

    let policies = Arc::new(PolicyTable::read(&snapshot));
    let pods = snapshot.objects(&quorate_types::GroupKind::new("", "Pod"));
    for policy in pods.filter_map(|pod| policies.of(&pod.key())) {
        for allowed in [&policy.ingress, &policy.egress].into_iter().flatten() {
            assert!(allowed.iter().map(Allowed::rules).sum::<usize>() <= MAX_RULES);
        }
    }
    let is_service = |ip: IpAddr| matches!(ip, IpAddr::V4(ip) if ip.octets()[..3] == [10, 20, 130]);
    let own = [[10, 20, 1, 1], [192, 0, 2, 1]].map(IpAddr::from);
    let here = move |ip: IpAddr| ip.is_loopback() || is_service(ip) || own.contains(&ip);
    let table = ProxyTable::read(&snapshot, &here);
    for (Frontend { address, .. }, backing) in &table.frontends {
        assert_eq!(is_service(address.ip()), backing.is_cluster_ip, "{address}");
        for pod in &backing.pods {
            let is_pod = ADDRESSES[..3].contains(&pod.ip().to_string().as_str());
            assert!(is_pod, "{address} leads to {pod}");
        }
    }
    let (_, changed) = LiveTable::read(&snapshot, Tenants::read(&snapshot), here);
    let live = changed.iter().filter_map(|(frontend, backing)| Some((frontend, backing.as_ref()?)));
    assert!(live.eq(&table.frontends));
    let mut kernel = DesiredRules::default();
    kernel.set_policies(Arc::clone(&policies), BTreeSet::new());
    kernel.change(changed);
    let filtered: BTreeSet<_> =
        kernel.filters().ingress.groups.into_iter().flat_map(|(pods, _)| pods).collect();
    for (port, endpoints) in kernel.all() {
        assert!(endpoints.pods.is_empty() || !port.address.is_loopback(), "{port:?}");
        for pod in endpoints.pods {
            assert_eq!(filtered.contains(pod.ip()), policies.is_isolated(*pod.ip()), "{port:?}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::{Random, SeededRandom};

    #[test]
    fn rules_of_random_objects_stay_within_their_bounds() {
        let random = SeededRandom::new(44);
        for round in 0..120 {
            // Few inputs have long lists, which take most of the time.
            let most = if round % 40 == 0 { 256 } else { 255 };
            let bytes: Vec<u8> = (0..400).map(|_| random.below(most).try_into().unwrap()).collect();
            fuzz_rules(&bytes);
        }
        quorate_test_support::fuzz::feed("rules", 20, &[], fuzz_rules);
    }
}
