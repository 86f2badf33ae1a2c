//! A cluster on two machines with one link between them: the agents set up the routes between their pods.

use super::machine::run;
use super::policies::{POLICIES, TRY};
use super::programs::ends_well;
use super::shim::with_shim;
use super::two_machines::{FAR, NEAR, Order, TwoMachines};
use crate::{TIMEOUT, key};
use quorate::Cluster;
use quorate::kinds::{EndpointSlice, Ingress, Node, Pod, Service};
use quorate::reconcile::Snapshot;
use quorate::types::{GroupKind, ObjectKey};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

pub(crate) const PYTHON: &str = "/usr/bin/python3";

/// Sends the host name on each connection.
pub(crate) const SERVE: &str = "import socket; s = socket.create_server((\"0.0.0.0\", 8080))\nwhile True: s.accept()[0].sendall(socket.gethostname().encode())";
/// Connects to each address that it gets, and fails if one does not respond.
pub(crate) const ASK: &str = "import socket, sys\nfor ip, port in (it.split(\":\") for it in sys.argv[1:]): assert socket.create_connection((ip, port), 10).recv(64)";

pub(crate) fn runtime() -> Runtime {
    Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap()
}

/// The cluster IP of a Service.
pub(crate) fn cluster_ip(cluster: &Cluster, name: &str) -> Ipv4Addr {
    let service = cluster.snapshot().get::<Service>(&key(name)).unwrap();
    service.spec.as_ref().unwrap().cluster_ip.as_ref().unwrap().parse().unwrap()
}

/// Deletes all workloads, and waits until their pods are gone.
pub(crate) fn delete_workloads(runtime: &Runtime, cluster: &Cluster) {
    let kinds = [("apps", "Deployment"), ("apps", "StatefulSet"), ("", "Pod")];
    for kind in kinds.map(|(group, kind)| GroupKind::new(group, kind)) {
        let snapshot = cluster.snapshot();
        for object in snapshot.objects(&kind).filter(|it| it.metadata.owner_references.is_empty()) {
            let key = object.key();
            runtime.block_on(cluster.objects().delete(&kind, &key, Default::default())).unwrap();
        }
    }
    let gone = cluster.until(TIMEOUT, |all| (all.list::<Pod>().count() == 0).then_some(()));
    runtime.block_on(gone).expect("all pods go");
}

/// Waits until a condition of the second machine's node is true, or is not.
pub(crate) fn until_condition(runtime: &Runtime, cluster: &Cluster, type_: &str, holds: bool) {
    let found = cluster.until(TIMEOUT, |snapshot| {
        let far = snapshot.get::<Node>(&ObjectKey::cluster("far"))?;
        let conditions = far.status.as_ref()?.conditions.clone()?;
        let condition = conditions.into_iter().find(|it| it.type_ == type_)?;
        ((condition.status == "True") == holds).then_some(())
    });
    runtime.block_on(found).unwrap_or_else(|| panic!("node far, {type_}: {holds}"));
}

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
    let mut name = String::new();
    TcpStream::connect(address)?.read_to_string(&mut name)?;
    if name.is_empty() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(name) }
}

/// Connects to an address until all expected pods have answered.
pub(crate) fn answers(address: SocketAddr, expected: &BTreeSet<&str>) {
    let mut heard = BTreeSet::new();
    for _ in 0..2000 {
        let mut name = String::new();
        let connected = TcpStream::connect_timeout(&address, Duration::from_secs(1));
        if connected.and_then(|mut pod| pod.read_to_string(&mut name)).is_ok() && !name.is_empty() {
            heard.insert(name);
        }
        if heard.iter().map(String::as_str).collect::<BTreeSet<_>>() == *expected {
            return;
        }
        pause();
    }
    panic!("at {address} only {heard:?} answer, of {expected:?}");
}

#[allow(clippy::disallowed_methods, reason = "pods become ready in their own time")]
pub(crate) fn pause() {
    std::thread::sleep(Duration::from_millis(20));
}

/// Sends requests to the Ingress of a machine until the pod of this name responds.
fn page(machine: &str, name: &str) {
    let ask = || -> io::Result<String> {
        let mut answer = String::new();
        let mut stream = TcpStream::connect((machine, 80))?;
        stream.write_all(b"GET / HTTP/1.0\r\nHost: any.test\r\n\r\n")?;
        stream.read_to_string(&mut answer)?;
        Ok(answer)
    };
    let mut last = String::new();
    for _ in 0..500 {
        last = ask().unwrap_or_else(|error| error.to_string());
        if last.contains(" 200 ") && last.ends_with(name) {
            return;
        }
        pause();
    }
    panic!("{machine} never answers, but {last}");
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
    with_shim(&[PYTHON], |shim| {
        let machines = TwoMachines::start(&shim);
        let (cluster, runtime) = (&machines.cluster, &machines.runtime);
        let placed = [("a", "node-1"), ("b", "node-1"), ("c", "far"), ("d", "far")];
        let pods = placed.map(|(name, node)| pod(name, node, "web", SERVE, &[] as &[&str]));
        let apply = |manifest: &str| runtime.block_on(cluster.apply("web.yaml", manifest)).unwrap();
        apply(&format!("{WEB}{}", pods.concat()));
        let web = ObjectKey::namespaced("default", "web");
        let service = cluster.snapshot().get::<Service>(&web).unwrap().spec.clone().unwrap();
        let address: IpAddr = service.cluster_ip.unwrap().parse().unwrap();
        let opened = service.ports.unwrap()[0].node_port.unwrap();
        let names = BTreeSet::from(["a", "b", "c", "d"]);
        answers((address, 80).into(), &names);
        machines.order(Order::Hear((address, 80).into(), names.clone()));
        let opened = SocketAddr::from((FAR, u16::try_from(opened).unwrap()));
        answers(opened, &names);

        // The same from within pods: through the Service, and to the pods of both machines.
        let mut asked = vec![format!("{address}:80")];
        for (name, _) in placed {
            let pod = cluster.snapshot().get::<Pod>(&key(name));
            let ip = pod.unwrap().status.as_ref().unwrap().pod_ip.clone().unwrap();
            asked.push(format!("{ip}:8080"));
        }
        let end_well = |clients: [(&str, String); 2]| {
            apply(&clients.each_ref().map(|(_, pod)| pod.as_str()).concat());
            for (name, _) in clients {
                ends_well(runtime, cluster, name);
            }
        };
        let clients = [("from-here", "node-1"), ("from-there", "far")];
        end_well(clients.map(|(name, node)| (name, pod(name, node, "client", ASK, &asked))));

        // The second machine's node serves Ingresses as the first one's does.
        apply(&format!("{PAGES}{}", pod("page", "far", "page", PAGE, &[] as &[&str])));
        for machine in [NEAR, FAR].map(|address| address.to_string()) {
            let reached = cluster.until(TIMEOUT, |snapshot| {
                let pages = snapshot.get::<Ingress>(&key("pages"))?;
                let status = pages.object.pointer("/status")?.to_string();
                status.contains(&machine).then_some(())
            });
            runtime.block_on(reached).expect(&machine);
            page(&machine, "page");
        }

        // Without the link, only the pods of this machine stay behind the Service. When it is back, so are the others.
        for (state, expected) in [("down", &["a", "b"][..]), ("up", &["a", "b", "c", "d"][..])] {
            run(&format!("ip link set far {state}"));
            let expected: BTreeSet<String> =
                expected.iter().map(|name| (*name).to_owned()).collect();
            let changed = cluster.until(TIMEOUT, |it| (behind(it) == expected).then_some(()));
            runtime.block_on(changed).unwrap_or_else(|| panic!("link {state}: {expected:?}"));
        }
        answers((address, 80).into(), &names);
        machines.order(Order::Hear((address, 80).into(), names));

        // The second machine's node enforces policies, too.
        apply(POLICIES);
        until_condition(runtime, cluster, "NetworkPolicyEnforced", true);
        let far_pod = &asked[3];
        end_well([
            ("friend", pod("friend", "node-1", "friend", TRY, &[format!("{far_pod}:yes")])),
            ("stranger", pod("stranger", "far", "stranger", TRY, &[format!("{far_pod}:no")])),
        ]);

        machines.stop();
    });
}

/// The addresses of the Service and of its pod, once the pod runs after this many restarts.
fn addresses(runtime: &Runtime, cluster: &Cluster, restarts: i32) -> (Ipv4Addr, Ipv4Addr) {
    let found = cluster.until(TIMEOUT, |snapshot| {
        let service = snapshot.get::<Service>(&key("web"))?.spec.as_ref()?.cluster_ip.clone()?;
        let status = snapshot.get::<Pod>(&key("a"))?.status.clone()?;
        let container = status.container_statuses?.into_iter().next()?;
        let runs = container.ready && container.restart_count == restarts;
        Some((service.parse().ok()?, status.pod_ip.filter(|_| runs)?.parse().ok()?))
    });
    runtime.block_on(found).expect("the pod runs")
}

#[test]
fn a_cluster_is_switched_over_and_back_with_its_objects() {
    with_shim(&[PYTHON], |shim| {
        let (dir, runtime) = (tempfile::tempdir().unwrap(), runtime());
        let start = |own| {
            let cluster = Cluster::builder().data_dir(dir.path()).agents(1).shim(&shim);
            runtime.block_on(cluster.pod_networks(own).start()).unwrap()
        };
        // All private ranges are taken: pods share the machine's network, and an event says so.
        run("ip link add other type bridge");
        for net in ["10.0.0.1/8", "172.16.0.1/12", "100.64.0.1/10"] {
            run(&format!("ip address add {net} dev other"));
        }
        run("ip link set other up");
        let cluster = start(true);
        let web = format!("{WEB}{}", pod("a", "node-1", "web", SERVE, &[] as &[&str]));
        runtime.block_on(cluster.apply("web.yaml", &web)).unwrap();
        let shared = addresses(&runtime, &cluster, 0);
        assert!(shared.0.is_loopback() && shared.1.is_loopback(), "{shared:?}");
        let told = cluster.until(TIMEOUT, |snapshot| {
            let mut events = snapshot.objects(&GroupKind::new("", "Event"));
            events.find(|event| event.pointer("/reason").is_some_and(|it| it == "SharedNetwork"))
        });
        let told = runtime.block_on(told).expect("an event of the pod says why");
        assert!(told.pointer("/message").unwrap().to_string().contains("other"), "{told:?}");
        runtime.block_on(cluster.shutdown()).unwrap();

        run("ip link delete other");
        let moved = |(service, pod): (Ipv4Addr, Ipv4Addr)| {
            [service, pod].map(|ip| Ipv4Addr::from_bits(ip.to_bits() & 0xff_ffff | 10 << 24))
        };
        let cluster = start(true);
        let own = addresses(&runtime, &cluster, 1);
        assert_eq!([own.0, own.1], moved(shared), "at the same places");
        answers((own.0, 80).into(), &BTreeSet::from(["a"]));
        runtime.block_on(cluster.shutdown()).unwrap();
        assert!(run("ip link").contains("quorate-"), "pods go on without their agent");
        let cluster = start(true);
        assert_eq!(addresses(&runtime, &cluster, 1), own, "and are found again");
        answers((own.0, 80).into(), &BTreeSet::from(["a"]));
        runtime.block_on(cluster.shutdown()).unwrap();

        let cluster = start(false);
        assert_eq!(addresses(&runtime, &cluster, 2), shared);
        answers((shared.0, 80).into(), &BTreeSet::from(["a"]));
        delete_workloads(&runtime, &cluster);
        runtime.block_on(cluster.shutdown()).unwrap();
    });
}
