//! A machine for tests with whole clusters, which need the program `quorate-shim` beside the tests.

use super::blocking::BlockingCluster;
use crate::{CLUSTER_LOCK, TIMEOUT};
use quorate::{Cluster, ClusterBuilder};
use quorate_test_support::netns::on_machine;
use quorate_test_support::{Need, built, require};
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

/// What outlives the clusters of a test.
pub(crate) struct Machine {
    pub(crate) runtime: Runtime,
    pub(crate) shim: PathBuf,
    pub(crate) dir: TempDir,
}

impl Machine {
    /// A cluster with one node, in the directory of this machine.
    pub(crate) fn builder(&self) -> ClusterBuilder {
        Cluster::builder().data_dir(self.dir.path()).agents(1).nodes(|nodes| nodes.shim(&self.shim))
    }

    pub(crate) fn start(&self, builder: ClusterBuilder) -> BlockingCluster {
        BlockingCluster::start(&self.runtime, builder).unwrap()
    }

    /// Runs a test with a ready cluster whose pods have network namespaces of their own.
    pub(crate) fn run(&self, builder: ClusterBuilder, test: impl FnOnce(&BlockingCluster)) {
        let cluster = self.start(builder.network(|network| network.pod_networks(true)));
        self.runtime.block_on(cluster.ready(TIMEOUT)).unwrap();
        test(&cluster);
        cluster.delete_workloads();
        cluster.shutdown();
    }
}

/// Runs a test that requires these files in a network namespace of its own, while no other cluster runs.
pub(crate) fn with_machine(files: &[&str], test: impl FnOnce(&Machine) + Send + 'static) {
    let exists = |file: &&str| require(Need::Peer(file), Path::new(file).exists()).is_some();
    let Some(shim) = built("quorate-shim").filter(|_| files.iter().all(exists)) else { return };
    let _lock = CLUSTER_LOCK.blocking_lock();
    on_machine(|| test(&Machine { runtime: runtime(), shim, dir: TempDir::new().unwrap() }));
}

/// The same with a cluster of one node that serves Ingresses.
pub(crate) fn with_cluster(files: &[&str], test: impl FnOnce(&BlockingCluster) + Send + 'static) {
    with_machine(files, |it| it.run(it.builder().enable(quorate::Component::Ingress), test));
}

/// A runtime whose threads are in the caller's network namespace.
pub(crate) fn runtime() -> Runtime {
    Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap()
}
