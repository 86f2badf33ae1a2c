//! A cluster on a machine whose own programs listen on the ports of DNS and of the API.

use super::cluster::{PYTHON, pod};
use super::machine::with_machine;
use quorate::types::GroupKind;
use quorate_test_support::netns::run;
use quorate_test_support::on_path;
use std::net::{TcpListener, UdpSocket};

/// Succeeds as soon as the API answers at a name, with a certificate for that name.
const CALL_API: &str = r#"import socket, ssl, sys, time
tls = ssl.create_default_context(cafile="/var/run/secrets/kubernetes.io/serviceaccount/ca.crt")
for _ in range(100):
    try: tls.wrap_socket(socket.create_connection((sys.argv[1], 443), 5), server_hostname=sys.argv[1]); sys.exit()
    except OSError as error: last = error; time.sleep(0.2)
sys.exit(str(last))"#;

/// A DNS server and a web server that never answer.
fn servers() -> (UdpSocket, [TcpListener; 2]) {
    let listeners = ["0.0.0.0:53", "0.0.0.0:443"].map(|at| TcpListener::bind(at).unwrap());
    (UdpSocket::bind("0.0.0.0:53").unwrap(), listeners)
}

#[test]
fn pods_find_the_api_beside_servers_on_its_ports_whichever_starts_first() {
    let Some(()) = on_path(&["nft"]) else { return };
    with_machine(&[PYTHON], |machine| {
        let early = servers();
        let cluster =
            machine.start(machine.builder().network(|network| network.pod_networks(true)));
        let api = cluster.runtime.block_on(cluster.serve_pods()).unwrap();
        let call = |name: &str| {
            cluster.run(&pod(name, "node-1", name, CALL_API, &["kubernetes.default"]));
        };
        call("first");
        drop(early);
        call("second");
        let _late = servers();

        cluster.delete_workloads();
        drop(api);
        cluster.shutdown();
        assert!(!run("nft list ruleset").contains("-dns-"));
    });
}

#[test]
fn a_pod_that_has_ended_does_not_keep_the_network_after_a_shutdown() {
    let Some(()) = on_path(&["nft"]) else { return };
    with_machine(&[PYTHON], |machine| {
        let cluster =
            machine.start(machine.builder().network(|network| network.pod_networks(true)));
        cluster.run(&pod("job", "node-1", "job", "pass", &["once"]));
        cluster.shutdown();
        assert!(!run("nft list ruleset").contains("-dns-"));
        assert!(!run("ip link").contains("quorate-"));
    });
}

#[test]
fn with_a_shared_network_a_taken_dns_port_is_an_event_of_the_node() {
    with_machine(&[], |machine| {
        let _servers = servers();
        let cluster = machine.start(machine.builder());
        cluster.wait_for("the node has an event", |snapshot| {
            let mut events = snapshot.objects(&GroupKind::new("", "Event"));
            events.find(|event| {
                let is = |field, text: &str| event.pointer(field).is_some_and(|it| it == text);
                is("/reason", "AddressUnavailable") && is("/involvedObject/name", "node-1")
            })
        });
        cluster.shutdown();
    });
}
