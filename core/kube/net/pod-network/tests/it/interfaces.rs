//! The MTU, forwarding and routes follow the machine's interfaces and the cluster's ranges.

use crate::world::{Place, World, close_wait_timeout, nothing_is_left, range, rules, sh};
use quorate_pod_network::{ClusterCidrs, Error, Monitor, NextHop, PodNetwork};
use quorate_test_support::netns::on_machine;
use quorate_test_support::on_path;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::time::Duration;

#[test]
fn pods_have_the_mtu_of_the_uplink_also_after_it_changes() {
    on_machine(|| {
        let (world, mut monitor) = (World::new(), Monitor::open().unwrap());
        for (mtu, last) in [(1400, 4), (9000, 5)] {
            sh(&format!("ip link set lan mtu {mtu}"));
            assert!(monitor.has_changed());
            world.network.keep().unwrap();
            let new = Place::new();
            world.network.connect(&new.namespace, [10, 77, 1, last].into()).unwrap();
            let inside = [&world.pods[0], &new].map(|pod| pod.sh("ip -o link show eth0")).concat();
            let outside = sh("ip -o link show quorate-10-77; ip -o link show master quorate-10-77");
            let all = inside + &outside;
            assert!(all.lines().all(|link| link.contains(&format!(" mtu {mtu} "))), "{all}");
            world.network.release([10, 77, 1, last].into()).unwrap();
        }
    });
}

#[test]
fn pods_have_the_smallest_mtu_of_a_multipath_default_route() {
    on_machine(|| {
        let (world, _second) = (World::new(), Place::neighbour("wan", "172.16.0"));
        sh("ip link set wan mtu 1400
            ip route replace default nexthop via 192.168.7.2 nexthop via 172.16.0.2");
        world.network.keep().unwrap();
        assert!(world.pods[0].sh("ip -o link show eth0").contains(" mtu 1400 "));
    });
}

#[test]
fn pods_download_through_a_second_interface_with_a_smaller_mtu() {
    on_machine(|| {
        let (world, mut monitor) = (World::new(), Monitor::open().unwrap());
        let far = Place::neighbour("vpn", "172.16.0");
        // Its packets are too large for the way, and nobody tells it.
        far.sh("ip link set eth0 gso_max_segs 1");
        sh("ip link set vpn mtu 1300");
        world.pods[0].misses("172.16.0.2:80");
        assert!(monitor.has_changed());
        world.network.keep().unwrap();
        let server = far.inside(|| TcpListener::bind("172.16.0.2:81").unwrap());
        let mut client = world.pods[0].reaches("172.16.0.2:81");
        client.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        server.accept().unwrap().0.write_all(&[7; 10_000]).unwrap();
        assert_eq!(client.read_to_end(&mut Vec::new()).unwrap(), 10_000);
    });
}

#[test]
fn the_machine_becomes_a_router_only_if_its_administrator_says_so() {
    on_machine(|| {
        let world = World::new();
        let far = Place::neighbour("other", "172.16.0");
        far.sh("ip route add default via 172.16.0.1");
        world.neighbour.sh("ip route add 172.16.0.0/24 via 192.168.7.1");
        world.network.keep().unwrap();
        world.pods[0].reaches("172.16.0.2:80");
        world.neighbour.misses("172.16.0.2:80");
        far.misses("192.168.7.2:80");
        let mut monitor = Monitor::open().unwrap();
        sh("echo 1 >/proc/sys/net/ipv4/ip_forward");
        assert!(monitor.has_changed());
        world.network.keep().unwrap();
        far.reaches("192.168.7.2:80");
        world.close();
        far.reaches("192.168.7.2:80");
    });
}

#[test]
fn the_monitor_ignores_repairs_and_pods_but_not_lost_routes_and_tables() {
    let Some(()) = on_path(&["nft"]) else { return };
    on_machine(|| {
        let world = World::new();
        let mut monitor = Monitor::open().unwrap();
        // The kernel reports the carriers of new interfaces a little later.
        let is_quiet = |_| {
            let pod = Place::new();
            world.network.keep().unwrap();
            world.network.connect(&pod.namespace, [10, 77, 1, 9].into()).unwrap();
            world.network.release([10, 77, 1, 9].into()).unwrap();
            !monitor.has_changed()
        };
        assert!((0..20).any(is_quiet));
        for change in ["ip route del 10.77.2.0/24", "nft delete table quorate-10-77"] {
            sh(change);
            assert!(monitor.has_changed(), "{change}");
        }
    });
}

#[test]
fn rules_and_routes_follow_the_ranges_of_the_cluster() {
    let Some(()) = on_path(&["nft", "iptables-nft", "iptables-legacy"]) else { return };
    on_machine(|| {
        sh("echo 0 >/proc/sys/net/ipv4/ip_forward; iptables-nft -P FORWARD DROP");
        let _neighbour = Place::neighbour("lan", "192.168.7");
        let first = ClusterCidrs::new(range("10.77.16.0/20"), range("10.77.0.0/24")).unwrap();
        let network = PodNetwork::open_in(range("10.77.16.0/26"), &first).unwrap();
        let pod = Place::new();
        network.connect(&pod.namespace, [10, 77, 16, 2].into()).unwrap();
        pod.reaches("192.168.7.2:80");

        let more =
            first.clone().with_pods(range("10.64.0.0/14")).with_services(range("10.96.0.0/16"));
        let refused = network.set_cidrs(&more.clone().with_services(range("192.168.0.0/16")));
        assert!(
            matches!(&refused, Err(Error::Routed { device, .. }) if device == "lan"),
            "{refused:?}"
        );
        assert_eq!(network.cidrs(), more);
        let far = (range("10.65.0.0/24"), NextHop::Gateway([192, 168, 7, 2].into()));
        network.set_routes(&BTreeMap::from([far])).unwrap();
        let state = || rules() + &sh("ip route show table all");
        for part in ["from-10.64.0.0/14", "local 10.96.0.0/16", "10.65.0.0/24 via"] {
            assert!(state().contains(part), "{part}: {}", state());
        }
        network.set_cidrs(&first).unwrap();
        assert!(
            !["10.64.", "10.65.", "10.96."].iter().any(|it| state().contains(it)),
            "{}",
            state()
        );

        network.hold([10, 77, 16, 3].into()).unwrap();
        for _ in 0..2 {
            PodNetwork::remove(network.bridge(), network.pods()).unwrap();
            nothing_is_left();
        }
    });
}

#[test]
fn a_removed_cluster_takes_nothing_of_another_one_with_it() {
    let Some(()) = on_path(&["nft", "iptables-nft", "iptables-legacy"]) else { return };
    on_machine(|| {
        sh("iptables-nft -P FORWARD DROP; iptables-legacy -P INPUT DROP");
        let before = rules();
        let world = World::new();
        let closed = BTreeMap::from([(range("10.77.0.0/17"), NextHop::Nowhere)]);
        world.network.set_routes(&closed).unwrap();
        let other = PodNetwork::open(range("10.78.1.0/24")).unwrap();
        // The rules of two clusters do not displace each other.
        let both = rules();
        world.network.keep().unwrap();
        assert_eq!(rules(), both);
        PodNetwork::remove(other.bridge(), other.pods()).unwrap();
        assert!(!rules().contains("10.78."), "{}", rules());
        assert_eq!(close_wait_timeout(), "3601\n");
        world.pods[0].reaches("192.168.7.2:80");
        world.pods[0].reaches("10.77.1.1:80");
        PodNetwork::remove(world.network.bridge(), world.network.pods()).unwrap();
        nothing_is_left();
        assert_eq!(rules(), before);
    });
}
