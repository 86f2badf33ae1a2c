//! A cluster and its settings.

use crate::Error;
use crate::process::MiniKube;
use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// A running cluster. Dropping it blocks until the cluster has ended.
#[derive(Debug)]
#[must_use = "the cluster ends when this is dropped"]
pub struct TestCluster {
    kubeconfig: PathBuf,
    _process: MiniKube,
}

impl TestCluster {
    /// Starts a cluster with controllers, a scheduler and one simulated node. Blocks until it is ready.
    ///
    /// # Errors
    /// `mini-kube` is missing, fails, or is not ready within a minute.
    pub fn start() -> Result<Self, Error> {
        Self::builder().start()
    }

    /// The default settings, to be changed.
    pub fn builder() -> TestClusterBuilder {
        let program = env::var_os("MINI_KUBE").filter(|name| !name.is_empty());
        TestClusterBuilder {
            program: program.unwrap_or_else(|| "mini-kube".into()).into(),
            is_bare: false,
            simulated_nodes: 1,
            timeout: Duration::from_secs(60),
        }
    }

    /// The file with the cluster's address and its administrator's credentials.
    #[must_use]
    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }
}

/// The settings of a [`TestCluster`].
#[derive(Clone, Debug)]
#[must_use = "call `start`"]
pub struct TestClusterBuilder {
    program: PathBuf,
    is_bare: bool,
    simulated_nodes: u32,
    timeout: Duration,
}

impl TestClusterBuilder {
    /// The path of `mini-kube`. By default, the variable `MINI_KUBE` names it, or it is on the path.
    pub fn program(mut self, path: impl Into<PathBuf>) -> Self {
        self.program = path.into();
        self
    }

    /// Serves only the API, without controllers, scheduler or nodes.
    pub fn bare(mut self) -> Self {
        self.is_bare = true;
        self
    }

    /// The number of nodes; one by default. Their pods only report that they run.
    pub fn simulated_nodes(mut self, count: u32) -> Self {
        self.simulated_nodes = count;
        self
    }

    /// How long the cluster may take to start, and to end before it is killed; a minute by default.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Starts the cluster, and blocks until it is ready.
    ///
    /// # Errors
    /// `mini-kube` is missing, fails, or is not ready in time.
    pub fn start(self) -> Result<TestCluster, Error> {
        let mut command = Command::new(&self.program);
        command.arg("test").arg(format!("--simulated-nodes={}", self.simulated_nodes));
        if self.is_bare {
            command.arg("--bare");
        }
        let mut process = MiniKube::spawn(command, self.timeout)
            .map_err(|source| Error::Spawn { program: self.program, source })?;
        let kubeconfig = process.wait_until_ready()?;
        Ok(TestCluster { kubeconfig, _process: process })
    }
}
