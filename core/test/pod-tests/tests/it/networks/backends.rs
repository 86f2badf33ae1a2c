//! Network backends: routes that lead into interfaces, and clusters whose nodes reach each other's pods by each
//! backend, although the link between them drops unencrypted packets of pods.

use super::blocking::BlockingCluster;
use super::cluster::{PYTHON, SERVE, answers, pod, service};
use super::machine::with_machine;
use super::two_machines::TwoMachines;
use crate::TIMEOUT;
use quorate::Backend;
use quorate_pod_network::{NextHop, PodNetwork, Subnet, Tunnel, WireGuard, WireGuardPeer};
use quorate_test_support::netns::{inside, neighbour, on_machine, run};
use quorate_test_support::{Need, on_path, require, until};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::sync::mpsc::channel;

fn range(node: u8) -> Subnet {
    Subnet::new([10, 77, node, 0].into(), 24)
}

#[test]
fn packets_follow_their_next_hop_or_are_unreachable() {
    on_machine(|| {
        let network = PodNetwork::open(range(1)).unwrap();
        let tunnel = Tunnel::open(range(1)).unwrap();
        let into = NextHop::Interface(tunnel.name().to_owned());
        // Another node of the machine gets the same interface.
        assert_eq!(Tunnel::open(range(2)).unwrap().name(), tunnel.name());
        let all = Subnet::new([10, 77, 0, 0].into(), 17);
        let ways = BTreeMap::from([(all, NextHop::Nowhere), (range(3), into)]);
        for _ in 0..2 {
            network.set_routes(&ways).unwrap();
        }
        // The network can be opened although the tunnel has routes into the cluster's range.
        PodNetwork::open(range(2)).unwrap();
        network.set_routes(&BTreeMap::from([(range(2), NextHop::Nowhere)])).unwrap();
        assert!(
            run("ip route").contains("10.77.2.0/24 dev quorate-"),
            "the bridge keeps its route"
        );
        // Somebody deletes the interface, and it comes back for the same file of packets.
        let (name, mut packets) = (tunnel.name().to_owned(), tunnel.into_packets());
        for is_there in [true, false] {
            if !is_there {
                run(&format!("ip link delete {name}"));
            }
            Tunnel::keep(&packets, range(1)).unwrap();
            network.set_routes(&ways).unwrap();
        }
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        socket.send_to(b"hello", "10.77.3.9:7").unwrap();
        assert!(socket.send_to(b"hello", "10.77.4.9:7").is_err(), "nobody has it");
        let mut packet = [0; 1500];
        let length = loop {
            let length = packets.read(&mut packet).expect("the packet is there at once");
            // The kernel sends IPv6 packets through new interfaces.
            if packet[0] >> 4 == 4 {
                break length;
            }
        };
        assert_eq!(packet[12..20], [10, 77, 1, 0, 10, 77, 3, 9], "from this machine to the pod");
        assert!(packet[..length].ends_with(b"hello"));

        run("ip link add lan type bridge");
        run("ip address add 192.168.9.1/24 dev lan");
        run("ip link set lan up");
        let by = BTreeMap::from([(range(3), NextHop::Gateway([192, 168, 9, 2].into()))]);
        network.set_routes(&by).unwrap();
        let routes = run("ip route");
        assert!(routes.contains("10.77.3.0/24 via 192.168.9.2"), "{routes}");
        assert!(!routes.contains("unreachable"), "{routes}");
        let lost = BTreeMap::from([(range(3), NextHop::Interface("none".to_owned()))]);
        let error = network.set_routes(&lost).unwrap_err().to_string();
        assert!(error.contains("10.77.3.0/24 via none"), "{error}");
        assert!(!run("ip route").contains("10.77.3.0"), "a way that is wrong is worse than none");
        network.close().unwrap();
    });
}

/// The result of using WireGuard, which may only fail because the kernel lacks it.
fn require_wireguard<T>(result: Result<T, impl Display>) -> Option<T> {
    if let Err(error) = &result {
        assert!(error.to_string().contains("this kernel has no WireGuard"), "{error}");
    }
    require(Need::Platform("WireGuard"), result)
}

#[test]
fn spoofed_pod_addresses_are_dropped_with_an_encrypted_backend() {
    let Some(()) = on_path(&["nft"]) else { return };
    on_machine(|| {
        let far = neighbour("far", "192.168.79");
        inside(&far, || run("ip address add 10.77.3.9/32 dev lo"));
        inside(&far, || run("ip route add 10.77.1.0/24 via 192.168.79.1"));
        // The content of a datagram is the address that it comes from.
        let send = |from: &str| {
            let socket = inside(&far, || UdpSocket::bind((from, 0)).unwrap());
            socket.send_to(from.as_bytes(), "10.77.1.1:7000").unwrap();
        };
        // Turn off the kernel's own check of source addresses.
        for name in ["all", "far"] {
            std::fs::write(format!("/proc/sys/net/ipv4/conf/{name}/rp_filter"), "0").unwrap();
        }
        let network = PodNetwork::open(range(1)).unwrap();
        let socket = UdpSocket::bind("10.77.1.1:7000").unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        let hear = || {
            let mut text = [0; 64];
            let length = socket.recv(&mut text).unwrap();
            String::from_utf8_lossy(&text[..length]).into_owned()
        };
        let closed = BTreeMap::from([(Subnet::new([10, 77, 0, 0].into(), 17), NextHop::Nowhere)]);
        for (ways, believed) in [(BTreeMap::new(), true), (closed, false), (BTreeMap::new(), true)]
        {
            network.set_routes(&ways).unwrap();
            send("10.77.3.9");
            send("192.168.79.2");
            if believed {
                assert_eq!(hear(), "10.77.3.9");
            }
            assert_eq!(hear(), "192.168.79.2");
        }
        network.close().unwrap();
        assert!(!run("nft list ruleset").contains("quorate-10-77"));
    });
}

#[test]
fn an_interface_of_wireguard_keeps_its_key_and_knows_its_peers_also_after_it_was_deleted() {
    on_machine(|| {
        let open = || WireGuard::open(range(1), Ipv4Addr::LOCALHOST, &[7; 32]);
        let Some(first) = require_wireguard(open()) else { return };
        assert_eq!(open().unwrap(), first);
        let allowed_ips = BTreeSet::from([range(3), range(4)]);
        let peer = WireGuardPeer::new("192.0.2.1:51820".parse().unwrap(), allowed_ips);
        let network = PodNetwork::open(range(1)).unwrap();
        let ways = BTreeMap::from([(range(3), NextHop::Interface(first.name().to_owned()))]);
        for peers in [BTreeMap::from([([9; 32], peer)]), BTreeMap::new()] {
            for _ in 0..2 {
                first.set_peers(&peers).unwrap();
                network.set_routes(&ways).unwrap();
                assert!(run("ip route").contains(&format!("10.77.3.0/24 dev {}", first.name())));
                run(&format!("ip link delete {}", first.name()));
            }
        }
        first.set_peers(&BTreeMap::new()).unwrap();
        let other = WireGuard::open(range(1), Ipv4Addr::LOCALHOST, &[8; 32]).unwrap();
        assert_eq!(other, first, "others know it by the same key, at the same port");
    });
}

/// Sends three million bytes on each connection.
const BULK: &str = "import socket; s = socket.create_server((\"0.0.0.0\", 8080))\nwhile True: c = s.accept()[0]; c.sendall(bytes(3000000)); c.close()";
/// Sends back what it receives.
const ECHO: &str = "import socket; s = socket.create_server((\"0.0.0.0\", 8080))
while True:
  c = s.accept()[0]
  while b := c.recv(64): c.sendall(b)";
/// Reads everything that each address sends, and fails if one sends nothing.
const ASK: &str = "import socket, sys
for ip in sys.argv[1:]:
  c = socket.create_connection((ip, 8080), 20)
  n = 0
  while b := c.recv(65536): n += len(b)
  assert n > 0";

/// Drops all packets on the link between the machines that come from a pod's address or go to one.
pub(crate) fn forbid_plain(link: &str) {
    run("nft add table ip plain");
    // This has to see them as they are on the link: before any translation, and after all of them.
    for (chain, way, at) in [("prerouting", "iifname", "raw"), ("postrouting", "oifname", "300")] {
        let hook = format!("{{ type filter hook {chain} priority {at} ; }}");
        run(&format!("nft add chain ip plain {chain} {hook}"));
        for end in ["saddr", "daddr"] {
            run(&format!("nft add rule ip plain {chain} {way} {link} ip {end} 10.0.0.0/8 drop"));
        }
    }
}

/// The first connection that a pod accepts: it runs some time before it listens.
fn connect(pod: Ipv4Addr) -> TcpStream {
    until(&format!("{pod} listens"), || TcpStream::connect((pod, 8080)))
}

/// Checks that two nodes with these backends reach each other's pods, before and after their link was down. With
/// `is_relayed`, neither can dial the other.
fn reach_each_other(here: Backend, there: Backend, is_relayed: bool) {
    with_machine(&[PYTHON], move |machine| {
        let machines = TwoMachines::unjoined(
            machine,
            machine.builder().nodes(|nodes| nodes.network_backend(here)),
        );
        let cluster = &machines.cluster;
        machines.on_far(|| forbid_plain("eth0"));
        forbid_plain("far");
        if is_relayed {
            for chain in ["prerouting", "postrouting"] {
                run(&format!("nft add rule ip plain {chain} tcp dport 10250-10279 drop"));
                run(&format!("nft add rule ip plain {chain} udp dport 51820 drop"));
            }
        }

        let join = || {
            machines
                .join(machines.worker("far").node(|node| node.network_backend(there.clone())), None)
        };
        join().unwrap();
        let none: &[&str] = &[];
        let far_ones = [("c", "far", SERVE), ("bulk", "far", BULK), ("echo", "far", ECHO)];
        let placed = [&[("a", "node-1", SERVE)][..], &far_ones].concat();
        let pods = placed.iter().map(|(name, node, program)| pod(name, node, name, program, none));
        cluster.apply(&pods.collect::<String>());
        cluster.apply(&["a", "c"].map(service).concat());
        let [a, c, bulk, echo] = ["a", "c", "bulk", "echo"].map(|name| cluster.pod_ip(name));
        let [to_a, to_c] = ["a", "c"].map(|name| cluster.cluster_ip(name));

        let hear_both = || {
            for at in [SocketAddr::from((c, 8080)), (to_c, 80).into()] {
                answers(at, &["c"]);
            }
            for at in [SocketAddr::from((a, 8080)), (to_a, 80).into()] {
                machines.on_far(|| answers(at, &["a"]));
            }
        };
        hear_both();
        // More than fits into any queue, in packets of the largest size.
        let mut stream = connect(bulk);
        let mut all = Vec::new();
        stream.read_to_end(&mut all).unwrap();
        assert_eq!(all.len(), 3_000_000);
        // A connection survives a restart of the agents that carry its packets.
        let mut held = connect(echo);
        held.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut say = |text: &[u8; 4]| {
            let mut heard = [0; 4];
            held.write_all(text).unwrap();
            held.read_exact(&mut heard).unwrap();
            assert_eq!(&heard, text);
        };
        say(b"once");
        machines.stop_worker();
        machines.on_far(|| answers((to_c, 80).into(), &["c"]));
        join().unwrap();
        say(b"more");
        // From pod to pod.
        let clients = [("from-here", "node-1", vec![c, bulk]), ("from-there", "far", vec![a])];
        cluster.run(&clients.map(|(name, node, at)| pod(name, node, "client", ASK, &at)).concat());

        // Somebody deletes the interfaces between the nodes. They come back when one of the nodes changes.
        let links = run("ip -o link");
        let names = links.lines().filter_map(|line| line.split([' ', ':']).nth(2));
        let is_between = |name: &&str| name.starts_with("qtun-") || name.starts_with("qwg-");
        let between: Vec<&str> = names.filter(is_between).collect();
        assert!(!between.is_empty(), "{links}");
        for name in between {
            run(&format!("ip link delete {name}"));
        }
        run("ip link set far down");
        cluster.until_condition("Ready", false);
        run("ip link set far up");
        hear_both();
        cluster.until_condition("Ready", true);

        machines.stop();
        until("the agents' interface goes with them", || !run("ip link").contains("qtun-"));
        let links = run("ip link");
        assert!(!links.contains("quorate-") && !links.contains("qwg-"), "{links}");
    });
}

#[test]
fn agents_carry_packets_where_one_of_two_machines_has_no_wireguard() {
    let Some(()) = on_path(&["nft"]) else { return };
    reach_each_other(Backend::Auto, Backend::Tls, false);
}

#[test]
fn a_server_relays_packets_between_nodes_that_cannot_dial_each_other() {
    let Some(()) = on_path(&["nft"]) else { return };
    reach_each_other(Backend::Auto, Backend::Auto, true);
}

#[test]
fn wireguard_connects_nodes_or_is_reported_as_missing() {
    let Some(()) = on_path(&["nft"]) else { return };
    let (asked, told) = channel();
    with_machine(&[], move |machine| {
        let builder = machine
            .builder()
            .network(|network| network.pod_networks(true))
            .nodes(|nodes| nodes.network_backend(Backend::WireGuard));
        let started = BlockingCluster::start(&machine.runtime, builder);
        if let Some(cluster) = require_wireguard(started) {
            cluster.shutdown();
            asked.send(()).unwrap();
        }
    });
    if told.recv().is_ok() {
        reach_each_other(Backend::WireGuard, Backend::Auto, false);
    }
}
