//! The guarantees of Services, whether the kernel or the proxy serves them.

use super::machine::{inside, on_machine, run};
use super::pod::{Call, PORT, Pod, ask, client, handshake, hear};
use super::segment::{self, resets};
use super::world::{
    MACHINE, NODE_PORT, SETUPS, WEB, World, address, answer, in_all_setups, neighbour, network,
};
use quorate_network::ProxyMode;
use quorate_test_support::{on_path, until};
use serde_json::json;
use std::fs;
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, TcpStream};

#[test]
fn ready_pods_serve_all_clients_and_open_connections_persist() {
    in_all_setups(|setup| {
        let world = World::new(setup, &["a", "b", "c"]);
        world.serve(json!({}));
        world.behind("abc");
        world.settled(2);
        answer(WEB, "abc");
        for pod in world.pods.values() {
            // The pod itself is included.
            pod.visit(|| answer(WEB, "abc"));
        }
        let connected = |name: char| {
            std::iter::repeat_with(|| Call::to(WEB).unwrap()).find(|it| it.name == name).unwrap()
        };
        let mut calls = [connected('c'), world.pods[&'a'].visit(|| connected('c'))];
        world.behind("ab");
        answer(WEB, "ab");
        world.pods[&'c'].visit(|| answer(WEB, "ab"));
        world.behind("b");
        answer(WEB, "b");
        // No pod is ready, but one still serves.
        world.behind("C");
        answer(WEB, "c");
        world.behind("");
        world.settled(0);
        answer(WEB, "");
        assert!(calls.iter_mut().all(Call::answers), "they are open since before");
        world.behind("bc");
        answer(WEB, "bc");
        assert!(calls.iter_mut().all(Call::answers));
        until("connections are counted", || world.proxy.stats().forwarded > 0);
    });
}

#[test]
fn services_answer_while_their_proxy_is_gone_and_while_the_next_one_learns_of_them() {
    let Some(()) = on_path(&["nft"]) else { return };
    for is_protected in [true, false] {
        on_machine(move || {
            if !is_protected {
                // As before Linux 6.9.
                run("nft add table ip quorate-10-77-services");
            }
            let mut world = World::new((ProxyMode::Nftables, false), &["a", "b"]);
            let publish = |world: &World| {
                world.namespace("shop");
                world.node("here", "10.77.1.1");
            };
            publish(&world);
            world.serve(json!({}));
            world.listed();
            world.behind("a");
            world.settled(2);
            answer(WEB, "a");
            let who = || Call::to(WEB).unwrap().name;
            world.restart(|| assert!((0..100).all(|_| who() == 'a')));
            // All objects are sent before the listing is marked as complete.
            publish(&world);
            let ports = json!([{ "containerPort": PORT, "hostPort": 30081 }]);
            world.put(json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "b", "namespace": "shop" },
                "spec": { "nodeName": "here", "containers": [{ "name": "b", "ports": ports }] },
                "status": { "phase": "Running", "podIP": address('b').to_string() } }));
            world.serve(json!({}));
            world.behind("b");
            assert!((0..300).all(|_| who() == 'a'));
            world.listed();
            until("b answers", || who() == 'b');
            world.settled(3);
            answer(WEB, "b");
            if !is_protected {
                // Reloading a firewall does this.
                run("nft flush ruleset");
                until("the rules are back", || run("nft list ruleset").contains("10.77.130.1"));
            }
        });
    }
}

#[test]
fn a_pod_keeps_its_address_unless_it_calls_itself() {
    for setup in SETUPS.into_iter().filter(|(mode, _)| *mode == ProxyMode::Nftables) {
        on_machine(move || {
            let mut world = World::new(setup, &["a", "b"]);
            let direct = SocketAddrV4::new(address('a'), PORT);
            let mut before = world.pods[&'b'].visit(|| Call::to(direct).unwrap());
            world.serve(json!({}));
            world.behind("a");
            world.settled(2);
            let call = |from: char, to| world.pods[&from].visit(|| Call::to(to).unwrap());
            let mut calls = [call('b', WEB), call('b', direct), call('a', WEB)];
            let node = Ipv4Addr::new(10, 77, 1, 1);
            assert_eq!(calls.each_mut().map(Call::seen_as), [address('b'), address('b'), node]);
            let client = world.pods[&'b'].visit(|| client(WEB));
            hear(&client, 'a');
            assert!(before.answers(), "it is older than the rules");
            world.restart(|| assert!(calls.iter_mut().all(Call::answers)));
        });
    }
}

#[test]
fn session_affinity_lasts_as_long_as_the_pod() {
    in_all_setups(|setup| {
        let world = World::new(setup, &["a", "b", "c", "d"]);
        world.serve(json!({ "sessionAffinity": "ClientIP" }));
        world.behind("abcd");
        world.settled(2);
        until("it answers", || Call::to(WEB).is_ok());
        let kept = || {
            let first = Call::to(WEB).unwrap().name;
            assert!((0..30).all(|_| Call::to(WEB).unwrap().name == first));
            first
        };
        for pod in world.pods.values() {
            pod.visit(kept);
        }
        let first = kept();
        let others: String = "abcd".chars().filter(|name| *name != first).collect();
        world.behind(&others);
        until("another one answers", || Call::to(WEB).unwrap().name != first);
        assert_ne!(kept(), first);
    });
}

#[test]
fn a_udp_flow_lasts_as_long_as_its_pod() {
    in_all_setups(|setup| {
        let world = World::new(setup, &["a", "b"]);
        world.serve(json!({}));
        world.behind("a");
        world.settled(2);
        let client = client(WEB);
        hear(&client, 'a');
        world.behind("ab");
        world.settled(2);
        assert!((0..20).filter_map(|_| ask(&client)).all(|heard| heard == "a?"));
        // The client continues from the same port.
        world.behind("b");
        hear(&client, 'b');
        world.pods[&'a'].visit(|| answer(WEB, "b"));
    });
}

#[test]
fn a_packet_that_comes_too_late_ends_no_connection() {
    for setup in SETUPS.into_iter().filter(|(mode, _)| *mode == ProxyMode::Nftables) {
        on_machine(move || {
            let world = World::new(setup, &["a"]);
            world.serve(json!({}));
            world.behind("a");
            world.settled(2);
            answer(WEB, "a");
            let mut call = Call::to(WEB).unwrap();
            let pod = SocketAddrV4::new(address('a'), PORT);
            let client = SocketAddrV4::new([10, 77, 1, 1].into(), call.port());
            let before = resets();
            // At least one of the numbers is outside the connection's window.
            world.pods[&'a'].visit(|| {
                [0, 1 << 31].into_iter().for_each(|number| segment::send(pod, client, number));
            });
            assert!(call.answers());
            assert_eq!(resets(), before, "this machine has answered for the client");
        });
    }
}

#[test]
fn the_proxy_sets_keepalive_on_both_ends() {
    on_machine(|| {
        let world = World::new((ProxyMode::Userspace, false), &["a"]);
        world.serve(json!({}));
        world.behind("a");
        until("it answers", || Call::to(WEB).is_ok());
        let _call = Call::to(WEB).unwrap();
        until("the kernel will ask both", || {
            let table = fs::read_to_string("/proc/thread-self/net/tcp").unwrap();
            let asked = table.lines().filter(|line| {
                let fields: Vec<&str> = line.split_whitespace().collect();
                let is_at = |end: &str, port: u16| end.ends_with(&format!(":{port:04X}"));
                let is_proxys = is_at(fields[1], WEB.port()) || is_at(fields[2], PORT);
                // An open connection with a keep-alive timer.
                is_proxys && fields[3] == "01" && fields[5].starts_with("02:")
            });
            asked.count() == 2
        });
    });
}

#[test]
fn node_ports_lead_to_pods_of_all_machines() {
    in_all_setups(|setup| {
        let far = neighbour();
        let world = World::new(setup, &["a", "b"]);
        // The second machine has a pod, too.
        let pod = Pod::start("z");
        inside(&far, || {
            let network = network(2);
            network.connect(pod.namespace(), address('z')).unwrap();
            run("ip route add 10.77.1.0/24 via 192.168.77.1");
            fs::write("/proc/sys/net/ipv4/conf/eth0/forwarding", "1").unwrap();
        });
        run("ip route add 10.77.2.0/24 via 192.168.77.2");
        fs::write("/proc/sys/net/ipv4/conf/far/forwarding", "1").unwrap();
        answer(SocketAddrV4::new(address('z'), PORT), "z");

        world.node("here", "192.168.77.1");
        world.node("there", "192.168.77.2");
        world.serve(json!({ "type": "NodePort" }));
        world.behind("abz");
        world.settled(3);
        for address in [WEB, NODE_PORT] {
            answer(address, "abz");
            world.pods[&'a'].visit(|| answer(address, "abz"));
        }
        inside(&far, || answer(NODE_PORT, "abz"));
        // Only those of the machine itself.
        world.serve(json!({ "type": "NodePort", "externalTrafficPolicy": "Local" }));
        answer(NODE_PORT, "ab");
        inside(&far, || answer(NODE_PORT, "ab"));
        answer(WEB, "abz");
        world.serve(json!({ "type": "NodePort", "internalTrafficPolicy": "Local" }));
        answer(WEB, "ab");
        answer(NODE_PORT, "abz");
    });
}

#[test]
fn an_external_address_may_move_to_this_machine() {
    in_all_setups(|setup| {
        let _far = neighbour();
        let world = World::new(setup, &["a"]);
        world.serve(json!({ "externalIPs": ["192.168.77.9"] }));
        world.behind("a");
        world.settled(2);
        run("ip address add 192.168.77.9/24 dev far");
        answer(SocketAddrV4::new([192, 168, 77, 9].into(), WEB.port()), "a");
    });
}

#[test]
fn a_program_of_the_machine_keeps_its_port() {
    in_all_setups(|setup| {
        let far = neighbour();
        let login = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 22)).unwrap();
        login.set_nonblocking(true).unwrap();
        let world = World::new(setup, &["a"]);
        world.node("here", "192.168.77.1");
        let port = json!([{ "name": "tcp", "port": 22 }]);
        world.serve(json!({ "type": "LoadBalancer", "ports": port }));
        world.behind("a");
        // The port at the address of the Service is not the machine's.
        world.settled(1);
        let opened = SocketAddrV4::new(MACHINE, 22);
        let _client = inside(&far, || TcpStream::connect(opened).unwrap());
        until("the program has the connection", || login.accept().is_ok());
    });
}

#[test]
fn policies_apply_to_connections_through_services() {
    in_all_setups(|setup| {
        let far = neighbour();
        let world = World::new(setup, &["a", "b", "c", "d"]);
        fs::write("/proc/sys/net/ipv4/conf/far/forwarding", "1").unwrap();
        world.publish();
        world.serve(json!({}));
        world.behind("ab");
        world.settled(2);
        world.pods[&'c'].visit(|| answer(WEB, "ab"));
        let selector = |name: &str| json!({ "matchLabels": { "name": name } });
        // `d` may not connect to any pod.
        let closed = json!({ "podSelector": selector("d"), "policyTypes": ["Egress"] });
        world.policy("closed", closed);
        world.pods[&'d'].visit(|| answer(WEB, ""));
        world.settled(2);
        world.pods[&'c'].visit(|| answer(WEB, "ab"));
        // Only `c` may connect to `a`. The machine itself always may.
        let from = json!([{ "from": [{ "podSelector": selector("c") }] }]);
        let guarded =
            json!({ "podSelector": selector("a"), "policyTypes": ["Ingress"], "ingress": from });
        world.policy("guarded", guarded);
        world.serve(json!({ "type": "NodePort" }));
        inside(&far, || answer(NODE_PORT, "b"));
        world.pods[&'c'].visit(|| answer(WEB, "ab"));
        answer(WEB, "ab");
        world.settled(3);
        world.pods[&'b'].visit(|| answer(WEB, "b"));
    });
}

#[test]
fn a_pod_that_has_just_started_waits_for_its_policies() {
    in_all_setups(|setup| {
        let world = World::new(setup, &["a", "b", "c", "d"]);
        world.namespace("shop");
        world.namespace("free");
        world.node("here", "10.77.1.1");
        world.policy("closed", json!({ "podSelector": {}, "policyTypes": ["Egress"] }));
        world.serve(json!({}));
        world.behind("a");
        world.settled(2);
        answer(WEB, "a");
        world.pod('a', "shop");
        world.pod('b', "shop");
        world.pods[&'b'].visit(|| answer(WEB, ""));
        // A restricted pod may call itself.
        world.pods[&'a'].visit(|| answer(WEB, "a"));
        // From now on, only policies can keep a pod from connecting.
        assert!(world.pods[&'b'].visit(|| handshake(WEB).is_err()));
        // These connect before anybody knows which pods they are.
        for (name, namespace, is_free) in [('c', "shop", false), ('d', "free", true)] {
            let pod = &world.pods[&name];
            std::thread::scope(|scope| {
                let limit = std::time::Duration::from_secs(if is_free { 60 } else { 2 });
                let call = scope.spawn(move || pod.visit(|| Call::within(WEB, limit).is_ok()));
                assert!(pod.visit(|| handshake(WEB).is_err()));
                world.pod(name, namespace);
                assert_eq!(call.join().unwrap(), is_free, "{name}");
            });
        }
    });
}
