//! Policies between two machines.

use super::machine::{inside, on_machine, run};
use super::pod::{Call, PORT, Pod};
use super::world::{NODE_PORT, World, address, answer, neighbour, network};
use quorate_network::ProxyMode;
use quorate_pod_network::{Exception, Restrictions};
use serde_json::json;
use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

#[test]
fn a_node_port_leads_to_an_isolated_pod_elsewhere_only_for_clients_that_it_admits() {
    on_machine(|| {
        let far = neighbour();
        let world = World::new((ProxyMode::Nftables, false), &[]);
        let (pod, gateway) = (Pod::start("z"), Ipv4Addr::new(10, 77, 1, 1));
        inside(&far, || {
            let network = network(2);
            network.connect(pod.namespace(), address('z')).unwrap();
            // As its agent does: of other machines, only their gateways are admitted.
            let proxies = Exception { peers: Some(vec![(gateway, gateway)]), ports: None };
            let rules = Restrictions { ingress: Some(vec![proxies]), egress: None };
            network.restrict(pod.namespace(), &rules).unwrap();
            run("ip route add 10.77.1.0/24 via 192.168.77.1");
        });
        run("ip route add 10.77.2.0/24 via 192.168.77.2");
        fs::write("/proc/sys/net/ipv4/conf/far/forwarding", "1").unwrap();
        world.node("here", "192.168.77.1");
        world.node("there", "192.168.77.2");
        world.namespace("shop");
        world.put(json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "z", "namespace": "shop" },
            "spec": { "nodeName": "there", "containers": [] }, "status": { "podIP": address('z').to_string() } }));
        let admit = |cidr: &str| {
            let ingress = json!([{ "from": [{ "ipBlock": { "cidr": cidr } }] }]);
            let spec = json!({ "podSelector": {}, "policyTypes": ["Ingress"], "ingress": ingress });
            world.policy("web", spec);
        };
        admit("192.168.77.2/32");
        world.serve(json!({ "type": "NodePort" }));
        world.behind("z");
        inside(&far, || answer(NODE_PORT, "z"));
        assert_eq!(inside(&far, || Call::to(NODE_PORT).unwrap().seen_as()), gateway);
        // A program of this machine passes neither through the proxy nor around it.
        answer(NODE_PORT, "");
        let direct = (address('z'), PORT).into();
        assert!(TcpStream::connect_timeout(&direct, Duration::from_millis(200)).is_err());
        // This is also the address with which the pods of the other machine arrive.
        admit("192.0.2.0/24");
        inside(&far, || answer(NODE_PORT, ""));
    });
}
