//! A cluster on two machines with one link between them: the agents set up the routes between their pods.

use super::blocking::BlockingCluster;
use super::machine::with_machine;
use super::policies::{POLICIES, TRY};
use super::two_machines::{FAR, NEAR, with_two_machines};
use crate::key;
use quorate::kinds::{EndpointSlice, Ingress, Pod, Service};
use quorate::reconcile::Snapshot;
use quorate::types::GroupKind;
use quorate_test_support::netns::run;
use quorate_test_support::{tcp, until};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, Read};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

pub(crate) const PYTHON: &str = "/usr/bin/python3";

/// Sends the host name on each connection.
pub(crate) const SERVE: &str = "import socket; s = socket.create_server((\"0.0.0.0\", 8080))\nwhile True: s.accept()[0].sendall(socket.gethostname().encode())";
/// Connects to each address that it gets, and fails if one does not respond.
pub(crate) const ASK: &str = "import socket, sys\nfor ip, port in (it.split(\":\") for it in sys.argv[1:]): assert socket.create_connection((ip, port), 10).recv(64)";

/// A pod on a node that runs a Python program: once if it has arguments, otherwise forever.
pub(crate) fn pod(
    name: &str,
    node: &str,
    app: &str,
    program: &str,
    arguments: &[impl Display],
) -> String {
    let arguments: Vec<String> =
        [program.to_owned()].into_iter().chain(arguments.iter().map(ToString::to_string)).collect();
    let restart = if arguments.len() > 1 { "Never" } else { "Always" };
    format!(
        "apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}, labels: {{app: {app}}}}}\nspec:\n  \
         nodeName: {node}\n  restartPolicy: {restart}\n  terminationGracePeriodSeconds: 1\n  containers:\n  \
         - {{name: main, image: 'file://{PYTHON}', args: {:?}}}\n---\n",
        [vec!["-c".to_owned()], arguments].concat()
    )
}

pub(crate) fn web_server(name: &str, node: &str) -> String {
    pod(name, node, "web", SERVE, &[] as &[&str])
}

/// A Service for the pods whose label `app` is its name.
pub(crate) fn service(name: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\n\
         spec: {{selector: {{app: {name}}}, ports: [{{port: 80, targetPort: 8080}}]}}\n---\n"
    )
}

pub(crate) const WEB: &str = "apiVersion: v1\nkind: Service\nmetadata: {name: web}\n\
                   spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}\n---\n";

/// An HTTP server that responds with the host name.
pub(crate) const PAGE: &str = "import http.server, socket
class Page(http.server.BaseHTTPRequestHandler):
  def do_GET(self): self.send_response(200); self.end_headers(); self.wfile.write(socket.gethostname().encode())
http.server.HTTPServer((\"0.0.0.0\", 8080), Page).serve_forever()";

pub(crate) const PAGES: &str = "
apiVersion: v1
kind: Service
metadata: {name: pages}
spec: {selector: {app: page}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: pages}
spec: {defaultBackend: {service: {name: pages, port: {number: 80}}}}
---
";

/// The name of the pod that answers on an address.
pub(crate) fn ask(address: SocketAddr) -> io::Result<String> {
    tcp::exchange(address, "")
}

/// Connects to an address until all expected pods have answered.
pub(crate) fn answers(address: SocketAddr, expected: &[&str]) {
    let mut heard = BTreeSet::new();
    until(&format!("{expected:?} answer at {address}"), || {
        let mut name = String::new();
        let connected = TcpStream::connect_timeout(&address, Duration::from_secs(1));
        if connected.and_then(|mut pod| pod.read_to_string(&mut name)).is_ok() && !name.is_empty() {
            heard.insert(name);
        }
        let all = heard.len() == expected.len() && expected.iter().all(|it| heard.contains(*it));
        all.then_some(()).ok_or_else(|| format!("only {heard:?}"))
    });
}

/// Sends requests to the Ingress of a machine until the pod of this name responds.
fn page(machine: &str, name: &str) {
    until(&format!("{name} answers at {machine}"), || {
        match tcp::exchange((machine, 80), "GET / HTTP/1.0\r\nHost: any.test\r\n\r\n") {
            Ok(answer) if answer.contains(" 200 ") && answer.ends_with(name) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

/// The ready pods behind the Service.
fn behind(snapshot: &Snapshot) -> BTreeSet<String> {
    let slices = snapshot.list::<EndpointSlice>();
    let slices = slices.filter(|it| it.metadata().name.starts_with("web"));
    let endpoints = slices.flat_map(|slice| slice.endpoints.clone().unwrap_or_default());
    let ready = endpoints.filter(|it| it.conditions.as_ref().and_then(|it| it.ready) == Some(true));
    ready.filter_map(|endpoint| endpoint.target_ref?.name).collect()
}

#[test]
fn pods_of_two_machines_answer_through_one_service_on_both() {
    with_two_machines(&[PYTHON], |machines, cluster| {
        let placed = [("a", "node-1"), ("b", "node-1"), ("c", "far"), ("d", "far")];
        let pods = placed.map(|(name, node)| web_server(name, node));
        cluster.apply(&format!("{WEB}{}", pods.concat()));
        let service = cluster.snapshot().get::<Service>(&key("web")).unwrap().spec.clone().unwrap();
        let address: IpAddr = service.cluster_ip.unwrap().parse().unwrap();
        let opened = service.ports.unwrap()[0].node_port.unwrap();
        let names = ["a", "b", "c", "d"];
        machines.both_hear((address, 80).into(), &names);
        let opened = SocketAddr::from((FAR, u16::try_from(opened).unwrap()));
        answers(opened, &names);

        // The same from within pods: through the Service, and to the pods of both machines.
        let mut asked = vec![format!("{address}:80")];
        asked.extend(names.map(|name| format!("{}:8080", cluster.pod_ip(name))));
        let clients = [("from-here", "node-1"), ("from-there", "far")];
        cluster.run(&clients.map(|(name, node)| pod(name, node, "client", ASK, &asked)).concat());

        // The second machine's node serves Ingresses as the first one's does.
        cluster.apply(&format!("{PAGES}{}", pod("page", "far", "page", PAGE, &[] as &[&str])));
        for host in [NEAR, FAR].map(|address| address.to_string()) {
            cluster.wait_for(&host, |snapshot| {
                let pages = snapshot.get::<Ingress>(&key("pages"))?;
                let status = pages.object.pointer("/status")?.to_string();
                status.contains(&host).then_some(())
            });
            page(&host, "page");
        }

        // Without the link, only the pods of this machine stay behind the Service. When it is back, so are the others.
        for (state, expected) in [("down", &["a", "b"][..]), ("up", &["a", "b", "c", "d"][..])] {
            run(&format!("ip link set far {state}"));
            let expected: BTreeSet<String> =
                expected.iter().map(|name| (*name).to_owned()).collect();
            cluster.wait_for(&format!("link {state}"), |it| (behind(it) == expected).then_some(()));
        }
        machines.both_hear((address, 80).into(), &names);

        // The second machine's node enforces policies, too.
        cluster.apply(POLICIES);
        cluster.until_condition("NetworkPolicyEnforced", true);
        let far_pod = &asked[3];
        let friend = pod("friend", "node-1", "friend", TRY, &[format!("{far_pod}:yes")]);
        let stranger = pod("stranger", "far", "stranger", TRY, &[format!("{far_pod}:no")]);
        cluster.run(&format!("{friend}{stranger}"));
    });
}

/// The addresses of the Service and of its pod, once the pod runs after this many restarts.
fn addresses(cluster: &BlockingCluster, restarts: i32) -> (Ipv4Addr, Ipv4Addr) {
    cluster.wait_for("the pod runs", |snapshot| {
        let service = snapshot.get::<Service>(&key("web"))?.spec.as_ref()?.cluster_ip.clone()?;
        let status = snapshot.get::<Pod>(&key("a"))?.status.clone()?;
        let container = status.container_statuses?.into_iter().next()?;
        let runs = container.ready && container.restart_count == restarts;
        Some((service.parse().ok()?, status.pod_ip.filter(|_| runs)?.parse().ok()?))
    })
}

#[test]
fn a_cluster_is_switched_over_and_back_with_its_objects() {
    with_machine(&[PYTHON], |machine| {
        let start =
            |own| machine.start(machine.builder().network(|network| network.pod_networks(own)));
        // All private ranges are taken: pods share the machine's network, and an event says so.
        run("ip link add other type bridge");
        for net in ["10.0.0.1/8", "172.16.0.1/12", "100.64.0.1/10"] {
            run(&format!("ip address add {net} dev other"));
        }
        run("ip link set other up");
        let cluster = start(true);
        let web = format!("{WEB}{}", web_server("a", "node-1"));
        cluster.apply(&web);
        let shared = addresses(&cluster, 0);
        assert!(shared.0.is_loopback() && shared.1.is_loopback(), "{shared:?}");
        let told = cluster.wait_for("an event of the pod says why", |snapshot| {
            let mut events = snapshot.objects(&GroupKind::new("", "Event"));
            events.find(|event| event.pointer("/reason").is_some_and(|it| it == "SharedNetwork"))
        });
        assert!(told.pointer("/message").unwrap().to_string().contains("other"), "{told:?}");
        cluster.shutdown();

        run("ip link delete other");
        let moved = |(service, pod): (Ipv4Addr, Ipv4Addr)| {
            [service, pod].map(|ip| Ipv4Addr::from_bits(ip.to_bits() & 0xff_ffff | 10 << 24))
        };
        let cluster = start(true);
        let own = addresses(&cluster, 1);
        assert_eq!([own.0, own.1], moved(shared), "at the same places");
        answers((own.0, 80).into(), &["a"]);
        cluster.shutdown();
        assert!(run("ip link").contains("quorate-"), "pods go on without their agent");
        let cluster = start(true);
        assert_eq!(addresses(&cluster, 1), own, "and are found again");
        answers((own.0, 80).into(), &["a"]);
        cluster.shutdown();

        let cluster = start(false);
        assert_eq!(addresses(&cluster, 2), shared);
        answers((shared.0, 80).into(), &["a"]);
        cluster.delete_workloads();
        cluster.shutdown();
    });
}
