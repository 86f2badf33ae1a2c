//! WebAssembly in the pods of a whole cluster: guests resolve the names of services.

use crate::{CLUSTER_LOCK, TIMEOUT, key, low_ports};
use quorate::Cluster;
use quorate::agent::LogOptions;
use quorate::kinds::{Event, Pod, Service};
use quorate::resources::{Kind, PageRequest, decode_stored};
use quorate_test_support::{built, eventually};
use std::net::Ipv4Addr;

/// A component that prints the addresses of the names in its arguments.
const GUEST: &str = include_str!("../../../../../executors/wasm/tests/it/names.wat");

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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_guest_finds_a_service_by_its_name() {
    let Some(shim) = low_ports().and_then(|()| built("quorate-shim")) else { return };
    let _lock = CLUSTER_LOCK.lock().await;
    let dir = tempfile::tempdir().unwrap();
    let guest = dir.path().join("names.wasm");
    std::fs::write(&guest, wat::parse_str(GUEST).unwrap()).unwrap();
    let cluster = Cluster::builder().data_dir(dir.path().join("data")).agents(1).shim(shim);
    let cluster = cluster.start().await.unwrap();
    // Pods that start earlier use the DNS server of the machine.
    let noted = cluster.nodes_dir().join("node-1/has-dns");
    eventually("the node has a name server", async || noted.exists()).await;

    cluster.apply("web.yaml", SERVICE).await.unwrap();
    let address = cluster.until(TIMEOUT, |snapshot| {
        snapshot.get::<Service>(&key("web"))?.spec.as_ref()?.cluster_ip.clone()
    });
    let address: Ipv4Addr = address.await.unwrap().parse().unwrap();
    let pod = POD.replace("GUEST", &guest.display().to_string());
    cluster.apply("guest.yaml", &pod).await.unwrap();
    let ended = cluster.until(TIMEOUT, |snapshot| {
        let phase = snapshot.get::<Pod>(&key("guest"))?.status.as_ref()?.phase.clone()?;
        matches!(&*phase, "Succeeded" | "Failed").then_some(phase)
    });
    assert_eq!(ended.await.as_deref(), Some("Succeeded"));
    let said = cluster.logs(&key("guest"), "main", &LogOptions::default()).await.unwrap();
    let found = format!("{:08x}\n", u32::from(address));
    assert_eq!(said, found.repeat(3));
    let is_reported = async || {
        let request = PageRequest::new(Event::group_kind(), None);
        let events = cluster.objects().stored_page(request).await.unwrap();
        events.items.iter().any(|it| decode_stored(it).unwrap().body["reason"] == "Compiling")
    };
    eventually("the pod has an event about its compilation", is_reported).await;
    cluster.shutdown().await.unwrap();
}
