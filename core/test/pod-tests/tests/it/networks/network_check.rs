//! A node finds out that the network of its pods does not work, says why, and gets no pods meanwhile.

use super::cluster::runtime;
use super::machine::run;
use super::shim::with_shim;
use super::two_machines::{Order, QUICK, TwoMachines};
use crate::TIMEOUT;
use quorate::kinds::Node;
use quorate::reconcile::Snapshot;
use quorate::types::ObjectKey;
use quorate::{Cluster, ServeOptions};
use quorate_test_support::{Need, require};
use std::process::Command;
use tokio::runtime::Runtime;

const PASSED: &str = "NetworkCheckPassed";
const UNAVAILABLE: &str = "NetworkUnavailable";

/// With it, the proxy holds back connections from addresses that belong to no pod.
const EGRESS_POLICY: &str = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\n\
                             metadata: {name: closed}\nspec: {podSelector: {}, policyTypes: [Egress]}";

fn nft() -> Option<()> {
    require(Need::Peer("nft"), Command::new("nft").arg("--version").output()).map(drop)
}

/// Adds a rule that no agent overrules.
fn block(hook: &str, rule: &str) {
    run("nft add table ip fault");
    run(&format!("nft add chain ip fault it {{ type filter hook {hook} priority -300 ; }}"));
    run(&format!("nft add rule ip fault it {rule}"));
}

fn mend() {
    run("nft delete table ip fault");
}

/// Reason and message of a node's condition.
fn condition(snapshot: &Snapshot, node: &str, type_: &str) -> Option<(String, String)> {
    let node = snapshot.get::<Node>(&ObjectKey::cluster(node))?;
    let found = node.status.as_ref()?.conditions.iter().flatten().find(|it| it.type_ == type_)?;
    found.reason.clone().zip(found.message.clone())
}

fn is_tainted(snapshot: &Snapshot, node: &str) -> bool {
    let node = snapshot.get::<Node>(&ObjectKey::cluster(node)).unwrap();
    let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    taints.any(|it| it.key == "node.kubernetes.io/network-unavailable" && it.effect == "NoSchedule")
}

/// Waits until a node has this reason and the taint that follows from it. Returns the message.
fn until_reason(runtime: &Runtime, cluster: &Cluster, node: &str, wanted: &str) -> String {
    let found = runtime.block_on(cluster.until(TIMEOUT, |snapshot| {
        let (reason, message) = condition(snapshot, node, UNAVAILABLE)?;
        (reason == wanted && is_tainted(snapshot, node) == (wanted != PASSED)).then_some(message)
    }));
    let last = || condition(&cluster.snapshot(), node, UNAVAILABLE);
    found.unwrap_or_else(|| panic!("{node} is never {wanted}, but {:?}", last()))
}

#[test]
fn a_node_whose_pods_lack_dns_or_services_is_tainted_until_they_work() {
    let Some(()) = nft() else { return };
    with_shim(&[], |shim| {
        let (dir, runtime) = (tempfile::tempdir().unwrap(), runtime());
        let start = |own_networks| {
            let cluster = Cluster::builder().data_dir(dir.path()).agents(1).shim(&shim);
            let cluster = cluster.pod_networks(own_networks).node_timing(QUICK);
            runtime.block_on(cluster.serve(ServeOptions::new("127.0.0.1:0")).start()).unwrap()
        };
        block("prerouting", "udp dport 53 reject");
        let cluster = start(true);
        runtime.block_on(cluster.apply("policy.yaml", EGRESS_POLICY)).unwrap();
        let message = until_reason(&runtime, &cluster, "node-1", "DNSUnreachable");
        assert!(message.contains(":53") && message.contains("firewall"), "{message}");
        mend();
        until_reason(&runtime, &cluster, "node-1", PASSED);
        block("prerouting", "tcp dport 443 drop");
        until_reason(&runtime, &cluster, "node-1", "ServicesUnreachable");
        runtime.block_on(cluster.shutdown()).unwrap();
        assert!(!run("ip link").contains("master"), "the check leaves no interface");

        // A node that is no longer checked does not keep its last result.
        let cluster = start(false);
        let is_clear = |it: &Snapshot| {
            (condition(it, "node-1", UNAVAILABLE).is_none() && !is_tainted(it, "node-1"))
                .then_some(())
        };
        runtime.block_on(cluster.until(TIMEOUT, is_clear)).expect("the taint goes");
        runtime.block_on(cluster.shutdown()).unwrap();
    });
}

#[test]
fn a_network_that_drops_packets_of_pods_taints_only_the_younger_node() {
    let Some(()) = nft() else { return };
    with_shim(&[], |shim| {
        let machines = TwoMachines::start(&shim);
        let (cluster, runtime) = (&machines.cluster, &machines.runtime);
        // As a cloud does with addresses that are not those of its machines.
        block("prerouting", "iifname far ip saddr != 192.168.77.0/24 drop");
        let created = |node| {
            let node = cluster.snapshot().get::<Node>(&ObjectKey::cluster(node)).unwrap();
            node.metadata().creation_timestamp.clone()
        };
        let mut nodes = ["node-1", "far"];
        nodes.sort_by_key(|node| (created(*node), *node));
        let [older, younger] = nodes;
        let message = until_reason(runtime, cluster, younger, "NodesUnreachable");
        assert!(message.contains(older) && message.contains("wireguard"), "{message}");
        let told = cluster.until(TIMEOUT, |snapshot| {
            condition(snapshot, older, "PodsReachOtherNodes").filter(|it| it.1.contains(younger))
        });
        runtime.block_on(told).expect("the other node names it");
        assert!(!is_tainted(&cluster.snapshot(), older));
        mend();
        until_reason(runtime, cluster, younger, PASSED);
        machines.stop();
    });
}

#[test]
fn a_machine_that_does_not_forward_is_tainted_and_its_peer_is_not() {
    let Some(()) = nft() else { return };
    with_shim(&[], |shim| {
        let machines = TwoMachines::start(&shim);
        let (cluster, runtime) = (&machines.cluster, &machines.runtime);
        // Only between pods: the API's Service is forwarded, too.
        let rule = "ip saddr 10.0.0.0/8 ip daddr 10.0.0.0/8 reject";
        machines.order(Order::With(Box::new(move |_, _, _| block("forward", rule))));
        until_reason(runtime, cluster, "far", "ForwardingBlocked");
        until_reason(runtime, cluster, "node-1", PASSED);
        machines.stop();
    });
}
