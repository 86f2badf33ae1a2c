//! A cluster of several processes whose address range has been taken by another cluster on the
//! machine.

use super::harness::http_get;
use super::processes::{Program, World};
use quorate::network::{ClusterRange, RangeOwner, RangeRegistry};
use quorate_test_support::until;
use std::net::{IpAddr, TcpStream};

const WEB: &str = r#"
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 8000, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: hello
        image: hello:1.0
        args: [--listen, "$(POD_IP):8080"]
        env:
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        readinessProbe: {httpGet: {port: 8080, path: /readyz}, periodSeconds: 1}
"#;

/// The addresses of the Service and its pod, once the pod responds through the Service.
fn answering(world: &World) -> (IpAddr, IpAddr) {
    until("the Service answers", || {
        let service = world.run(0, "get service web -o jsonpath={.spec.clusterIP}", "");
        let pods = world.run(0, "get pods -l app=web -o jsonpath={.items[*].status.podIP}", "");
        let address = |output: &std::process::Output| -> Option<IpAddr> {
            std::str::from_utf8(&output.stdout).ok()?.parse().ok()
        };
        let (service, pod) = (address(&service)?, address(&pods)?);
        let answers = || http_get((service, 8000), "/").is_ok_and(|it| it.contains("pod: "));
        (range(service) == range(pod) && answers()).then_some((service, pod))
    })
}

fn range(address: IpAddr) -> ClusterRange {
    let IpAddr::V4(address) = address else { panic!("{address} is no address of a cluster") };
    ClusterRange::containing(address).unwrap()
}

#[test]
fn servers_and_nodes_move_together_to_addresses_that_are_free() {
    let Some(mut world) = World::start(1, 1) else { return };
    world.kubectl(0, "apply -f -", WEB);
    let (service, pod) = answering(&world);
    let old = range(service);
    let registry = RangeRegistry::shared();
    let entry = registry.entries().into_iter().find(|entry| entry.range == old.loopback());
    let file = entry.expect("the cluster has entered its range").owner.file;
    assert!(file.starts_with(world.root.path()), "{}", file.display());

    // This simulates that the other cluster has not seen the entry: it registers the range later,
    // with another owner.
    world.servers.iter_mut().chain(&mut world.agents).for_each(Program::kill);
    let other = tempfile::NamedTempFile::new().unwrap();
    registry.enter(old, &RangeOwner { file: other.path().to_owned(), cluster: None });
    // The node starts first and finds its pods at their old addresses.
    world.agents[0].restart().ready();
    world.servers[0].restart().ready();

    let moved = until("the pod moves", || Some(answering(&world)).filter(|it| range(it.1) != old));
    let new = range(moved.0);
    assert_ne!(new, old);
    let place = |address: IpAddr| match address {
        IpAddr::V4(address) => new.counterpart(address, old).map(IpAddr::V4),
        IpAddr::V6(_) => None,
    };
    assert_eq!((Some(moved.0), Some(moved.1)), (place(service), place(pod)));
    // The stored addresses change before the node restarts the container.
    until("nothing answers at the old address", || TcpStream::connect((pod, 8080)).err());
    assert_eq!(answering(&world), moved);
}
