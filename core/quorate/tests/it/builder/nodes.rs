//! The settings of nodes, on both builders, and the ways to stop a worker.

use crate::support::{LIMIT, refusal, says};
use quorate::agent::csi::{
    self, NodePublishVolumeRequest, NodeUnpublishVolumeRequest, VolumeDriver,
};
use quorate::agent::devices::{Allocation, Device, DevicePlugin};
use quorate::agent::{NodeResources, Ports};
use quorate::kinds::Node;
use quorate::types::{ObjectKey, Quantity};
use quorate::{Backend, Cluster, Component, NodeConfig, ServeOptions, Worker, async_trait, json};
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

fn configure(node: NodeConfig) -> NodeConfig {
    let resources = NodeResources::default()
        .offer("pods", Quantity::from_units(7))
        .offer("example.com/seat", Quantity::from_units(3));
    node.label("rack", "a").resources(resources).device_plugin(Chip).volume_driver(Empty)
}

/// Waits until a node has the label and the resources that [`configure`] sets.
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
    let builder = Cluster::builder()
        .data_dir(dir.path().join("data"))
        .agents(1)
        .executor(|_| Ok(FakeExecutor::new()))
        .nodes(configure)
        .network(|network| network.pod_networks_if_possible().pod_networks(false))
        .disable(Component::ServiceLb)
        .disable(Component::ServiceProxy);
    let cluster = builder.serve(ServeOptions::new("127.0.0.1:0").tls()).start().await.unwrap();
    is_as_configured(&cluster, "node-1").await;

    let url = cluster.api_url().unwrap();
    let token = cluster.join_token().unwrap();
    let join = async |name: &str| {
        let builder = Worker::builder(name, dir.path().join(name))
            .executor(|_| Ok(FakeExecutor::new()))
            .node(configure)
            .disable(Component::ServiceProxy);
        let worker = builder.join([url], token).await.unwrap();
        is_as_configured(&cluster, name).await;
        worker
    };
    join("one").await.shutdown().await.unwrap();
    join("two").await.stop_pods_and_shutdown(Duration::ZERO, Duration::ZERO).await.unwrap();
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
    says(refusal(cluster().nodes(|nodes| nodes.shim(&absent))).await, "no-such-file");
    says(rejoin(worker().node(|node| node.shim(&absent))).await, "no-such-file");

    // With an executor, nodes need no shim.
    let cluster = || cluster().executor(|_| Ok(FakeExecutor::new()));
    let worker = || worker().executor(|_| Ok(FakeExecutor::new()));
    let providers = |node: NodeConfig| node.image_credential_providers(&absent, &absent);
    says(refusal(cluster().nodes(providers)).await, "image_credential");
    says(rejoin(worker().node(providers)).await, "image_credential");
    let sysctls = |node: NodeConfig| node.allowed_unsafe_sysctls(["no.such"]);
    says(refusal(cluster().nodes(sysctls)).await, "no.such");
    says(rejoin(worker().node(sysctls)).await, "no.such");
}

#[tokio::test]
async fn the_doctor_gets_the_settings() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    std::fs::write(&file, "").unwrap();
    let builder = Cluster::builder().data_dir(dir.path()).nodes(|nodes| {
        nodes
            .host_path(dir.path().join("absent"))
            .pod_logs_dir(file.join("logs"))
            .network_backend(Backend::WireGuard)
            .ports(Ports::default().kubelet(12_345))
    });
    let doctor = format!("{:?}", builder.offline().doctor().await);
    for part in ["host_path: ", "pod_logs_dir: ", "WireGuard", "12345"] {
        says(&doctor, part);
    }
}
