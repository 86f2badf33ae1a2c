//! A firewall that is turned on while a node runs.

use super::cluster::{ASK, PYTHON, WEB, pod, web_server};
use super::two_machines::with_two_machines;
use quorate::kinds::Node;
use quorate::types::ObjectKey;
use quorate_test_support::netns::run;
use quorate_test_support::on_path;

const REMEDY: &str = "iptables -I INPUT -p tcp --dport 10250 -j ACCEPT";

#[test]
fn a_node_admits_its_pods_and_names_the_closed_port_of_its_kubelet_api() {
    let Some(()) = on_path(&["iptables-nft"]) else { return };
    with_two_machines(&[PYTHON], |machines, cluster| {
        let far = |line: &str| machines.on_far(|| run(line));
        cluster.apply(&format!("{WEB}{}", web_server("web", "far")));
        cluster.service("web", 1);

        far("iptables-nft -A INPUT -m state --state ESTABLISHED,RELATED -j ACCEPT");
        far("iptables-nft -A INPUT -i lo -j ACCEPT");
        far("iptables-nft -A FORWARD -j DROP");
        far("iptables-nft -P INPUT DROP");
        cluster.until_condition("FirewallAdmitsNodes", false);
        let node = cluster.snapshot().get::<Node>(&ObjectKey::cluster("far")).unwrap();
        let conditions = format!("{:?}", node.status.as_ref().unwrap().conditions);
        assert!(conditions.contains(REMEDY), "{conditions}");
        far(REMEDY);
        cluster.until_condition("FirewallAdmitsNodes", true);
        cluster.until_condition("FirewallAdmitsPods", true);

        for (name, node) in [("from-here", "node-1"), ("from-there", "far")] {
            cluster.run(&pod(name, node, "client", ASK, &["web:80"]));
        }
    });
}
