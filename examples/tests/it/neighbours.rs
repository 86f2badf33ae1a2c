//! Several clusters on one machine: none is ever reached through the addresses of another.

use super::support::{TIMEOUT, builder, remove, start};
use quorate::Cluster;
use quorate::kinds::{Pod, Service};
use quorate::network::{ClusterRange, RangeClaim, RangeRegistry};
use quorate::types::ObjectKey;
use quorate_test_support::{eventually, tcp};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

/// A pod that sends a word on each connection, behind a Service.
async fn serve(cluster: &Cluster, word: &str) {
    let manifest = format!(
        "apiVersion: v1\nkind: Service\nmetadata: {{name: web, namespace: default}}\n\
         spec: {{selector: {{app: web}}, ports: [{{port: 8000, targetPort: 8080}}]}}\n---\n\
         apiVersion: v1\nkind: Pod\nmetadata: {{name: web, namespace: default, labels: {{app: web}}}}\n\
         spec:\n  terminationGracePeriodSeconds: 1\n  runtimeClassName: process\n  containers:\n  \
         - name: main\n    image: file://{program}\n    args: [answer, \"$(POD_IP):8080\", {word}]\n    \
         env: [{{name: POD_IP, valueFrom: {{fieldRef: {{fieldPath: status.podIP}}}}}}]\n    \
         readinessProbe: {{tcpSocket: {{port: 8080}}, periodSeconds: 1}}\n",
        program = env!("CARGO_BIN_EXE_host"),
    );
    cluster.load("web.yaml", &manifest).await.unwrap();
}

fn web() -> ObjectKey {
    ObjectKey::namespaced("default", "web")
}

/// The Service's address.
async fn service(cluster: &Cluster) -> Ipv4Addr {
    let address = cluster.until(TIMEOUT, |snapshot| {
        snapshot.get::<Service>(&web())?.spec.as_ref()?.cluster_ip.as_ref()?.parse().ok()
    });
    address.await.expect("the Service has an address")
}

/// The pod's address, once its container is ready after this many restarts.
async fn pod(cluster: &Cluster, restarts: i32) -> Ipv4Addr {
    let ready = cluster.until(TIMEOUT, |snapshot| {
        let status = snapshot.get::<Pod>(&web())?.status.clone()?;
        let container = status.container_statuses?.into_iter().next()?;
        let ready = container.ready && container.restart_count == restarts;
        status.pod_ip.filter(|_| ready)?.parse().ok()
    });
    ready.await.expect("the pod is ready")
}

/// The word that the Service sends; retries until there is one.
async fn answer(cluster: &Cluster) -> String {
    let address = SocketAddr::from((service(cluster).await, 8000));
    eventually(&format!("{address} answers"), async || tcp::exchange(address, "")).await
}

/// Deletes the pod and stops the cluster.
async fn end(cluster: Cluster) {
    remove(&cluster, "web").await;
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_cluster_keeps_its_addresses_and_its_running_pods() {
    let dir = tempfile::tempdir().unwrap();
    let first = start(builder(&dir.path().join("first"))).await;
    serve(&first, "first").await;
    let before = (service(&first).await, pod(&first, 0).await);
    assert_eq!(answer(&first).await, "first");
    first.shutdown().await.unwrap();

    let second = start(builder(&dir.path().join("second"))).await;
    serve(&second, "second").await;
    pod(&second, 0).await;
    let other = service(&second).await;
    assert_ne!(other.octets()[1], before.0.octets()[1], "it has a range of its own");

    let first = start(builder(&dir.path().join("first"))).await;
    for _ in 0..20 {
        assert_eq!(answer(&first).await, "first");
        assert_eq!(answer(&second).await, "second");
    }
    assert_eq!((service(&first).await, pod(&first, 0).await), before, "nothing has moved");
    end(first).await;
    end(second).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_whose_range_was_taken_moves_with_its_members_pods_and_services() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = start(builder(dir.path()).members(3)).await;
    serve(&cluster, "moved").await;
    let (old_service, old_pod) = (service(&cluster).await, pod(&cluster, 0).await);
    cluster.shutdown().await.unwrap();

    // A program that does not know the registry would do the same.
    let old = ClusterRange::containing(old_service).unwrap();
    let taken = RangeClaim::hold(old).unwrap();
    let cluster = start(builder(dir.path()).members(3)).await;
    let new = ClusterRange::containing(service(&cluster).await).unwrap();
    assert_ne!(new, old);
    assert_eq!(Some(service(&cluster).await), new.counterpart(old_service, old));
    let entry = RangeRegistry::shared().entries().into_iter().find(|entry| entry.range == new);
    assert_eq!(entry.unwrap().owner.data_dir(), dir.path());

    let address = pod(&cluster, 1).await;
    assert_eq!(Some(address), new.counterpart(old_pod, old));
    assert_eq!(answer(&cluster).await, "moved");
    TcpListener::bind((old_pod, 8080)).expect("nothing of the cluster is left in its old range");
    drop(taken);

    // The cluster stays in its new range although the old one is free again, and its members find each other there.
    cluster.shutdown().await.unwrap();
    let cluster = start(builder(dir.path()).members(3)).await;
    let leader = cluster.leader().unwrap();
    cluster.kill_member(leader).await.unwrap();
    cluster.restart_member(leader).await.unwrap();
    assert_eq!(answer(&cluster).await, "moved");
    assert_eq!(Some(service(&cluster).await), new.counterpart(old_service, old));
    assert_eq!(pod(&cluster, 1).await, address);
    end(cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copied_data_directory_is_a_cluster_of_its_own() {
    let dir = tempfile::tempdir().unwrap();
    let (original, copy) = (dir.path().join("original"), dir.path().join("copy"));
    let first = start(builder(&original).members(3)).await;
    serve(&first, "word").await;
    let address = pod(&first, 0).await;
    first.shutdown().await.unwrap();
    let copied = std::process::Command::new("cp").arg("-a").args([&original, &copy]).status();
    assert!(copied.unwrap().success());

    let first = start(builder(&original).members(3)).await;
    let second = start(builder(&copy).members(3)).await;
    assert_ne!(service(&first).await, service(&second).await);
    assert_ne!(pod(&second, 1).await, address);
    assert_eq!((answer(&first).await, answer(&second).await), ("word".into(), "word".into()));
    end(second).await;
    assert_eq!(answer(&first).await, "word");
    assert_eq!(pod(&first, 0).await, address, "the original's pod was left alone");
    end(first).await;
}
