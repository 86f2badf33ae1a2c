//! WebAssembly in the pods of a whole cluster: guests resolve the names of services.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]

use quorate::Cluster;
use quorate::agent::LogOptions;
use quorate::kinds::{Pod, Service};
use quorate::process::testing::shim_program;
use quorate::types::ObjectKey;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);

/// A component that prints the addresses of the names in its arguments.
const GUEST: &str = include_str!("../../../../executors/wasm/tests/it/names.wat");

const SERVICE: &str = "
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {ports: [{port: 80}]}
";

const POD: &str = "
apiVersion: v1
kind: Pod
metadata: {name: guest}
spec:
  runtimeClassName: wasm
  restartPolicy: Never
  containers:
    - name: main
      image: 'file://GUEST'
      args: [web, web.default, web.default.svc.cluster.local.]
";

/// Whether this user may bind port 53, as a DNS server has to.
fn may_answer() -> bool {
    let bound = UdpSocket::bind((Ipv4Addr::LOCALHOST, 53));
    !bound.is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
}

/// Waits until the node's DNS server answers. Pods that start earlier use that of the machine.
async fn answers(cluster: &Cluster) -> bool {
    let (clock, noted) =
        (cluster.objects().seams().clock.clone(), cluster.nodes_dir().join("node-1/has-dns"));
    for _ in 0..6000 {
        if noted.exists() {
            return true;
        }
        clock.sleep(Duration::from_millis(10)).await;
    }
    false
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_guest_finds_a_service_by_its_name() {
    let Some(shim) = shim_program() else {
        println!("SKIP: quorate-shim is not built; cargo build -p quorate-process makes it");
        return;
    };
    if !may_answer() {
        println!("SKIP: a name server takes the right to use port 53");
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let guest = dir.path().join("names.wasm");
    std::fs::write(&guest, wat::parse_str(GUEST).unwrap()).unwrap();
    let cluster = Cluster::builder().data_dir(dir.path().join("data")).agents(1).shim(shim);
    let cluster = cluster.start().await.unwrap();
    assert!(answers(&cluster).await, "the node has no name server");

    let key = |name: &str| ObjectKey::namespaced("default", name);
    cluster.apply("web.yaml", SERVICE).await.unwrap();
    let address = cluster.until(LIMIT, |snapshot| {
        snapshot.get::<Service>(&key("web"))?.spec.as_ref()?.cluster_ip.clone()
    });
    let address: Ipv4Addr = address.await.unwrap().parse().unwrap();
    let pod = POD.replace("GUEST", &guest.display().to_string());
    cluster.apply("guest.yaml", &pod).await.unwrap();
    let ended = cluster.until(LIMIT, |snapshot| {
        let phase = snapshot.get::<Pod>(&key("guest"))?.status.as_ref()?.phase.clone()?;
        matches!(&*phase, "Succeeded" | "Failed").then_some(phase)
    });
    assert_eq!(ended.await.as_deref(), Some("Succeeded"));
    let said = cluster.logs(&key("guest"), "main", &LogOptions::default()).await.unwrap();
    let found = format!("{:08x}\n", u32::from(address));
    assert_eq!(said, found.repeat(3));
    cluster.shutdown().await.unwrap();
}
