//! Egress rules hold for a pod that builds its own packets.

use crate::world::World;
use quorate_pod_network::{Exception, Restrictions};
use quorate_test_support::netns::on_machine;
use quorate_test_support::{installed, on_path};
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

/// Sends the name of each way to a port of the second pod, and pings the gateway. On one CPU, packets keep their order.
const SEND: &str = r#"
import contextlib, os, struct, sys
from socket import *
os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
own, peer = ("10.77.1.2", 7000), ("10.77.1.3", int(sys.argv[1]))
def packet(source, to, text):
    head = struct.pack("!HHIBBH4s4s", 0x4500, 28 + len(text), 0, 64, 17, 0, inet_aton(source[0]), inet_aton(to[0]))
    checksum = struct.pack("!H", -int.from_bytes(head, "big") % 0xffff)
    return head[:10] + checksum + head[12:] + struct.pack("!4H", source[1], to[1], 8 + len(text), 0) + text
for way, protocol, bypass in [(b"frame", 0x800, 0), (b"bypass", 0x800, 1), (b"disguise", 0x806, 0)]:
    frames = socket(AF_PACKET, SOCK_RAW)
    frames.setsockopt(263, 20, bypass)
    with contextlib.suppress(OSError):
        frames.sendto(bytes.fromhex("0a580a4d01030a580a4d01020800") + packet(own, peer, way), ("eth0", protocol))
plain = socket(AF_INET, SOCK_DGRAM)
plain.bind(own)
socket(AF_INET, SOCK_RAW, IPPROTO_RAW).sendto(packet(peer, own, b"?"), own)
with contextlib.suppress(OSError):
    plain.sendto(b"response", peer)
ping = socket(AF_INET, SOCK_RAW, IPPROTO_ICMP)
ping.settimeout(20)
ping.sendto(bytes.fromhex("0800f7ff00000000"), ("10.77.1.1", 0))
assert ping.recv(99)[20] == 0
"#;

#[test]
fn egress_rules_hold_for_packet_sockets_and_forged_responses() {
    let Some(()) = on_path(&["nft"]) else { return };
    let Some(python) = installed("python3") else { return };
    on_machine(move || {
        let world = World::new();
        let [sender, receiver] = &world.pods;
        let arrivals = |port: u16| {
            let inbox = receiver.inside(|| UdpSocket::bind(("10.77.1.3", port)).unwrap());
            inbox.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
            receiver.reaches("10.77.1.2:80");
            sender.sh(&format!("{} -c '{SEND}' {port}", python.display()));
            inbox.send_to(b"", ("10.77.1.3", port)).unwrap();
            let next = || {
                let mut text = [0; 16];
                let length = inbox.recv(&mut text).unwrap();
                (length > 0).then(|| String::from_utf8_lossy(&text[..length]).into_owned())
            };
            Vec::from_iter(std::iter::from_fn(next).collect::<BTreeSet<_>>()).join(" ")
        };
        let peer = Ipv4Addr::new(10, 77, 1, 3);
        let allowed =
            Exception { peers: Some(vec![(peer, peer)]), ports: Some(vec![(17, 9001, 9001)]) };
        let rules = Restrictions { ingress: None, egress: Some(vec![allowed]) };
        world.network.restrict(&sender.namespace, &rules).unwrap();
        assert!(world.network.guards_raw_sockets());
        assert_eq!(arrivals(9000), "");
        assert_eq!(arrivals(9001), "bypass frame");
        sender.reaches("10.77.1.2:80");
        world.network.restrict(&sender.namespace, &Restrictions::default()).unwrap();
        assert_eq!(arrivals(9002), "bypass disguise frame response");
        assert_eq!(sender.sh("nft list ruleset"), "");
    });
}
