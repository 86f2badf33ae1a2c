//! A cluster on two machines with one link between them, which is called `far` on the caller's machine.

use super::blocking::BlockingCluster;
use super::cluster::answers;
use super::machine::{Machine, runtime, with_machine};
use quorate::seams::sync::Mutex;
use quorate::{ClusterBuilder, NodeTiming, ServeOptions, Worker, WorkerBuilder};
use quorate_test_support::netns::{self, run};
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::runtime::Runtime;

/// Their addresses.
pub(crate) const NEAR: Ipv4Addr = Ipv4Addr::new(192, 168, 77, 1);
pub(crate) const FAR: Ipv4Addr = Ipv4Addr::new(192, 168, 77, 2);

/// A lost node is noticed soon, but its pods are not evicted.
pub(crate) const QUICK: NodeTiming = NodeTiming {
    heartbeat: Duration::from_secs(1),
    lease: Duration::from_secs(5),
    evict_after: Duration::from_secs(3600),
};

/// Creates the network namespace of the second machine, and the link to it.
pub(crate) fn far_machine() -> File {
    netns::neighbour("far", "192.168.77")
}

/// Both machines, with the nodes `node-1` and `far`.
pub(crate) struct TwoMachines<'m> {
    pub(crate) cluster: BlockingCluster,
    pub(crate) near: &'m Machine,
    /// The node `far`, while it runs.
    worker: Mutex<Option<Worker>>,
    far_runtime: Runtime,
    far: File,
}

impl<'m> TwoMachines<'m> {
    /// The second machine has no node yet.
    pub(crate) fn unjoined(near: &'m Machine, builder: ClusterBuilder) -> Self {
        let far = far_machine();
        let builder =
            builder.data_dir(near.dir.path().join("data")).nodes(|nodes| nodes.timing(QUICK));
        let builder =
            builder.network(|network| network.pod_networks(true).node_address(NEAR.into()));
        let cluster = near.start(builder.serve(ServeOptions::new(format!("{NEAR}:0")).tls()));
        let far_runtime = netns::inside(&far, runtime);
        Self { cluster, near, worker: Mutex::new(None), far_runtime, far }
    }

    /// Runs `work` on the second machine.
    pub(crate) fn on_far<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        netns::inside(&self.far, work)
    }

    /// The settings of the node `far`, with a directory of this name.
    pub(crate) fn worker(&self, dir: &str) -> WorkerBuilder {
        let worker = Worker::builder("far", self.near.dir.path().join(dir));
        worker
            .node(|node| node.shim(&self.near.shim))
            .address(FAR.into())
            .node(|node| node.timing(QUICK))
    }

    /// Starts the node of the second machine. Without a URL it gets that of the server.
    pub(crate) fn join(&self, worker: WorkerBuilder, url: Option<&str>) -> quorate::Result<()> {
        let (url, token) = (url.or(self.cluster.api_url()), self.cluster.join_token().unwrap());
        let worker = self.on_far(|| self.far_runtime.block_on(worker.join(url, token)))?;
        *self.worker.lock() = Some(worker);
        Ok(())
    }

    /// Stops the node of the second machine, if it runs. Its pods go on.
    pub(crate) fn stop_worker(&self) {
        let Some(worker) = self.worker.lock().take() else { return };
        self.on_far(|| self.far_runtime.block_on(worker.shutdown())).unwrap();
    }

    /// Connects to an address from each machine, until all of these pods have answered.
    pub(crate) fn both_hear(&self, address: SocketAddr, pods: &[&str]) {
        answers(address, pods);
        self.on_far(|| answers(address, pods));
    }

    /// Deletes all pods, and then stops both machines.
    pub(crate) fn stop(self) {
        self.cluster.delete_workloads();
        self.stop_worker();
        drop((self.far_runtime, self.far));
        self.cluster.shutdown();
        assert!(!run("ip link").contains("quorate-"), "nothing is left of the pods' network");
    }
}

/// Runs a test that requires these files with a node on each machine, and then stops both.
pub(crate) fn with_two_machines(
    files: &[&str],
    test: impl FnOnce(&TwoMachines<'_>, &BlockingCluster) + Send + 'static,
) {
    with_machine(files, |near| {
        let both = TwoMachines::unjoined(near, near.builder().enable(quorate::Component::Ingress));
        both.join(both.worker("far"), None).unwrap();
        test(&both, &both.cluster);
        both.stop();
    });
}
