//! Two machines whose pods and Services are in ranges that were chosen, or added while the cluster runs.

use super::cluster::{PYTHON, WEB, answers, pod, web_server};
use super::machine::with_machine;
use super::two_machines::{NEAR, TwoMachines};
use quorate::network::{CidrOptions, Subnet};
use quorate::types::{GroupKind, ObjectKey};
use quorate_test_support::netns::run;
use quorate_test_support::until;
use std::net::{Ipv4Addr, SocketAddr};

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

/// Starts the node of the second machine, in place of one that runs. Without a URL it gets that of the server.
fn join(machines: &TwoMachines<'_>, url: Option<&str>) -> quorate::Result<()> {
    machines.stop_worker();
    machines.join(machines.worker("far"), url)
}

/// Runs a pod on each machine that must reach the pods `a` and `b`, and both Services by name.
fn everything_is_reached(machines: &TwoMachines<'_>) {
    let cluster = &machines.cluster;
    let [a, b] = ["a", "b"].map(|name| format!("{}:8080", cluster.pod_ip(name)));
    let hosts = [a, b, "web:80".to_owned(), "further:80".to_owned()];
    for node in ["node-1", "far"] {
        let name = format!("from-{node}");
        cluster.run(&pod(&name, node, "client", REACH, &hosts));
    }
    for service in ["web", "further"] {
        let address = SocketAddr::from((cluster.cluster_ip(service), 80));
        machines.both_hear(address, &["a", "b"]);
    }
}

#[test]
fn the_128th_node_joins_a_running_cluster_whose_pods_keep_their_addresses() {
    with_machine(&[PYTHON], |machine| {
        let builder = machine.builder().enable(quorate::Component::Ingress);
        let machines = TwoMachines::unjoined(machine, builder);
        let cluster = &machines.cluster;
        cluster.apply(&format!("{WEB}{}", web_server("a", "node-1")));
        let before = (cluster.pod_ip("a"), cluster.cluster_ip("web"));
        let node = |at| format!("apiVersion: v1\nkind: Node\nmetadata: {{name: n{at}}}\n---\n");
        cluster.apply(&(2..=127).map(node).collect::<String>());

        let refusal = join(&machines, None).unwrap_err().to_string();
        assert!(refusal.contains("all 127 subnets"), "{refusal}");
        let annotation = refusal.split_once("--overwrite ").unwrap().1.split('`').next().unwrap();
        let (name, ranges) = annotation.split_once('=').unwrap();
        let objects = cluster.objects();
        let (kind, default) = (GroupKind::new("", "Namespace"), ObjectKey::cluster("default"));
        let mut namespace = cluster.runtime.block_on(objects.get(&kind, &default)).unwrap();
        namespace.metadata.annotations.insert(name.to_owned(), ranges.to_owned());
        cluster.runtime.block_on(objects.update(namespace)).unwrap();

        join(&machines, None).unwrap();
        cluster.apply(&format!("{}{FURTHER}", web_server("b", "far")));
        let added = range(ranges.split_once(',').unwrap().1);
        assert!(added.contains(cluster.pod_ip("b")));
        everything_is_reached(&machines);
        assert_eq!((cluster.pod_ip("a"), cluster.cluster_ip("web")), before);
        machines.stop();
    });
}

#[test]
fn a_cluster_has_only_its_chosen_ranges_and_a_node_remembers_them() {
    with_machine(&[PYTHON], |machine| {
        // The first range has room for one node.
        let [first, second, services] =
            ["10.42.7.64/26", "172.29.0.0/20", "10.43.0.0/28"].map(range);
        let cidrs = CidrOptions::default().cluster_cidr(first).cluster_cidr(second);
        let cidrs = cidrs.service_cidr(services).node_cidr_mask_size(26);
        let builder = machine.builder().enable(quorate::Component::Ingress);
        let machines =
            TwoMachines::unjoined(machine, builder.network(|network| network.cidrs(cidrs)));
        let cluster = &machines.cluster;
        join(&machines, None).unwrap();
        cluster.apply(&format!(
            "{WEB}{}{}{FURTHER}",
            web_server("a", "node-1"),
            web_server("b", "far")
        ));
        assert!(first.contains(cluster.pod_ip("a")) && second.contains(cluster.pod_ip("b")));
        assert!(services.contains(cluster.cluster_ip("web")));
        assert_eq!(cluster.cluster_ip("kubernetes"), Ipv4Addr::new(10, 43, 0, 1));
        everything_is_reached(&machines);
        let routes = run("ip -4 route show table all");
        assert!(!routes.contains(".128.0/17"), "a default range is routed:\n{routes}");

        let file = machine.dir.path().join("far/cluster-cidrs.json");
        until("the ranges are saved", || {
            std::fs::read_to_string(&file).is_ok_and(|text| text.contains("172.31.7.0/24"))
        });
        join(&machines, Some(&format!("https://{NEAR}:1"))).unwrap();
        let further = SocketAddr::from(([172, 31, 7, 9], 80));
        machines.on_far(|| answers(further, &["a", "b"]));
        join(&machines, None).unwrap();
        machines.stop();
    });
}
