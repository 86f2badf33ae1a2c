//! A machine with two pods, and a neighbour that also stands for another node.

use quorate_pod_network::{PodNetwork, Subnet};
use quorate_test_support::netns;
use std::collections::BTreeMap;
use std::fs::File;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

/// Runs a shell script in the caller's namespaces, and returns its output.
pub(crate) fn sh(script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).output().unwrap();
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

pub(crate) fn range(text: &str) -> Subnet {
    text.parse().unwrap()
}

/// A network namespace that accepts connections on some ports.
pub(crate) struct Place {
    pub(crate) namespace: File,
    _listeners: [TcpListener; 3],
}

impl Place {
    pub(crate) fn new() -> Self {
        Self::of(netns::create())
    }

    fn of(namespace: File) -> Self {
        let listen = |port: u16| TcpListener::bind(("0.0.0.0", port)).unwrap();
        let _listeners = netns::inside(&namespace, || [80, 10_250, 30_500].map(listen));
        Self { namespace, _listeners }
    }

    /// Another machine, behind a new interface of the caller's. They have the addresses `net`.2 and `net`.1.
    pub(crate) fn neighbour(interface: &str, net: &str) -> Self {
        Self::of(netns::neighbour(interface, net))
    }

    pub(crate) fn inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        netns::inside(&self.namespace, work)
    }

    pub(crate) fn sh(&self, script: &str) -> String {
        self.inside(|| sh(script))
    }

    #[track_caller]
    pub(crate) fn reaches(&self, address: &str) -> TcpStream {
        let connected = self.connect(address, Duration::from_secs(20));
        assert!(connected.is_ok(), "{address}: {connected:?}\n{}", rules());
        connected.unwrap()
    }

    #[track_caller]
    pub(crate) fn misses(&self, address: &str) {
        let connected = self.connect(address, Duration::from_millis(200));
        assert!(connected.is_err(), "{address} is reached\n{}", rules());
    }

    fn connect(&self, address: &str, timeout: Duration) -> std::io::Result<TcpStream> {
        let address: SocketAddr = address.parse().unwrap();
        self.inside(|| TcpStream::connect_timeout(&address, timeout))
    }
}

/// All rules of the caller's namespace.
pub(crate) fn rules() -> String {
    sh("nft --stateless list ruleset; iptables-legacy-save | grep -v '^[#:]' || true")
}

pub(crate) struct World {
    pub(crate) network: PodNetwork,
    /// At 10.77.1.2 and 10.77.1.3.
    pub(crate) pods: [Place; 2],
    /// At 192.168.7.2, behind the default route. It has a route to the pods, and comes from the pod 10.77.2.2 when it
    /// connects to the second one or to the gateway.
    pub(crate) neighbour: Place,
    machine: Place,
}

impl World {
    pub(crate) fn new() -> Self {
        // A namespace inherits this setting.
        sh("echo 0 >/proc/sys/net/ipv4/ip_forward");
        let neighbour = Place::neighbour("lan", "192.168.7");
        sh("ip route add default via 192.168.7.2");
        neighbour.sh("ip address add 10.77.2.2/32 dev lo
            ip route add 10.77.1.2 via 192.168.7.1
            for to in 1 3; do ip route add 10.77.1.$to via 192.168.7.1 src 10.77.2.2; done");
        let network = PodNetwork::open(range("10.77.1.0/24")).unwrap();
        network.reach(&BTreeMap::from([(range("10.77.2.0/24"), [192, 168, 7, 2].into())])).unwrap();
        let pods = [2, 3].map(|last| {
            let pod = Place::new();
            network.connect(&pod.namespace, [10, 77, 1, last].into()).unwrap();
            pod
        });
        Self { network, pods, neighbour, machine: Place::of(netns::current()) }
    }

    /// Asserts that pods reach everything, and are reached.
    #[track_caller]
    pub(crate) fn pods_work(&self) {
        for to in ["10.77.1.1", "192.168.7.1", "10.77.1.3", "10.77.2.2", "192.168.7.2"] {
            self.pods[0].reaches(&format!("{to}:80"));
        }
        for to in ["10.77.1.1", "10.77.1.2", "10.77.1.3"] {
            self.neighbour.reaches(&format!("{to}:80"));
        }
        self.machine.reaches("10.77.1.2:80");
    }

    /// Ends the pods and closes the network.
    pub(crate) fn close(&self) {
        for last in [2, 3] {
            self.network.release([10, 77, 1, last].into()).unwrap();
        }
        self.network.close().unwrap();
    }
}

/// Asserts that the caller's namespace has no trace of pod networks.
#[track_caller]
pub(crate) fn nothing_is_left() {
    let left = rules() + &sh("ip address; ip route show table all");
    assert!(!["quorate", "10.77.", "qr0a"].iter().any(|it| left.contains(it)), "{left}");
    assert_eq!(sh("sort -u /proc/sys/net/ipv4/conf/*/forwarding"), "0\n");
    assert_eq!(close_wait_timeout(), "60\n");
}

pub(crate) fn close_wait_timeout() -> String {
    sh("cat /proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait")
}
