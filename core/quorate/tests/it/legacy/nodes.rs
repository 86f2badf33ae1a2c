//! The settings of nodes, on both builders, and the ways to stop a worker.

use crate::support::{LIMIT, refusal, says};
use quorate::agent::csi::{
    self, NodePublishVolumeRequest, NodeUnpublishVolumeRequest, VolumeDriver,
};
use quorate::agent::devices::{Allocation, Device, DevicePlugin};
use quorate::agent::{Capacity, NodeResources, Ports};
use quorate::kinds::Node;
use quorate::network::CidrOptions;
use quorate::types::{ObjectKey, Quantity};
use quorate::{Backend, Cluster, NodeTiming, ServeOptions, Worker, async_trait, json};
use quorate_test_support::fake_executor::FakeExecutor;
use std::time::Duration;

#[derive(Debug)]
struct Chip;

#[async_trait]
impl DevicePlugin for Chip {
    fn resource_name(&self) -> &str {
        "example.com/chip"
    }

    async fn list(&self) -> csi::Result<Vec<Device>> {
        Ok(vec![Device::new("0", true)])
    }

    async fn allocate(&self, _: &[String]) -> csi::Result<Allocation> {
        Ok(Allocation::default())
    }
}

#[derive(Debug)]
struct Empty;

#[async_trait]
impl VolumeDriver for Empty {
    fn name(&self) -> &str {
        "empty.example.com"
    }

    async fn node_publish_volume(&self, _: NodePublishVolumeRequest) -> csi::Result<()> {
        Ok(())
    }

    async fn node_unpublish_volume(&self, _: NodeUnpublishVolumeRequest) -> csi::Result<()> {
        Ok(())
    }
}

/// Waits until a node has the label, the capacity and the resources that these tests set.
async fn is_as_configured(cluster: &Cluster, name: &str) {
    let wanted = [
        ("/status/capacity/pods", "7"),
        ("/status/capacity/example.com~1seat", "3"),
        ("/status/capacity/example.com~1chip", "1"),
    ];
    let found = cluster.until(LIMIT, |all| {
        let node = all.get::<Node>(&ObjectKey::cluster(name))?;
        let has = |&(path, value): &(&str, &str)| node.object.pointer(path) == Some(&json!(value));
        (wanted.iter().all(has) && node.metadata().labels.contains_key("rack")).then_some(())
    });
    assert!(
        found.await.is_some(),
        "{:?}",
        cluster.snapshot().get::<Node>(&ObjectKey::cluster(name))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_get_their_settings_and_workers_stop() {
    let dir = tempfile::tempdir().unwrap();
    let capacity = Capacity { pods: 7, ..Capacity::default() };
    let seats = || NodeResources::default().offer("example.com/seat", Quantity::from_units(3));
    let builder = Cluster::builder()
        .data_dir(dir.path().join("data"))
        .agents(1)
        .executor(|_| Ok(FakeExecutor::new()))
        .node_label("rack", "a")
        .node_capacity(capacity)
        .node_resources(seats())
        .device_plugin(Chip)
        .volume_driver(Empty)
        .pod_networks_if_possible()
        .pod_networks(false)
        .service_lb(false)
        .proxy(None);
    let cluster = builder.serve(ServeOptions::new("127.0.0.1:0").tls()).start().await.unwrap();
    is_as_configured(&cluster, "node-1").await;

    let url = cluster.api_url().unwrap();
    let token = cluster.join_token().unwrap();
    let join = async |name: &str| {
        let builder = Worker::builder(name, dir.path().join(name))
            .executor(|_| Ok(FakeExecutor::new()))
            .label("rack", "a")
            .capacity(capacity)
            .resources(seats())
            .timing(NodeTiming::default())
            .device_plugin(Chip)
            .volume_driver(Empty)
            .proxy(None);
        let worker = builder.join([url], token).await.unwrap();
        is_as_configured(&cluster, name).await;
        worker
    };
    join("one").await.stop().await.unwrap();
    join("two").await.shut_down(Duration::ZERO, Duration::ZERO).await.unwrap();
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn both_builders_refuse_invalid_settings_of_nodes() {
    let dir = tempfile::tempdir().unwrap();
    let absent = dir.path().join("no-such-file");
    let cluster = || Cluster::builder().data_dir(dir.path()).agents(1);
    let worker = || Worker::builder("edge", dir.path());
    let rejoin = async |builder: quorate::WorkerBuilder| {
        builder.rejoin(["https://127.0.0.1:1"]).await.unwrap_err()
    };
    says(refusal(cluster().shim(&absent)).await, "no-such-file");
    says(rejoin(worker().shim(&absent)).await, "no-such-file");

    // With an executor, nodes need no shim.
    let cluster = || cluster().executor(|_| Ok(FakeExecutor::new()));
    let worker = || worker().executor(|_| Ok(FakeExecutor::new()));
    says(refusal(cluster().image_credential_providers(&absent, &absent)).await, "image_credential");
    says(rejoin(worker().image_credential_providers(&absent, &absent)).await, "image_credential");
    says(refusal(cluster().allowed_unsafe_sysctls(["no.such"])).await, "no.such");

    let worker = worker().host_path(&absent).pod_logs_dir(&absent);
    let worker = worker.network_backend(Backend::HostGateway).ports(Ports::default());
    #[cfg(feature = "plugins")]
    let worker = worker.kubelet_dir(&absent);
    says(rejoin(worker.allowed_unsafe_sysctls(["no.such"])).await, "no.such");
}

#[tokio::test]
async fn the_doctor_gets_the_settings() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    std::fs::write(&file, "").unwrap();
    let builder = Cluster::builder()
        .data_dir(dir.path())
        .host_path(dir.path().join("absent"))
        .pod_logs_dir(file.join("logs"))
        .network_backend(Backend::WireGuard)
        .ports(Ports::default().kubelet(12_345))
        .cidrs(CidrOptions::default())
        .node_address([127, 0, 0, 1].into());
    #[cfg(feature = "plugins")]
    let builder = builder.kubelet_dir(dir.path());
    let doctor = format!("{:?}", builder.doctor().await);
    for part in ["host_path: ", "pod_logs_dir: ", "WireGuard", "12345"] {
        says(&doctor, part);
    }
}
