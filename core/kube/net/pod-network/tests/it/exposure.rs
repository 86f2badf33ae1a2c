//! What other machines reach of this one through the pod network.

use crate::world::{Place, World, nothing_is_left, range, sh};
use quorate_pod_network::{PodNetwork, ServiceRules};
use quorate_test_support::netns::on_machine;
use quorate_test_support::on_path;

#[test]
fn other_machines_reach_only_pods_and_exposed_ports() {
    let Some(()) = on_path(&["nft", "iptables-legacy"]) else { return };
    on_machine(|| {
        let world = World::new();
        // Like WireGuard, this link carries packets for any destination.
        let peer = Place::neighbour("qwg-10-77", "192.168.9");
        peer.sh("ip address add 10.77.3.2/32 dev lo; ip route replace default via 192.168.9.1 src 10.77.3.2");
        sh("ip route add 10.77.3.0/24 via 192.168.9.2");
        world.network.keep().unwrap();
        world.network.hold([10, 77, 1, 9].into()).unwrap();
        let private = ["10.77.1.1:80", "10.77.1.9:80", "192.168.7.1:80", "192.168.7.2:80"];
        for address in private {
            peer.reaches(address);
        }
        assert!(!world.network.limits_exposure());

        for (open, closed) in [(80, 10_250), (10_250, 80)] {
            world.network.expose_only([192, 168, 7, 1].into(), &[(6, open)].into()).unwrap();
            peer.reaches(&format!("10.77.1.0:{open}"));
            peer.misses(&format!("10.77.1.0:{closed}"));
        }
        assert!(world.network.limits_exposure());
        for address in private {
            peer.misses(address);
            world.pods[0].reaches(address);
        }
        peer.reaches("10.77.1.2:80");
        world.neighbour.misses("10.77.1.1:80");
        world.close();
        nothing_is_left();
    });
}

#[test]
fn clients_of_services_get_the_gateway_of_a_node_that_other_machines_reach() {
    let Some(()) = on_path(&["nft"]) else { return };
    on_machine(|| {
        PodNetwork::open(range("10.77.1.0/24")).unwrap();
        let reached = PodNetwork::open(range("10.77.2.0/24")).unwrap();
        reached.expose_only([192, 168, 7, 1].into(), &Default::default()).unwrap();
        let mut services = ServiceRules::open_in(&reached.cidrs()).unwrap().unwrap();
        services.update(&Default::default(), &Default::default()).unwrap();
        let rules = sh("nft list ruleset");
        assert!(rules.contains("snat to 10.77.2.1"), "{rules}");
    });
}
