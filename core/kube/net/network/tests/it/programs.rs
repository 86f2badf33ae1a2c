//! Services and DNS beside programs of the machine that listen on the same ports.

use super::machine::{on_machine, run};
use super::pod::{Call, PORT, Pod, client, hear};
use super::world::{WEB, World, address, answer, network};
use quorate_network::{ProxyMode, is_local};
use quorate_pod_network::{DnsRedirect, ServiceRules, Subnet};
use quorate_test_support::{on_path, until};
use serde_json::json;
use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, TcpStream, UdpSocket};

/// A program that listens on a port of all addresses.
struct Program(TcpListener, UdpSocket);

impl Program {
    fn on(port: u16) -> Self {
        let everywhere = (Ipv4Addr::UNSPECIFIED, port);
        let program =
            Self(TcpListener::bind(everywhere).unwrap(), UdpSocket::bind(everywhere).unwrap());
        program.0.set_nonblocking(true).unwrap();
        program.1.set_nonblocking(true).unwrap();
        program
    }

    fn was_called(&self) -> bool {
        self.0.accept().is_ok() || self.1.recv(&mut [0; 8]).is_ok()
    }
}

/// Whether a connection is refused. Sends a datagram, too.
fn is_refused(address: SocketAddrV4) -> bool {
    let _ = client(address).send(b"?");
    TcpStream::connect(address).is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

/// Waits until the kernel has this many redirections to the proxy at an address.
fn until_redirected(address: Ipv4Addr, count: usize) {
    let target = format!(": {address} . ");
    until("the proxy listens", || run("nft list ruleset").matches(&target).count() == count);
}

#[test]
fn no_program_of_the_machine_answers_for_a_service_whichever_starts_first() {
    let Some(()) = on_path(&["nft"]) else { return };
    for (filters_bridges, is_first) in [(false, true), (true, false)] {
        on_machine(move || {
            let early = is_first.then(|| Program::on(WEB.port()));
            let (login, other) = (Program::on(22), SocketAddrV4::new(*WEB.ip(), 22));
            let mut world = World::new((ProxyMode::Nftables, filters_bridges), &["a", "b"]);
            let everybody = |world: &World, check: fn()| {
                check();
                world.pods[&'b'].visit(check);
            };
            everybody(&world, || assert!(is_refused(WEB), "there are no rules yet"));

            world.serve(json!({}));
            until_redirected(*WEB.ip(), 2);
            let web = early.unwrap_or_else(|| Program::on(WEB.port()));
            everybody(&world, || assert!(is_refused(WEB)));
            assert!(is_refused(other) && world.pods[&'b'].visit(|| is_refused(other)));

            // Only the proxy serves an affinity without a time.
            let config = json!({ "clientIP": { "timeoutSeconds": 0 } });
            world.serve(json!({ "sessionAffinity": "ClientIP", "sessionAffinityConfig": config }));
            world.behind("a");
            everybody(&world, || answer(WEB, "a"));
            let client = world.pods[&'b'].visit(|| client(WEB));
            hear(&client, 'a');

            world.restart(|| assert!(is_refused(WEB)));
            world.namespace("shop");
            world.serve(json!({}));
            world.behind("b");
            world.listed();
            // The flow leaves the former proxy.
            hear(&client, 'b');
            assert!(!web.was_called() && !login.was_called());
        });
    }
}

#[test]
fn a_program_of_the_machine_can_be_the_endpoint_of_a_service_with_its_port() {
    on_machine(|| {
        let exporter = TcpListener::bind((Ipv4Addr::UNSPECIFIED, WEB.port())).unwrap();
        let world = World::new((ProxyMode::Nftables, false), &["a"]);
        run("ip address add 192.168.77.1/32 dev lo");
        world.serve(json!({}));
        world.put(json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "addressType": "IPv4", "endpoints": [{ "addresses": ["192.168.77.1"] }],
            "ports": [{ "name": "tcp", "port": WEB.port(), "protocol": "TCP" }],
            "metadata": { "name": "web-1", "namespace": "shop", "labels": { "kubernetes.io/service-name": "web" } } }));
        world.settled(1);
        let called = || {
            let (stream, from) = exporter.accept().unwrap();
            assert_eq!(stream.local_addr().unwrap().to_string(), "192.168.77.1:80");
            from.ip()
        };
        let _call = world.pods[&'a'].visit(|| TcpStream::connect(WEB).unwrap());
        assert_eq!(called(), address('a'));
        until("the proxy listens", || TcpStream::connect(WEB).is_ok());
        called();
    });
}

#[test]
fn all_services_share_a_few_ports() {
    let Some(()) = on_path(&["nft"]) else { return };
    on_machine(|| {
        let world = World::new((ProxyMode::Nftables, false), &[]);
        let all: Vec<Ipv4Addr> = (1..=30).map(|host| [10, 77, 131, host].into()).collect();
        for ip in &all {
            let spec =
                json!({ "clusterIP": ip.to_string(), "ports": [{ "port": 80 }, { "port": 443 }] });
            world.put(json!({ "apiVersion": "v1", "kind": "Service", "spec": spec,
                "metadata": { "name": format!("s{}", ip.octets()[3]), "namespace": "shop" } }));
            // Sockets that are opened at the same time may each get a new port.
            until_redirected(*ip, 2);
        }
        let table = fs::read_to_string("/proc/thread-self/net/tcp").unwrap();
        let sockets = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        let ports = sockets.filter(|fields| fields[3] == "0A").map(|fields| &fields[1][9..]);
        let ports: BTreeSet<&str> = ports.collect();
        assert!(ports.len() <= 3 && !ports.contains("0050"), "{ports:?}");
    });
}

#[test]
fn a_second_proxy_takes_over_when_the_first_one_ends() {
    on_machine(|| {
        let world = World::new((ProxyMode::Nftables, false), &["a"]);
        let first = ServiceRules::open(Subnet::new(*WEB.ip(), 16)).unwrap().unwrap();
        world.namespace("shop");
        run("ip address add 192.168.77.1/32 dev lo");
        world.serve(json!({ "externalIPs": ["192.168.77.1"] }));
        world.behind("a");
        world.listed();
        answer(SocketAddrV4::new([192, 168, 77, 1].into(), WEB.port()), "a");
        assert!(is_refused(WEB), "it does not listen on the port of the Service");
        drop(first);
        answer(WEB, "a");
    });
}

#[test]
fn dns_queries_reach_the_current_server_of_the_node_and_never_that_of_the_machine() {
    let Some(()) = on_path(&["nft"]) else { return };
    on_machine(|| {
        let machines = Program::on(53);
        let network = network(1);
        let (pod, dns) = (Pod::start("a"), SocketAddrV4::new([10, 77, 1, 1].into(), 53));
        network.connect(pod.namespace(), address('a')).unwrap();
        // These keep their sockets from one server to the next.
        let clients = [client(dns), pod.visit(|| client(dns))];
        for port in [PORT, PORT + 1] {
            let at = SocketAddrV4::new(*dns.ip(), port);
            let server = (TcpListener::bind(at).unwrap(), UdpSocket::bind(at).unwrap());
            let redirect = DnsRedirect::open(network.bridge(), at).unwrap();
            assert!(redirect.is_in_force());
            for client in &clients {
                client.send(b"?").unwrap();
                let (_, from) = server.1.recv_from(&mut [0; 8]).unwrap();
                server.1.send_to(b"!", from).unwrap();
                until("the answer comes from port 53", || client.recv(&mut [0; 8]).is_ok());
            }
            pod.visit(|| TcpStream::connect(dns).unwrap());
            drop((server, redirect));
            assert!(pod.visit(|| Call::to(dns).is_err()));
        }
        assert!(!machines.was_called());
        network.release(address('a')).unwrap();
        network.close().unwrap();
        assert!(!run("nft list ruleset").contains("quorate-10-77"));
    });
}

#[test]
fn an_address_that_can_be_bound_is_not_therefore_local() {
    on_machine(|| {
        run("ip link add name lan up type bridge");
        run("ip address add 192.168.77.1/24 dev lan");
        fs::write("/proc/sys/net/ipv4/ip_nonlocal_bind", "1").unwrap();
        let local = [1, 2].map(|host| is_local([192, 168, 77, host].into()));
        assert_eq!(local, [true, false]);
    });
}
