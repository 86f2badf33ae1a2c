//! Two machines whose pods and Services are in ranges that were chosen, or added while the cluster runs.

use super::cluster::{PYTHON, SERVE, WEB, answers, cluster_ip, pod};
use super::machine::{run, until};
use super::programs::ends_well;
use super::shim::with_shim;
use super::two_machines::{FAR, NEAR, Order, TwoMachines};
use crate::{TIMEOUT, key};
use quorate::kinds::Pod;
use quorate::network::{CidrOptions, Subnet};
use quorate::types::{GroupKind, ObjectKey};
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::mpsc::channel;

/// Connects to each host that it gets, until all have answered.
const REACH: &str = "import socket, sys, time
def answers(host, port):
  try: return socket.create_connection((host, port), 1).recv(64)
  except OSError: time.sleep(0.1)
for it in sys.argv[1:]: assert any(answers(*it.split(\":\")) for _ in range(300)), it";

const FURTHER: &str = "apiVersion: networking.k8s.io/v1\nkind: ServiceCIDR\nmetadata: {name: further}\n\
                       spec: {cidrs: [172.31.7.0/24]}\n---\n\
                       apiVersion: v1\nkind: Service\nmetadata: {name: further}\n\
                       spec: {clusterIP: 172.31.7.9, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}";

fn range(text: &str) -> Subnet {
    text.parse().unwrap()
}

fn apply(machines: &TwoMachines, manifest: &str) {
    machines.runtime.block_on(machines.cluster.apply("test.yaml", manifest)).unwrap();
}

/// Starts the node of the second machine, in place of one that runs. Without a URL it gets that of the server.
fn join(machines: &TwoMachines, url: Option<String>) -> Result<(), String> {
    let url = url.unwrap_or_else(|| machines.cluster.api_url().unwrap().to_owned());
    let (token, (tell, outcome)) = (machines.cluster.join_token().unwrap().clone(), channel());
    machines.order(Order::With(Box::new(move |runtime, far, worker| {
        run(&format!("ip address replace {FAR}/24 dev near"));
        run("ip link set near up");
        if let Some(former) = worker.take() {
            runtime.block_on(former.stop()).unwrap();
        }
        let joined = runtime.block_on(far(FAR, "far").join([url], &token));
        tell.send(joined.map(|it| *worker = Some(it)).map_err(|it| it.to_string())).unwrap();
    })));
    outcome.recv().unwrap()
}

fn pod_ip(machines: &TwoMachines, name: &str) -> Ipv4Addr {
    let found = machines.cluster.until(TIMEOUT, |all| {
        all.get::<Pod>(&key(name))?.status.as_ref()?.pod_ip.as_ref()?.parse().ok()
    });
    machines.runtime.block_on(found).expect("the pod gets an address")
}

/// Runs a pod on each machine that must reach the pods `a` and `b`, and both Services by name.
fn everything_is_reached(machines: &TwoMachines) {
    let [a, b] = ["a", "b"].map(|name| format!("{}:8080", pod_ip(machines, name)));
    let hosts = [a, b, "web:80".to_owned(), "further:80".to_owned()];
    for node in ["node-1", "far"] {
        let name = format!("from-{node}");
        apply(machines, &pod(&name, node, "client", REACH, &hosts));
        ends_well(&machines.runtime, &machines.cluster, &name);
    }
    for service in ["web", "further"] {
        let address = SocketAddr::from((cluster_ip(&machines.cluster, service), 80));
        answers(address, &BTreeSet::from(["a", "b"]));
        machines.order(Order::Hear(address, BTreeSet::from(["a", "b"])));
    }
}

fn server(name: &str, node: &str) -> String {
    pod(name, node, "web", SERVE, &[] as &[&str])
}

#[test]
fn the_128th_node_joins_a_running_cluster_whose_pods_keep_their_addresses() {
    with_shim(&[PYTHON], |shim| {
        let machines = TwoMachines::unjoined(&shim, CidrOptions::default());
        apply(&machines, &format!("{WEB}{}", server("a", "node-1")));
        let before = (pod_ip(&machines, "a"), cluster_ip(&machines.cluster, "web"));
        let node = |at| format!("apiVersion: v1\nkind: Node\nmetadata: {{name: n{at}}}\n---\n");
        apply(&machines, &(2..=127).map(node).collect::<String>());

        let refusal = join(&machines, None).unwrap_err();
        assert!(refusal.contains("all 127 subnets"), "{refusal}");
        let annotation = refusal.split_once("--overwrite ").unwrap().1.split('`').next().unwrap();
        let (name, ranges) = annotation.split_once('=').unwrap();
        let objects = machines.cluster.objects();
        let (kind, default) = (GroupKind::new("", "Namespace"), ObjectKey::cluster("default"));
        let mut namespace = machines.runtime.block_on(objects.get(&kind, &default)).unwrap();
        namespace.metadata.annotations.insert(name.to_owned(), ranges.to_owned());
        machines.runtime.block_on(objects.update(namespace)).unwrap();

        join(&machines, None).unwrap();
        apply(&machines, &format!("{}{FURTHER}", server("b", "far")));
        let added = range(ranges.split_once(',').unwrap().1);
        assert!(added.contains(pod_ip(&machines, "b")));
        everything_is_reached(&machines);
        assert_eq!((pod_ip(&machines, "a"), cluster_ip(&machines.cluster, "web")), before);
        machines.stop();
    });
}

#[test]
fn a_cluster_has_only_its_chosen_ranges_and_a_node_remembers_them() {
    with_shim(&[PYTHON], |shim| {
        // The first range has room for one node.
        let [first, second, services] =
            ["10.42.7.64/26", "172.29.0.0/20", "10.43.0.0/28"].map(range);
        let cidrs = CidrOptions::default().cluster_cidr(first).cluster_cidr(second);
        let cidrs = cidrs.service_cidr(services).node_cidr_mask_size(26);
        let machines = TwoMachines::unjoined(&shim, cidrs);
        join(&machines, None).unwrap();
        apply(&machines, &format!("{WEB}{}{}{FURTHER}", server("a", "node-1"), server("b", "far")));
        assert!(first.contains(pod_ip(&machines, "a")) && second.contains(pod_ip(&machines, "b")));
        assert!(services.contains(cluster_ip(&machines.cluster, "web")));
        assert_eq!(cluster_ip(&machines.cluster, "kubernetes"), Ipv4Addr::new(10, 43, 0, 1));
        everything_is_reached(&machines);
        let routes = run("ip -4 route show table all");
        assert!(!routes.contains(".128.0/17"), "a default range is routed:\n{routes}");

        let file = machines.dir.path().join("far/cluster-cidrs.json");
        until("the ranges are saved", || {
            std::fs::read_to_string(&file).is_ok_and(|text| text.contains("172.31.7.0/24"))
        });
        join(&machines, Some(format!("https://{NEAR}:1"))).unwrap();
        let further = SocketAddr::from(([172, 31, 7, 9], 80));
        machines.order(Order::Hear(further, BTreeSet::from(["a", "b"])));
        join(&machines, None).unwrap();
        machines.stop();
    });
}
