//! A node on another machine that starts again: without a server, with another address, after its deletion, or twice.

use super::cluster::{PYTHON, SERVE, WEB, answers, cluster_ip, pause, pod};
use super::machine::{run, until};
use super::shim::with_shim;
use super::two_machines::{FAR, NEAR, Order, TwoMachines};
use crate::TIMEOUT;
use quorate::kinds::Node;
use quorate::types::{GroupKind, ObjectKey};
use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

/// Another address for the second machine.
const MOVED: Ipv4Addr = Ipv4Addr::new(192, 168, 77, 3);

/// Runs a test with a pod of the Service `web` on each machine. Afterwards both must answer on both machines.
fn with_service(test: impl FnOnce(&TwoMachines, SocketAddr) + Send + 'static) {
    with_shim(&[PYTHON], |shim| {
        let machines = TwoMachines::start(&shim);
        let pods = [("a", "node-1"), ("b", "far")];
        let pods = pods.map(|(name, node)| pod(name, node, "web", SERVE, &[] as &[&str]));
        let manifest = format!("{WEB}{}", pods.concat());
        machines.runtime.block_on(machines.cluster.apply("web.yaml", &manifest)).unwrap();
        let web = SocketAddr::from((cluster_ip(&machines.cluster, "web"), 80));
        both_answer(&machines, web);
        test(&machines, web);
        both_answer(&machines, web);
        machines.stop();
    });
}

fn both_answer(machines: &TwoMachines, web: SocketAddr) {
    answers(web, &BTreeSet::from(["a", "b"]));
    machines.order(Order::Hear(web, BTreeSet::from(["a", "b"])));
}

fn on_far(machines: &TwoMachines, work: impl FnOnce() + Send + 'static) {
    machines.order(Order::With(Box::new(|_, _, _| work())));
}

fn stop(machines: &TwoMachines) {
    machines.order(Order::With(Box::new(|runtime, _, worker| {
        runtime.block_on(worker.take().unwrap().stop()).unwrap();
    })));
}

/// Starts the node at an address. Without a URL it gets that of the server.
fn start(machines: &TwoMachines, address: Ipv4Addr, url: Option<String>) {
    let url = url.unwrap_or_else(|| machines.cluster.api_url().unwrap().to_owned());
    let token = machines.cluster.join_token().unwrap().clone();
    machines.order(Order::With(Box::new(move |runtime, far, worker| {
        *worker = Some(runtime.block_on(far(address, "far").join([url], &token)).unwrap());
    })));
}

fn range(machines: &TwoMachines) -> String {
    fs::read_to_string(machines.dir.path().join("far/pod-addresses")).unwrap()
}

/// The node's own address in a range.
fn gateway(range: &str) -> String {
    range.replace(".0/24", ".1")
}

/// Whether a DNS server answers the query for the Service with this address.
fn resolves(server: &str, address: [u8; 4]) -> bool {
    let query = b"\0\x07\x01\0\0\x01\0\0\0\0\0\0\x03web\x07default\x03svc\x07cluster\x05local\0\0\x01\0\x01";
    let (socket, mut answer) = (UdpSocket::bind("0.0.0.0:0").unwrap(), [0; 512]);
    socket.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
    socket.send_to(query, (server, 53)).unwrap();
    socket.recv(&mut answer).is_ok_and(|length| answer[..length].ends_with(&address))
}

#[test]
fn an_agent_without_a_server_leaves_routes_rules_names_and_pods_as_they_are() {
    with_service(|machines, web| {
        let names = machines.dir.path().join("far/dns-names.json");
        let is_saved =
            || fs::read_to_string(&names).is_ok_and(|it| it.contains(&web.ip().to_string()));
        let saved = (0..6000).any(|_| {
            pause();
            is_saved()
        });
        assert!(saved, "the names are never saved");
        let SocketAddr::V4(service) = web else { unreachable!() };
        // The second time, the agent before it has never synced either.
        for _ in 0..2 {
            stop(machines);
            start(machines, FAR, Some(format!("https://{NEAR}:1")));
            let server = gateway(&range(machines));
            on_far(machines, move || {
                until("the name resolves", || resolves(&server, service.ip().octets()));
            });
            machines.order(Order::Hear(web, BTreeSet::from(["a", "b"])));
        }
        stop(machines);
        machines.order(Order::Hear(web, BTreeSet::from(["a", "b"])));
        start(machines, FAR, None);
    });
}

#[test]
fn a_node_moves_to_another_address_but_a_clone_of_it_does_not_join() {
    with_service(|machines, _| {
        let dir = machines.dir.path();
        fs::create_dir(dir.join("clone")).unwrap();
        for file in ["joined.json", "node.pem", "pod-addresses"] {
            fs::copy(dir.join("far").join(file), dir.join("clone").join(file)).unwrap();
        }
        let url = machines.cluster.api_url().unwrap().to_owned();
        let token = machines.cluster.join_token().unwrap().clone();
        machines.order(Order::With(Box::new(move |runtime, far, _| {
            // The clone waits for as long as any machine needs to renew a lease.
            let clone = far(MOVED, "clone").timing(quorate::NodeTiming::default());
            let error = runtime.block_on(clone.join([url], &token)).unwrap_err().to_string();
            assert!(error.contains(&format!("an agent at {FAR} is running")), "{error}");
        })));

        stop(machines);
        on_far(machines, || {
            run(&format!("ip address delete {FAR}/24 dev near"));
            run(&format!("ip address add {MOVED}/24 dev near"));
        });
        start(machines, MOVED, None);
    });
}

#[test]
fn a_deleted_node_whose_range_has_gone_to_another_gets_a_new_one() {
    with_service(|machines, _| {
        let (cluster, runtime, former) = (&machines.cluster, &machines.runtime, range(machines));
        stop(machines);
        let (kind, far) = (GroupKind::new("", "Node"), ObjectKey::cluster("far"));
        runtime.block_on(cluster.objects().delete(&kind, &far, Default::default())).unwrap();
        let other = format!(
            "apiVersion: v1\nkind: Node\nmetadata: {{name: other}}\nspec: {{podCIDR: {former}}}"
        );
        runtime.block_on(cluster.apply("other.yaml", &other)).unwrap();
        start(machines, FAR, None);
        let joined =
            cluster.until(TIMEOUT, |all| all.get::<Node>(&far)?.spec.as_ref()?.pod_cidr.clone());
        let new = runtime.block_on(joined).expect("it registers again");
        assert_ne!(new, former);
        let [old, new] = [former, new].map(|range| format!(" {}/24", gateway(&range)));
        on_far(machines, move || {
            until("it has only its new range", || {
                let addresses = run("ip address");
                addresses.contains(&new) && !addresses.contains(&old)
            });
        });
        // The control plane may have removed the pod together with its node.
        let again = pod("b", "far", "web", SERVE, &[] as &[&str]);
        runtime.block_on(cluster.apply("b.yaml", &again)).unwrap();
    });
}
