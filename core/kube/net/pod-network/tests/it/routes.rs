//! The routes of others stay as they are.

use crate::world::{Place, range, sh};
use quorate_pod_network::{Error, PodNetwork};
use quorate_test_support::netns::on_machine;

#[test]
fn no_route_of_an_outer_cluster_or_another_program_is_changed() {
    on_machine(|| {
        let _neighbour = Place::neighbour("lan", "192.168.7");
        // As in a pod of another cluster.
        sh("ip route add default via 192.168.7.2 proto 81");
        let network = PodNetwork::open(range("10.77.1.0/24")).unwrap();
        sh("ip route add 10.77.2.0/24 via 192.168.7.3");
        let reach =
            |last| network.reach(&[(range("10.77.2.0/24"), [192, 168, 7, last].into())].into());
        reach(3_u8).unwrap();
        assert!(reach(2).unwrap_err().to_string().contains("another program"));
        network.close().unwrap();
        let routes = sh("ip route");
        for kept in ["default via 192.168.7.2", "10.77.2.0/24 via 192.168.7.3"] {
            assert!(routes.contains(kept), "{routes}");
        }
    });
}

#[test]
fn a_wider_route_prevents_a_new_network_but_leaves_an_existing_one() {
    on_machine(|| {
        let _neighbour = Place::neighbour("lan", "192.168.7");
        let open = || PodNetwork::open(range("10.77.1.0/24"));
        let cidrs = open().unwrap().cidrs();
        PodNetwork::check_vacant(&cidrs).unwrap();
        sh("ip route add 10.0.0.0/8 via 192.168.7.2");
        assert!(matches!(PodNetwork::check_vacant(&cidrs), Err(Error::Routed { .. })));
        open().unwrap().close().unwrap();
        assert!(matches!(open(), Err(Error::Routed { .. })));
    });
}
