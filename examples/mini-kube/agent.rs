//! Runs a node in its own process.

use crate::arguments::Agent;
use crate::{announce, restart};
use quorate::{Result, Worker, WorkerBuilder};

pub(crate) async fn run(options: &Agent) -> Result<()> {
    let text = format!("mini-kube runs pods as node {}\n", options.name);
    let mut worker = join(options).await?;
    while announce(worker.run_until_signal_or_new_address(), &text).await?.is_some() {
        let Some(next) = restart(join(options)).await? else { break };
        worker = next;
    }
    Ok(())
}

async fn join(options: &Agent) -> Result<Worker> {
    let mut worker = Worker::builder(&options.name, options.data_dir());
    for (key, value) in &options.node.labels {
        worker = worker.label(key, value);
    }
    worker = options.node.taints().into_iter().fold(worker, WorkerBuilder::node_taint);
    if let Some(images) = &options.node.images {
        worker = worker.images(images);
    }
    if let Some(socket) = &options.node.docker {
        worker = worker.docker(socket);
    }
    for oci in options.node.oci() {
        worker = worker.oci(oci);
    }
    if let Some((config, bin_dir)) = options.node.credential_providers() {
        worker = worker.image_credential_providers(config, bin_dir);
    }
    if let Some(dir) = &options.manifests {
        worker = worker.manifests(dir);
    }
    for dir in options.node.host_paths() {
        worker = worker.host_path(dir);
    }
    if let Some(address) = options.address {
        worker = worker.address(address);
    }
    worker =
        options.node.node_external_ip.iter().copied().fold(worker, WorkerBuilder::node_external_ip);
    worker = options
        .node
        .node_port_addresses()
        .into_iter()
        .fold(worker, WorkerBuilder::node_port_addresses);
    if let Some(range) = options.pod_addresses {
        worker = worker.pod_addresses(range);
    }
    worker = options.node.kubelet_dir().into_iter().fold(worker, WorkerBuilder::kubelet_dir);
    worker = options.node.pod_logs_dir().into_iter().fold(worker, WorkerBuilder::pod_logs_dir);
    worker = worker.wasm_workers().wasm_egress(&options.node.wasm_egress);
    worker = worker.allowed_unsafe_sysctls(&options.node.allowed_unsafe_sysctls);
    worker =
        worker.network_backend(options.node.network_backend.clone()).ports(options.node.ports());
    match options.token() {
        Ok(token) => worker.join(&options.servers, &token).await,
        Err(_) => worker.rejoin(&options.servers).await,
    }
}
