//! A pod cannot send under the address of another one.

use crate::world::{World, nothing_is_left, sh};
use quorate_test_support::netns::on_machine;
use quorate_test_support::on_path;
use std::net::UdpSocket;
use std::time::Duration;

#[test]
fn packets_with_a_foreign_source_are_dropped() {
    let Some(()) = on_path(&["nft", "iptables-legacy"]) else { return };
    on_machine(|| {
        let world = World::new();
        assert!(world.network.guards_sources());
        let [sender, receiver] = &world.pods;
        let inbox = receiver.inside(|| {
            sh("for it in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >$it; done");
            UdpSocket::bind("10.77.1.3:9000").unwrap()
        });
        inbox.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        sender.reaches("10.77.1.3:80");
        // Its node, a pod of that node and one of another, somebody outside, and at last the pod itself.
        for source in ["10.77.1.1", "10.77.1.9", "10.77.2.2", "192.168.7.2", "10.77.1.2"] {
            sender.sh(&format!("ip address replace {source}/32 dev lo"));
            let socket = sender.inside(|| UdpSocket::bind((source, 0)).unwrap());
            socket.send_to(b"?", "10.77.1.3:9000").unwrap();
        }
        let (_, first) = inbox.recv_from(&mut [0; 8]).unwrap();
        assert_eq!(first.ip().to_string(), "10.77.1.2");
        world.close();
        nothing_is_left();
    });
}

#[test]
fn a_pod_gets_no_packets_for_another_by_arp_or_its_mac_address() {
    on_machine(|| {
        let world = World::new();
        let [thief, _] = &world.pods;
        thief.sh("ip address add 10.77.1.9/32 dev eth0");
        world.neighbour.sh("ip route add 10.77.1.9 via 192.168.7.1");
        world.neighbour.misses("10.77.1.9:80");
        assert!(!sh("ip neighbour show 10.77.1.9").contains("lladdr"));

        world.neighbour.reaches("10.77.1.3:80");
        thief.sh("ip link set eth0 address 0a:58:0a:4d:01:03");
        thief.misses("10.77.1.1:80");
        let learned = sh("bridge fdb show | grep 0a:58:0a:4d:01:03");
        assert!(learned.contains("qr0a4d0103") && !learned.contains("qr0a4d0102"), "{learned}");
    });
}

#[test]
fn no_interface_routes_loopback_addresses() {
    on_machine(|| {
        let _world = World::new();
        assert_eq!(sh("sort -u /proc/sys/net/ipv4/conf/*/route_localnet"), "0\n");
    });
}
