//! Machines that have only IPv6 addresses.

use crate::world::{Place, range, sh};
use quorate_pod_network::{Exception, NextHop, PodNetwork, Restrictions};
use quorate_test_support::netns::on_machine;
use std::collections::BTreeMap;

/// Makes the caller's namespace a node with one pod, and a route to another node.
fn node(card: &str, own: u8, other: u8) -> (PodNetwork, Place) {
    sh(&format!(
        "ip -4 address flush dev {card}; ip address add fd00:7::{own}/64 dev {card} nodad"
    ));
    sh("echo 0 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter");
    let network = PodNetwork::open(range(&format!("10.77.{own}.0/24"))).unwrap();
    let hop = NextHop::Ipv6Gateway(format!("fd00:7::{other}").parse().unwrap());
    let routes = BTreeMap::from([(range(&format!("10.77.{other}.0/24")), hop)]);
    network.set_routes(&routes).unwrap();
    assert_eq!(network.routes().unwrap(), routes);
    let pod = Place::new();
    network.connect(&pod.namespace, [10, 77, own, 2].into()).unwrap();
    (network, pod)
}

#[test]
fn pods_of_machines_without_ipv4_reach_each_other() {
    on_machine(|| {
        let neighbour = Place::neighbour("lan", "192.168.7");
        let (network, near) = node("lan", 1, 2);
        let (_network, far) = neighbour.inside(|| node("eth0", 2, 1));
        near.reaches("10.77.2.2:80");
        far.reaches("10.77.1.2:80");
        neighbour.reaches("10.77.1.2:80");
        // A pod that admits the other machine's proxy does not thereby admit its programs.
        let admit = |last: u8| {
            let address = [10, 77, 2, last].into();
            let ingress =
                Some(vec![Exception { peers: Some(vec![(address, address)]), ports: None }]);
            network.isolate(&near.namespace, &Restrictions { ingress, egress: None }).unwrap();
        };
        admit(1);
        neighbour.misses("10.77.1.2:80");
        admit(0);
        neighbour.reaches("10.77.1.2:80");
        // The route as release 0.2 has made it.
        sh("ip route replace 10.77.2.0/24 via inet6 fd00:7::2 src 10.77.1.1 proto 81");
        network.set_routes(&network.routes().unwrap()).unwrap();
        assert!(sh("ip route get 10.77.2.2").contains("src 10.77.1.0"));
        network.set_routes(&BTreeMap::new()).unwrap();
        near.misses("10.77.2.2:80");
    });
}
