//! Pods that are reached through ports of their node, and UDP Services with session affinity.

use super::cluster::{PYTHON, SERVE, answers};
use super::machine::with_cluster;
use crate::key;
use quorate::kinds::{Node, Service};
use quorate::types::ObjectKey;
use quorate_test_support::until;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

/// Connects to the Service by its alias.
const CLIENT: &str =
    "import socket; assert socket.create_connection((\"alias\", 81), 20).recv(64) == b\"web\"";

/// A pod that runs a Python program, with further fields of the pod and of its container.
fn pod(name: &str, of_pod: &str, program: &str, of_container: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}, labels: {{app: {name}}}}}\nspec:\n  \
         terminationGracePeriodSeconds: 1\n  {of_pod}\n  containers:\n  \
         - {{name: main, image: 'file://{PYTHON}', args: {:?}{of_container}}}\n---\n",
        ["-c", program]
    )
}

/// A pod with a `hostPort`, one with `hostNetwork`, and Services of the types `LoadBalancer` and `ExternalName`.
fn manifest() -> String {
    let service = |name: &str, spec: &str| {
        format!(
            "apiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n---\n"
        )
    };
    let in_node = SERVE.replace("8080", "8070");
    let balanced =
        "type: LoadBalancer, selector: {app: web}, ports: [{port: 81, targetPort: 8080}]";
    [
        pod("web", "", SERVE, ", ports: [{containerPort: 8080, hostPort: 8090}]"),
        pod("of-node", "hostNetwork: true", &in_node, ""),
        service("balanced", balanced),
        service("alias", "type: ExternalName, externalName: balanced.default.svc.cluster.local"),
    ]
    .concat()
}

#[test]
fn pods_answer_at_ports_of_their_node_and_behind_every_type_of_service() {
    with_cluster(&[PYTHON], |cluster| {
        cluster.apply(&manifest());
        cluster.service("balanced", 1);
        let web = ["web"];
        answers((Ipv4Addr::LOCALHOST, 8090).into(), &web);
        until("the pod with the node's network answers", || {
            TcpStream::connect((Ipv4Addr::LOCALHOST, 8070)).is_ok()
        });
        let balancer = cluster.wait_for("the Service says where it is reached", |snapshot| {
            let balanced = snapshot.get::<Service>(&key("balanced"))?;
            let ip = balanced.object.pointer("/status/loadBalancer/ingress/0/ip")?.as_str()?;
            ip.parse::<IpAddr>().ok()
        });
        answers((balancer, 81).into(), &web);
        cluster.run(&pod("client", "restartPolicy: Never", CLIENT, ""));
    });
}

/// Responds to each datagram with the host name.
const ECHO: &str =
    "import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.bind((\"0.0.0.0\", 8080))
while True: s.sendto(socket.gethostname().encode(), s.recvfrom(64)[1])";

/// Two such pods behind one Service with session affinity.
fn datagrams() -> String {
    format!(
        "apiVersion: v1\nkind: Service\nmetadata: {{name: echo}}\nspec:\n  type: NodePort\n  \
         sessionAffinity: ClientIP\n  selector: {{app: echo}}\n  \
         ports: [{{port: 53, targetPort: 8080, protocol: UDP}}]\n---\n\
         apiVersion: apps/v1\nkind: Deployment\nmetadata: {{name: echo}}\nspec:\n  replicas: 2\n  \
         selector: {{matchLabels: {{app: echo}}}}\n  template:\n    metadata: {{labels: {{app: echo}}}}\n    spec:\n      \
         terminationGracePeriodSeconds: 1\n      containers:\n      \
         - {{name: main, image: 'file://{PYTHON}', args: {:?}}}\n",
        ["-c", ECHO]
    )
}

/// The pod that responds to a new socket.
fn heard(at: SocketAddr) -> Option<String> {
    let (client, mut name) = (UdpSocket::bind("0.0.0.0:0").unwrap(), [0; 64]);
    client.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    client.connect(at).and_then(|()| client.send(b"?")).ok()?;
    let length = client.recv(&mut name).ok()?;
    Some(String::from_utf8_lossy(&name[..length]).into_owned())
}

#[test]
fn datagrams_of_a_client_go_to_one_pod_as_its_service_says() {
    with_cluster(&[PYTHON], |cluster| {
        cluster.apply(&datagrams());
        let address: IpAddr = cluster.service("echo", 2).parse().unwrap();
        let snapshot = cluster.snapshot();
        let echo = snapshot.get::<Service>(&key("echo")).unwrap();
        let opened = echo.spec.clone().unwrap().ports.unwrap()[0].node_port.unwrap();
        let node = snapshot.get::<Node>(&ObjectKey::cluster("node-1")).unwrap();
        let addresses = node.status.as_ref().unwrap().addresses.iter().flatten();
        let mut internal = addresses.filter(|address| address.type_ == "InternalIP");
        let node: IpAddr = internal.next().unwrap().address.parse().unwrap();
        for at in [(address, 53), (node, u16::try_from(opened).unwrap())] {
            let at = SocketAddr::from(at);
            until(&format!("somebody answers at {at}"), || heard(at).is_some());
            // Datagrams may be lost, but none reaches the other pod.
            let again = || (0..10).find_map(|_| heard(at));
            let first = again();
            assert!((0..20).all(|_| again() == first), "{at}");
        }
    });
}

#[test]
fn pods_share_a_host_port_if_their_addresses_or_protocols_differ() {
    with_cluster(&[PYTHON], |cluster| {
        let snapshot = cluster.snapshot();
        let node = snapshot.get::<Node>(&ObjectKey::cluster("node-1")).unwrap();
        let node = node.status.as_ref().unwrap().addresses.iter().flatten().next().unwrap();
        let [local, node]: [IpAddr; 2] = ["127.0.0.1", &node.address].map(|ip| ip.parse().unwrap());
        let pods = [
            ("local", SERVE, local, "TCP"),
            ("tcp", SERVE, node, "TCP"),
            ("udp", ECHO, node, "UDP"),
        ];
        let pods = pods.map(|(name, program, ip, protocol)| {
            let port =
                format!("containerPort: 8080, hostPort: 8090, hostIP: {ip}, protocol: {protocol}");
            pod(name, "", program, &format!(", ports: [{{{port}}}]"))
        });
        cluster.apply(&pods.concat());
        answers((local, 8090).into(), &["local"]);
        answers((node, 8090).into(), &["tcp"]);
        until("datagrams are answered", || heard((node, 8090).into()).as_deref() == Some("udp"));
    });
}
