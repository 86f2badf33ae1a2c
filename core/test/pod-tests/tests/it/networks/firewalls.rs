//! A firewall that is turned on while a node runs.

use super::cluster::{ASK, PYTHON, SERVE, WEB, pod, until_condition};
use super::machine::run;
use super::programs::{ends_well, service};
use super::shim::with_shim;
use super::two_machines::{Order, TwoMachines};
use quorate::kinds::Node;
use quorate::types::ObjectKey;

const REMEDY: &str = "iptables -I INPUT -p tcp --dport 10250 -j ACCEPT";

#[test]
fn a_node_admits_its_pods_and_names_the_closed_port_of_its_kubelet_api() {
    with_shim(&[PYTHON], |shim| {
        let machines = TwoMachines::start(&shim);
        let (cluster, runtime) = (&machines.cluster, &machines.runtime);
        let far = |line: &'static str| {
            machines.order(Order::With(Box::new(move |_, _, _| drop(run(line)))));
        };
        let apply = |manifest: &str| runtime.block_on(cluster.apply("web.yaml", manifest)).unwrap();
        apply(&format!("{WEB}{}", pod("web", "far", "web", SERVE, &[] as &[&str])));
        service(runtime, cluster, "web", 1);

        far("iptables-nft -A INPUT -m state --state ESTABLISHED,RELATED -j ACCEPT");
        far("iptables-nft -A INPUT -i lo -j ACCEPT");
        far("iptables-nft -A FORWARD -j DROP");
        far("iptables-nft -P INPUT DROP");
        until_condition(runtime, cluster, "FirewallAdmitsNodes", false);
        let node = cluster.snapshot().get::<Node>(&ObjectKey::cluster("far")).unwrap();
        let conditions = format!("{:?}", node.status.as_ref().unwrap().conditions);
        assert!(conditions.contains(REMEDY), "{conditions}");
        far(REMEDY);
        until_condition(runtime, cluster, "FirewallAdmitsNodes", true);
        until_condition(runtime, cluster, "FirewallAdmitsPods", true);

        for (name, node) in [("from-here", "node-1"), ("from-there", "far")] {
            apply(&pod(name, node, "client", ASK, &["web:80"]));
            ends_well(runtime, cluster, name);
        }
        machines.stop();
    });
}
