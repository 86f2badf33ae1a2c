//! WebAssembly in the pods of a whole cluster: names of Services, policies and buckets.

use crate::{CLUSTER_LOCK, TIMEOUT, key, low_ports};
use quorate::Cluster;
use quorate::agent::LogOptions;
use quorate::kinds::{Event, Namespace, Pod, Service};
use quorate::resources::{DeleteOptions, Kind, PageRequest};
use quorate::store::RangeRequest;
use quorate::types::ObjectKey;
use quorate::wasm::WasmHost;
use quorate_resources::decode_stored;
use quorate_test_support::{Need, built, eventually, require};
use std::io::Write;
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;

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
    let cluster = Cluster::builder()
        .data_dir(dir.path().join("data"))
        .agents(1)
        .nodes(|nodes| nodes.shim(shim));
    let cluster = cluster.start().await.unwrap();
    // Pods that start earlier use the DNS server of the machine.
    let noted = cluster.nodes_dir().join("node-1/has-dns");
    eventually("the node has a name server", async || noted.exists()).await;

    cluster.load("web.yaml", SERVICE).await.unwrap();
    let address = cluster.until(TIMEOUT, |snapshot| {
        snapshot.get::<Service>(&key("web"))?.spec.as_ref()?.cluster_ip.clone()
    });
    let address: Ipv4Addr = address.await.unwrap().parse().unwrap();
    let pod = POD.replace("GUEST", &guest.display().to_string());
    cluster.load("guest.yaml", &pod).await.unwrap();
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

/// A module that traps unless its host computes a tax.
const TAXED: &str = r#"(module
  (import "shop" "tax" (func $tax (param i64) (result i64)))
  (memory (export "memory") 1)
  (func (export "_start")
    (if (i64.ne (call $tax (i64.const 100)) (i64.const 20)) (then unreachable))))"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_builder_gives_guests_host_functions_and_changes_the_executors_options() {
    let Some(shim) = built("quorate-shim") else { return };
    let _lock = CLUSTER_LOCK.lock().await;
    let dir = tempfile::tempdir().unwrap();
    let guest = dir.path().join("taxed.wasm");
    std::fs::write(&guest, wat::parse_str(TAXED).unwrap()).unwrap();
    let host = WasmHost::new().module_functions(|linker| {
        linker.func_wrap("shop", "tax", |cents: i64| cents / 5).map(drop)
    });
    let elsewhere = dir.path().join("elsewhere");
    let records = elsewhere.join("tasks");
    let cluster = Cluster::builder()
        .data_dir(dir.path().join("data"))
        .agents(1)
        .nodes(|nodes| nodes.shim(shim));
    let cluster = cluster.nodes(|nodes| {
        nodes.wasm_host(host).wasm_options(move |options| options.dir.clone_from(&elsewhere))
    });
    let cluster = cluster.start().await.unwrap();

    let pod = POD.replace("GUEST", &guest.display().to_string());
    cluster.load("guest.yaml", &pod).await.unwrap();
    let ended = cluster.until(TIMEOUT, |snapshot| {
        let phase = snapshot.get::<Pod>(&key("guest"))?.status.as_ref()?.phase.clone()?;
        matches!(&*phase, "Succeeded" | "Failed").then_some(phase)
    });
    assert_eq!(ended.await.as_deref(), Some("Succeeded"));
    assert!(records.is_dir());
    cluster.shutdown().await.unwrap();
}

const SHOP: &str = "
apiVersion: v1
kind: Pod
metadata: {name: NAME, namespace: shop, labels: {app: NAME}}
spec:
  runtimeClassName: wasm
  containers: [{name: main, image: 'file://GUEST', ports: [{containerPort: 8080}]}]
---
apiVersion: v1
kind: Service
metadata: {name: NAME, namespace: shop}
spec: {selector: {app: NAME}, ports: [{port: 8000, targetPort: 8080}]}
";

const POLICIES: &str = "
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress, Egress]
  ingress: [{from: [{podSelector: {matchLabels: {app: web}}}], ports: [{port: 8080}]}]
";

/// Requires `shop.c` as a component in this directory.
pub(crate) fn build_shop(dir: &Path) -> Option<PathBuf> {
    let guest = dir.join("shop.wasm");
    let build = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../executors/wasm/tests/guests/build");
    let status = Command::new(build).arg("shop.c").arg(&guest).status().unwrap();
    require(Need::Peer("a compiler for shop.c"), status.success())?;
    Some(guest)
}

/// Starts `shop.c`. Returns the addresses of its pod and of its Service.
async fn start_shop(cluster: &Cluster, name: &str, guest: &Path) -> [String; 2] {
    let manifest = SHOP.replace("NAME", name).replace("GUEST", &guest.display().to_string());
    cluster.load("shop.yaml", &manifest).await.unwrap();
    let key = ObjectKey::namespaced("shop", name);
    let addresses = cluster.until(TIMEOUT, |all| {
        let pod = all.get::<Pod>(&key)?.status.as_ref()?.pod_ip.clone()?;
        let service = all.get::<Service>(&key)?.spec.as_ref()?.cluster_ip.clone()?;
        Some([format!("{pod}:8080"), format!("{service}:8000")])
    });
    addresses.await.unwrap()
}

async fn answers(address: &str, path: &str, expected: &str) {
    let get = || {
        let mut stream = TcpStream::connect(address)?;
        write!(stream, "GET {path} HTTP/1.0\r\nhost: shop\r\n\r\n")?;
        std::io::read_to_string(stream)
    };
    let what = format!("{address}{path} answers {expected}");
    eventually(&what, async || get().is_ok_and(|answer| answer.ends_with(expected))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guests_in_the_process_obey_policies_and_their_buckets_go_with_their_namespace() {
    let Some(shim) = built("quorate-shim") else { return };
    let dir = tempfile::tempdir().unwrap();
    let Some(guest) = build_shop(dir.path()) else { return };
    let _lock = CLUSTER_LOCK.lock().await;
    let cluster = Cluster::builder()
        .data_dir(dir.path().join("data"))
        .agents(1)
        .nodes(|nodes| nodes.shim(shim));
    let cluster = cluster.start().await.unwrap();
    let namespace = "apiVersion: v1\nkind: Namespace\nmetadata: {name: shop}";
    cluster.load("namespace.yaml", namespace).await.unwrap();
    let db = start_shop(&cluster, "db", &guest).await;
    let [web, _] = start_shop(&cluster, "web", &guest).await;
    let [other, _] = start_shop(&cluster, "other", &guest).await;
    answers(&other, &format!("/g/{}", db[1]), "reached").await;

    cluster.load("policies.yaml", POLICIES).await.unwrap();
    for target in &db {
        answers(&other, &format!("/g/{target}"), "denied").await;
        answers(&web, &format!("/g/{target}"), "reached").await;
    }
    answers(&db[0], &format!("/g/{web}"), "denied").await;

    answers(&web, "/i/visits", "count 1").await;
    let objects = cluster.objects();
    let stored = async || {
        objects.store().range(RangeRequest::prefix("/quorate/keyvalue/")).await.unwrap().count
    };
    assert_eq!(stored().await, 2);
    let shop = ObjectKey::cluster("shop");
    objects.delete(&Namespace::group_kind(), &shop, DeleteOptions::default()).await.unwrap();
    eventually("the buckets are gone", async || stored().await == 0).await;
    cluster.shutdown().await.unwrap();
}
