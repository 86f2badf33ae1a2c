//! Pods of one machine.

use quorate_pod_network::{Error, PodNetwork, ServiceRules, Subnet};
use quorate_test_support::netns::inside;
use quorate_test_support::netns::{Host, on_machine, run};
use quorate_test_support::{on_path, until};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(5);

fn open(node: u8) -> PodNetwork {
    PodNetwork::open(Subnet::new([10, 77, node, 0].into(), 24)).unwrap()
}

fn address(node: u8, pod: u8) -> Ipv4Addr {
    [10, 77, node, pod].into()
}

/// A pod that sends its name to every client on port 80 until it is dropped.
struct Pod {
    host: Option<Host>,
    stop: Arc<AtomicBool>,
}

impl Pod {
    fn start(name: &'static str) -> Self {
        let (stop, (ready, is_ready)) = (Arc::new(AtomicBool::new(false)), channel());
        let stopped = Arc::clone(&stop);
        let host = Host::run(move || {
            let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 80)).unwrap();
            ready.send(()).unwrap();
            while let Ok((mut client, _)) = listener.accept() {
                if stopped.load(Ordering::SeqCst) {
                    return;
                }
                client.write_all(name.as_bytes()).unwrap();
            }
        });
        is_ready.recv().unwrap();
        Self { host, stop }
    }

    fn namespace(&self) -> &File {
        &self.host.as_ref().unwrap().namespace
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        // A last connection wakes the thread that waits in `accept`.
        let _ = said_to(self, Ipv4Addr::LOCALHOST);
        if let Some(host) = self.host.take() {
            host.ended();
        }
    }
}

/// The text that a server at this address sends to the caller.
fn said(address: impl Into<SocketAddr>) -> Result<String, ErrorKind> {
    let mut text = String::new();
    let connected = TcpStream::connect_timeout(&address.into(), TIMEOUT);
    let read = connected.and_then(|mut stream| stream.read_to_string(&mut text));
    read.map(|_| text).map_err(|error| error.kind())
}

/// The same from within a pod.
fn said_to(pod: &Pod, address: Ipv4Addr) -> Result<String, ErrorKind> {
    inside(pod.namespace(), || said((address, 80)))
}

#[test]
fn pods_that_listen_at_the_same_port_are_each_reached_at_their_own_address() {
    let Some(()) = on_path(&["iptables"]) else { return };
    on_machine(|| {
        let (here, there) = (open(1), open(2));
        let (a, b, c) = (Pod::start("a"), Pod::start("b"), Pod::start("c"));
        for _ in 0..2 {
            here.connect(a.namespace(), address(1, 2)).unwrap();
            here.connect(b.namespace(), address(1, 3)).unwrap();
            there.connect(c.namespace(), address(2, 2)).unwrap();
        }
        let interfaces = run("ip -details link show type veth");
        assert!(interfaces.contains("numtxqueues 1 "), "waits for others: {interfaces}");
        // Docker does the same.
        run("iptables -P FORWARD DROP");
        here.keep().unwrap();
        for (pod, name) in [(address(1, 2), "a"), (address(1, 3), "b"), (address(2, 2), "c")] {
            assert_eq!(said((pod, 80)).as_deref(), Ok(name));
            for from in [&a, &b, &c] {
                assert_eq!(said_to(from, pod).as_deref(), Ok(name), "to {pod}");
            }
        }
        // Pods reach a program that listens on a Service's address through their gateway.
        let service = TcpListener::bind((Ipv4Addr::new(10, 77, 130, 9), 80)).unwrap();
        let answer = std::thread::spawn(move || service.accept().unwrap().0.write_all(b"service"));
        assert_eq!(said_to(&c, [10, 77, 130, 9].into()).as_deref(), Ok("service"));
        answer.join().unwrap().unwrap();
    });
}

#[test]
fn a_pod_that_comes_back_has_its_address_again_and_one_that_ends_leaves_nothing() {
    on_machine(|| {
        let network = open(1);
        let ports = || run("ip -o link show type veth").lines().count();
        for round in 0..3 {
            let pod = Pod::start("again");
            network.connect(pod.namespace(), address(1, 2)).unwrap();
            assert_eq!(said((address(1, 2), 80)).as_deref(), Ok("again"), "round {round}");
            // The next pod starts before the kernel has cleaned up this one.
        }
        let moved = Pod::start("moved");
        network.connect(moved.namespace(), address(1, 2)).unwrap();
        network.connect(moved.namespace(), address(1, 5)).unwrap();
        assert_eq!(said((address(1, 5), 80)).as_deref(), Ok("moved"));
        assert_eq!(ports(), 1, "the former address is gone with its interface");
        drop(moved);
        until("its interface goes with it", || ports() == 0);
        network.close().unwrap();
    });
}

#[test]
#[allow(clippy::disallowed_methods, reason = "says how long it takes, and demands nothing")]
fn many_pods_are_connected_at_once() {
    on_machine(|| {
        let network = open(1);
        let pods: Vec<Pod> = (0..40).map(|_| Pod::start("one")).collect();
        let begun = std::time::Instant::now();
        std::thread::scope(|scope| {
            for (pod, number) in pods.iter().zip(2..) {
                let network = &network;
                scope.spawn(move || network.connect(pod.namespace(), address(1, number)).unwrap());
            }
        });
        println!("{:?} for each of {} pods", begun.elapsed() / 40, pods.len());
        for (_, number) in pods.iter().zip(2..) {
            assert_eq!(said((address(1, number), 80)).as_deref(), Ok("one"));
        }
        // `release` takes effect at once, and a second call does nothing.
        for _ in 0..2 {
            network.release(address(1, 2)).unwrap();
        }
        assert!(said((address(1, 2), 80)).is_err());
    });
}

#[test]
fn a_range_that_something_else_routes_is_not_taken() {
    let Some(()) = on_path(&["nft"]) else { return };
    on_machine(|| {
        run("ip link add other type bridge");
        run("ip link set other up");
        run("ip address add 10.77.200.1/24 dev other");
        let refused = PodNetwork::open(Subnet::new([10, 77, 1, 0].into(), 24)).unwrap_err();
        assert!(matches!(&refused, Error::Routed { device, .. } if device == "other"), "{refused}");
        let next = PodNetwork::open(Subnet::new([10, 78, 1, 0].into(), 24)).unwrap();
        // An agent that restarts finds its own network.
        PodNetwork::open(Subnet::new([10, 78, 1, 0].into(), 24)).unwrap();
        next.hold([10, 78, 1, 9].into()).unwrap();
        TcpListener::bind((Ipv4Addr::new(10, 78, 1, 9), 0)).unwrap();
        next.release([10, 78, 1, 9].into()).unwrap();
        next.release([10, 78, 1, 9].into()).unwrap();
        TcpListener::bind((Ipv4Addr::new(10, 78, 1, 9), 0)).unwrap_err();
        // The machine's own namespace is not accepted as a pod's.
        let own = File::open("/proc/thread-self/ns/net").unwrap();
        next.connect(&own, [10, 78, 1, 9].into()).unwrap_err();
        next.close().unwrap();
        assert!(!run("ip link").contains("quorate-10-78"), "nothing is left of an empty network");
        assert!(!run("nft list ruleset").contains("quorate-10-78"));
    });
}

#[test]
fn an_abandoned_network_is_removed_once_its_range_is_free() {
    let Some(()) = on_path(&["nft"]) else { return };
    on_machine(|| {
        run("ip link add lan type bridge");
        run("ip address add 192.168.9.1/24 dev lan");
        run("ip link set lan up");
        let others = Subnet::new([10, 77, 3, 0].into(), 24);
        open(1).reach(&BTreeMap::from([(others, [192, 168, 9, 2].into())])).unwrap();
        let pod = Pod::start("left");
        open(1).connect(pod.namespace(), address(1, 2)).unwrap();
        let is_there = || run("ip link").contains("quorate-10-77");
        PodNetwork::remove_abandoned(|_| false).unwrap();
        assert!(is_there(), "a pod uses it");
        assert_eq!(said((address(1, 2), 80)).as_deref(), Ok("left"));
        drop(ServiceRules::open(Subnet::new(address(0, 0), 16)).unwrap());
        drop(pod);
        until("its interface goes", || run("ip -o link show type veth").is_empty());
        PodNetwork::remove_abandoned(|first| first == Ipv4Addr::new(10, 77, 0, 0)).unwrap();
        assert!(is_there(), "the range is somebody's");
        PodNetwork::remove_abandoned(|_| false).unwrap();
        assert!(!is_there() && !run("ip route").contains("10.77"));
        assert!(!run("nft list ruleset").contains("quorate-10-77"));
    });
}
