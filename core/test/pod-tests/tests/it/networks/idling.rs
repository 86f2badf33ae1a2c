//! A Deployment that is scaled to zero, and the connections that wake it.

use super::cluster::{PAGE, PAGES, PYTHON};
use super::machine::with_cluster;
use super::programs::{POSTGRES, database};
use super::two_machines::{FAR, NEAR, with_two_machines};
use crate::key;
use quorate::kinds::{Deployment, Pod, Service};
use quorate::reconcile::Snapshot;
use quorate_kinds::idling::Idling;
use quorate_test_support::until;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::process::Command;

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
    with_two_machines(&[PYTHON], |machines, cluster| {
        cluster.apply(&format!("{PAGES}{}", deployment()));
        let service = cluster.cluster_ip("pages");
        for address in [NEAR, FAR, service] {
            until("the proxy listens", || get(address, 1).is_ok());
        }
        let wait = |step: fn(&Snapshot) -> bool| {
            cluster.wait_for("the next step", |all| step(all).then_some(()));
        };
        wait(holds_connections);
        get(NEAR, 1).unwrap();
        wait(has_no_pods);
        get(service, 1000).unwrap();
        wait(is_scaled_to_zero);
        machines.on_far(|| get(service, 1).unwrap());
        for ingress in [NEAR, FAR] {
            wait(has_no_pods);
            get(ingress, 50).unwrap();
        }
    });
}

/// PostgreSQL as a Deployment whose pod goes on for five seconds after its deletion.
fn idling_database() -> String {
    let set = database();
    let (manifest, claim) = set.split_once("  volumeClaimTemplates:").unwrap();
    let mut manifest = manifest.to_owned();
    for (old, new) in [
        (
            "StatefulSet\nmetadata: {",
            "Deployment\nmetadata: {annotations: {quorate.dev/idle-after-seconds: '3'}, ",
        ),
        ("serviceName: db", "strategy: {type: Recreate}"),
        ("PeriodSeconds: 5", "PeriodSeconds: 30"),
        ("volumes: [", "volumes: [{name: data, persistentVolumeClaim: {claimName: data}}, "),
        (
            "readinessProbe: {",
            "lifecycle: {preStop: {sleep: {seconds: 5}}}\n          readinessProbe: {periodSeconds: 1, ",
        ),
    ] {
        assert!(manifest.contains(old), "{old}");
        manifest = manifest.replace(old, new);
    }
    let spec = claim.lines().last().unwrap().trim();
    format!(
        "{manifest}---\n{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: data}}, {spec}}}"
    )
}

#[test]
fn postgresql_keeps_every_acknowledged_row_if_it_is_woken_while_it_stops() {
    with_cluster(&[&format!("{POSTGRES}/postgres"), "/usr/bin/psql"], |cluster| {
        cluster.apply(&idling_database());
        let address = cluster.service("db", 1);
        // PostgreSQL listens before it accepts sessions, and says so.
        let sql = |text: &str| {
            let mut psql = Command::new("/usr/bin/psql");
            let output =
                psql.args(["-h", &address, "-U", "postgres", "-Atc", text]).output().unwrap();
            let error = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success() || error.contains("is starting up"), "{error}");
            output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
        };
        let falls_asleep = || {
            let is_asleep = |all: &Snapshot| {
                let replicas = all.get::<Deployment>(&key("db")).unwrap().spec.replicas;
                replicas == Some(0) && all.list::<Pod>().all(|pod| pod.metadata().is_deleting())
            };
            cluster.wait_for("it falls asleep", |all| is_asleep(all).then_some(()));
        };
        until("the table exists", || sql("create table t (n int)").is_some());
        let (_, mut updates) = cluster.cache().subscribe();
        let two_pods = cluster.runtime.spawn(async move {
            while updates.next().await.is_some_and(|it| it.snapshot.list::<Pod>().count() < 2) {}
        });
        falls_asleep();
        for _ in 0..20 {
            until("a row is acknowledged", || sql("insert into t values (1)").is_some());
        }
        falls_asleep();
        until("it has started", || sql("select 1").is_some());
        assert_eq!(sql("select count(*) from t").unwrap().trim(), "20");
        assert!(!two_pods.is_finished(), "two pods have had the volume at the same time");
        two_pods.abort();
    });
}
