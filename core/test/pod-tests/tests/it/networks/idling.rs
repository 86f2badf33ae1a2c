//! A Deployment that is scaled to zero, and the connections that wake it on two machines.

use super::cluster::{PAGE, PAGES, PYTHON, cluster_ip};
use super::machine::until;
use super::shim::with_shim;
use super::two_machines::{FAR, NEAR, Order, TwoMachines};
use crate::{TIMEOUT, key};
use quorate::kinds::idling::Idling;
use quorate::kinds::{Deployment, Pod, Service};
use quorate::reconcile::Snapshot;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};

/// Without a readiness probe, so its pods are ready before they listen.
fn deployment() -> String {
    let program =
        format!("import socketserver; socketserver.TCPServer.request_queue_size = 1024\n{PAGE}");
    format!(
        "apiVersion: apps/v1\nkind: Deployment\n\
         metadata: {{name: page, annotations: {{quorate.dev/idle-after-seconds: '3'}}}}\nspec:\n  \
         selector: {{matchLabels: {{app: page}}}}\n  template:\n    metadata: {{labels: {{app: page}}}}\n    \
         spec: {{containers: [{{name: main, image: 'file://{PYTHON}', args: [-c, {program:?}]}}]}}\n"
    )
}

/// Sends all requests before it reads the first response.
fn get(address: Ipv4Addr, requests: usize) -> io::Result<()> {
    let send = |_| {
        let mut stream = TcpStream::connect((address, 80))?;
        stream.write_all(b"GET / HTTP/1.0\r\nHost: any.test\r\n\r\n").map(|()| stream)
    };
    for mut stream in (0..requests).map(send).collect::<io::Result<Vec<_>>>()? {
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        if !response.contains("\r\n\r\npage-") {
            return Err(io::Error::other(format!("the response is {response:?}")));
        }
    }
    Ok(())
}

fn holds_connections(all: &Snapshot) -> bool {
    let service = all.get::<Service>(&key("pages")).unwrap();
    Idling::of_service(service.metadata()).is_some_and(|it| it.idle)
}

fn is_scaled_to_zero(all: &Snapshot) -> bool {
    all.get::<Deployment>(&key("page")).unwrap().spec.replicas == Some(0)
}

fn has_no_pods(all: &Snapshot) -> bool {
    is_scaled_to_zero(all) && all.list::<Pod>().next().is_none()
}

#[test]
fn no_connection_is_lost_at_any_step_towards_zero() {
    with_shim(&[PYTHON], |shim| {
        let machines = TwoMachines::start(&shim);
        let (cluster, runtime) = (&machines.cluster, &machines.runtime);
        runtime.block_on(cluster.apply("page.yaml", &format!("{PAGES}{}", deployment()))).unwrap();
        let service = cluster_ip(cluster, "pages");
        for address in [NEAR, FAR, service] {
            until("the proxy listens", || get(address, 1).is_ok());
        }
        let wait = |step: fn(&Snapshot) -> bool| {
            runtime.block_on(cluster.until(TIMEOUT, |all| step(all).then_some(()))).unwrap();
        };
        wait(holds_connections);
        get(NEAR, 1).unwrap();
        wait(has_no_pods);
        get(service, 1000).unwrap();
        wait(is_scaled_to_zero);
        machines.order(Order::With(Box::new(move |_, _, _| get(service, 1).unwrap())));
        for ingress in [NEAR, FAR] {
            wait(has_no_pods);
            get(ingress, 50).unwrap();
        }
        machines.stop();
    });
}
