//! No handshake succeeds unless a pod would serve the client.

use super::machine::{inside, on_machine, run};
use super::pod::{Call, client, handshake};
use super::world::{MACHINE, NODE_PORT, WEB, World, address, answer, in_all_setups, neighbour};
use quorate_network::ProxyMode;
use quorate_test_support::{on_path, until};
use serde_json::{Value, json};
use std::io::ErrorKind::{ConnectionRefused, TimedOut};
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener};

const NEIGHBOUR: Ipv4Addr = Ipv4Addr::new(192, 168, 77, 2);

/// Gives a pod this one rule for `Ingress` or `Egress`.
fn restrict(world: &World, pod: &str, direction: &str, rule: Value) {
    let spec = json!({ "podSelector": { "matchLabels": { "name": pod } },
        "policyTypes": [direction], direction.to_lowercase(): [rule] });
    world.policy(pod, spec);
}

/// Lets only these clients reach the pod `a`.
fn admit_only(world: &World, cidr: &str) {
    restrict(world, "a", "Ingress", json!({ "from": [{ "ipBlock": { "cidr": cidr } }] }));
}

fn until_dropped(address: SocketAddrV4) {
    until("the handshake times out", || handshake(address) == Err(TimedOut));
}

/// The address as which the pod `a` sees the caller, once it answers.
fn seen_as(address: SocketAddrV4) -> Ipv4Addr {
    answer(address, "a");
    Call::to(address).unwrap().seen_as()
}

#[test]
fn a_service_without_endpoints_refuses_connections_and_keeps_its_ports() {
    in_all_setups(|setup| {
        let far = neighbour();
        let world = World::new(setup, &["a"]);
        world.publish();
        world.serve(json!({ "type": "NodePort" }));
        let refuses = |address| until("a refusal", || handshake(address) == Err(ConnectionRefused));
        for _ in 0..2 {
            world.behind("a");
            world.settled(3);
            answer(WEB, "a");
            inside(&far, || answer(NODE_PORT, "a"));
            world.behind("");
            world.settled(0);
            refuses(WEB);
            world.pods[&'a'].visit(|| refuses(WEB));
            inside(&far, || refuses(NODE_PORT));
        }
        assert!(TcpListener::bind((Ipv4Addr::UNSPECIFIED, NODE_PORT.port())).is_err());
        if setup.0 == ProxyMode::Nftables {
            let client = world.pods[&'a'].visit(|| client(WEB));
            let ask = || client.send(b"?").and_then(|_| client.recv(&mut [0]));
            until("datagrams are refused", || {
                ask().is_err_and(|it| it.kind() == ConnectionRefused)
            });
            until("refusals are counted", || world.proxy.stats().refused >= 3);
        }
    });
}

#[test]
fn source_ranges_decide_before_the_handshake() {
    in_all_setups(|setup| {
        let far = neighbour();
        let (world, balancer) = (World::new(setup, &["a"]), SocketAddrV4::new(MACHINE, WEB.port()));
        world.publish();
        world.behind("a");
        let admit = |range| {
            world.serve(json!({ "type": "LoadBalancer", "loadBalancerSourceRanges": [range] }));
        };
        for _ in 0..2 {
            admit("192.0.2.0/24");
            world.settled(5);
            inside(&far, || until_dropped(balancer));
            inside(&far, || answer(NODE_PORT, "a"));
            answer(balancer, "a");
            admit("192.168.77.2/32");
            let is_kept = inside(&far, || seen_as(balancer)) == NEIGHBOUR;
            assert_eq!(is_kept, setup.0 == ProxyMode::Nftables);
        }
    });
}

#[test]
fn policies_decide_before_the_handshake_and_clients_keep_their_addresses() {
    let Some(()) = on_path(&["nft"]) else { return };
    in_all_setups(|setup| {
        let far = neighbour();
        let world = World::new(setup, &["a", "b"]);
        let (client, in_kernel) = (&world.pods[&'b'], setup.0 == ProxyMode::Nftables);
        world.publish();
        world.serve(json!({ "type": "NodePort" }));
        world.behind("a");
        world.settled(3);
        // The port of the pod counts, not that of the Service.
        restrict(&world, "b", "Egress", json!({ "ports": [{ "port": 80 }] }));
        client.visit(|| [WEB, NODE_PORT].map(until_dropped));
        restrict(
            &world,
            "b",
            "Egress",
            json!({ "to": [{ "podSelector": {} }], "ports": [{ "port": 8080 }] }),
        );
        assert_eq!(client.visit(|| seen_as(WEB)) == address('b'), in_kernel);

        admit_only(&world, "192.0.2.0/24");
        inside(&far, || until_dropped(NODE_PORT));
        admit_only(&world, "192.168.77.2/32");
        assert_eq!(inside(&far, || seen_as(NODE_PORT)) == NEIGHBOUR, in_kernel);
        until("former filters are gone", || {
            let rules = run("nft list ruleset");
            // A base chain and one for the pod; for egress also one for unknown pods.
            let chains = ["chain ingress-", "chain egress-"].map(|it| rules.matches(it).count());
            chains == if in_kernel { [2, 3] } else { [0, 0] }
        });
    });
}

#[test]
fn the_address_of_another_controller_is_served_despite_source_ranges_and_policies() {
    on_machine(|| {
        let far = neighbour();
        let world = World::new((ProxyMode::Nftables, false), &["a"]);
        let balancer = SocketAddrV4::new([192, 168, 77, 9].into(), 80);
        inside(&far, || run("ip route add 192.168.77.9 via 192.168.77.1"));
        world.publish();
        admit_only(&world, "192.168.77.0/24");
        let admit = |range| {
            world.put(json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": "web", "namespace": "shop" },
                "spec": { "type": "LoadBalancer", "loadBalancerClass": "example.test/lb", "clusterIP": WEB.ip(),
                    "loadBalancerSourceRanges": [range], "ports": [{ "name": "tcp", "port": 80 }] },
                "status": { "loadBalancer": { "ingress": [{ "ip": balancer.ip() }] } } }));
        };
        world.behind("a");
        admit("192.168.77.2/32");
        assert_eq!(inside(&far, || seen_as(balancer)), NEIGHBOUR);
        admit("192.0.2.0/24");
        inside(&far, || until_dropped(balancer));
    });
}
