//! A node finds out that the network of its pods does not work, says why, and gets no pods meanwhile.

use super::blocking::BlockingCluster;
use super::machine::with_machine;
use super::two_machines::{QUICK, TwoMachines, with_two_machines};
use crate::TIMEOUT;
use quorate::kinds::Node;
use quorate::reconcile::Snapshot;
use quorate::types::ObjectKey;
use quorate::{Backend, ServeOptions};
use quorate_test_support::netns::run;
use quorate_test_support::on_path;

const PASSED: &str = "NetworkCheckPassed";
const UNAVAILABLE: &str = "NetworkUnavailable";

/// With it, the proxy holds back connections from addresses that belong to no pod.
const EGRESS_POLICY: &str = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\n\
                             metadata: {name: closed}\nspec: {podSelector: {}, policyTypes: [Egress]}";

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
fn until_reason(cluster: &BlockingCluster, node: &str, wanted: &str) -> String {
    let found = cluster.runtime.block_on(cluster.until(TIMEOUT, |snapshot| {
        let (reason, message) = condition(snapshot, node, UNAVAILABLE)?;
        (reason == wanted && is_tainted(snapshot, node) == (wanted != PASSED)).then_some(message)
    }));
    let last = || condition(&cluster.snapshot(), node, UNAVAILABLE);
    found.unwrap_or_else(|| panic!("{node} is never {wanted}, but {:?}", last()))
}

#[test]
fn a_node_whose_pods_lack_dns_or_services_is_tainted_until_they_work() {
    let Some(()) = on_path(&["nft"]) else { return };
    with_machine(&[], |machine| {
        let start = |own_networks| {
            let builder = machine
                .builder()
                .network(|network| network.pod_networks(own_networks))
                .nodes(|nodes| nodes.timing(QUICK));
            machine.start(builder.serve(ServeOptions::new("127.0.0.1:0")))
        };
        block("prerouting", "udp dport 53 reject");
        let cluster = start(true);
        cluster.apply(EGRESS_POLICY);
        let message = until_reason(&cluster, "node-1", "DNSUnreachable");
        assert!(message.contains(":53") && message.contains("firewall"), "{message}");
        mend();
        until_reason(&cluster, "node-1", PASSED);
        block("prerouting", "tcp dport 443 drop");
        until_reason(&cluster, "node-1", "ServicesUnreachable");
        cluster.shutdown();
        assert!(!run("ip link").contains("master"), "the check leaves no interface");

        // A node that is no longer checked does not keep its last result.
        let cluster = start(false);
        let is_clear = |it: &Snapshot| {
            (condition(it, "node-1", UNAVAILABLE).is_none() && !is_tainted(it, "node-1"))
                .then_some(())
        };
        cluster.wait_for("the taint goes", is_clear);
        cluster.shutdown();
    });
}

#[test]
fn a_network_that_drops_packets_of_pods_taints_only_the_younger_node() {
    let Some(()) = on_path(&["nft"]) else { return };
    with_machine(&[], |near| {
        let machines = TwoMachines::unjoined(
            near,
            near.builder().nodes(|nodes| nodes.network_backend(Backend::HostGateway)),
        );
        machines.join(machines.worker("far"), None).unwrap();
        let cluster = &machines.cluster;
        // As a cloud does with addresses that are not those of its machines.
        block("prerouting", "iifname far ip saddr != 192.168.77.0/24 drop");
        let created = |node| {
            let node = cluster.snapshot().get::<Node>(&ObjectKey::cluster(node)).unwrap();
            node.metadata().creation_timestamp.clone()
        };
        let mut nodes = ["node-1", "far"];
        nodes.sort_by_key(|node| (created(*node), *node));
        let [older, younger] = nodes;
        let message = until_reason(cluster, younger, "NodesUnreachable");
        assert!(message.contains(older) && message.contains("wireguard"), "{message}");
        cluster.wait_for("the other node names it", |snapshot| {
            condition(snapshot, older, "PodsReachOtherNodes").filter(|it| it.1.contains(younger))
        });
        assert!(!is_tainted(&cluster.snapshot(), older));
        mend();
        until_reason(cluster, younger, PASSED);
        machines.stop();
    });
}

#[test]
fn a_node_whose_machine_routes_the_range_elsewhere_is_tainted() {
    with_machine(&[], |near| {
        let machines = TwoMachines::unjoined(near, near.builder());
        machines.on_far(|| run("ip route add 10.0.0.0/8 via 192.168.77.9"));
        machines.join(machines.worker("far"), None).unwrap();
        let message = until_reason(&machines.cluster, "far", "RangeInUse");
        assert!(message.contains("10.0.0.0/8"), "{message}");
        machines.stop();
    });
}

#[test]
fn a_machine_that_does_not_forward_is_tainted_and_its_peer_is_not() {
    let Some(()) = on_path(&["nft"]) else { return };
    with_two_machines(&[], |machines, cluster| {
        // Only between pods: the API's Service is forwarded, too.
        let rule = "ip saddr 10.0.0.0/8 ip daddr 10.0.0.0/8 reject";
        machines.on_far(|| block("forward", rule));
        until_reason(cluster, "far", "ForwardingBlocked");
        until_reason(cluster, "node-1", PASSED);
    });
}
