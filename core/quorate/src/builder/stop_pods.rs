//! Stopping the pods that a cluster or a node has left running.

use super::ClusterBuilder;
use crate::{Error, NodeContext};
use futures::future::{BoxFuture, join_all};
use quorate_embedded::{DirLock, Layout};
use quorate_seams::Seams;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

impl ClusterBuilder {
    /// Stops all pods of the data directory, in place of starting the cluster. Returns the number of pods that were
    /// running. The cluster must have been shut down, or have crashed. The directory may also be that of a node with
    /// a process of its own.
    ///
    /// All containers get their stop signal at once, without `preStop` hooks, and are killed after their pod's grace
    /// period. Objects and volumes stay, so the next start runs the pods again, unless their restart policy is `Never`.
    ///
    /// Only the data directory, the shim and the executors of this builder matter.
    ///
    /// ```no_run
    /// # async fn example(cluster: quorate::Cluster) -> quorate::Result<()> {
    /// cluster.shutdown().await?;
    /// let stopped = quorate::Cluster::builder().data_dir("data").stop_pods().await?;
    /// println!("stopped {stopped} pods");
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The directory has no nodes or is in use, or some pods could not be stopped, for example because their executor
    /// is not configured. The other pods are stopped nevertheless.
    pub async fn stop_pods(self) -> Result<usize, Error> {
        // Boxed for the same reason as the start.
        let stopping: BoxFuture<'static, _> = Box::pin(self.stop_nodes());
        stopping.await
    }

    async fn stop_nodes(mut self) -> Result<usize, Error> {
        let Some(dir) = self.data_dir else {
            let reason = "is required to stop pods".to_owned();
            return Err(Error::Builder { field: "data_dir", reason });
        };
        let seams = self.seams.unwrap_or_else(Seams::system);
        let nodes = nodes_in(&dir, &seams)?;
        let _lock = DirLock::take(&dir)?;
        #[cfg(feature = "oci")]
        for (_, dir) in &nodes {
            self.node.add_former_oci(&dir.join("run"))?;
        }
        self.node.check().await?;
        let count = u8::try_from(nodes.len()).unwrap_or(u8::MAX);
        let executors = self.node.factories(count, Some(&dir));
        let (node, executors, seams) = (&self.node, &executors, &seams);
        let stopping = nodes.into_iter().map(|(name, dir)| async move {
            // No task is started, so the address is not used.
            let (address, run) = (Ipv4Addr::LOCALHOST, dir.join("run"));
            let context = NodeContext {
                name: name.clone(),
                dir: run,
                address,
                store: None,
                seams: seams.clone(),
            };
            let options = node.agent(context, &dir, executors).await?;
            let stopped = quorate_agent::stop_pods(&options, seams).await;
            stopped.map_err(|error| Error::node(&name, &error))
        });
        join_all(stopping).await.into_iter().sum()
    }
}

/// The names and directories of the nodes in a data directory.
fn nodes_in(dir: &Path, seams: &Seams) -> Result<Vec<(String, PathBuf)>, Error> {
    let list = |path: PathBuf| match seams.disk.exists(&path) {
        true => seams.disk.list(&path).map_err(|source| Error::Io { path, source }),
        false => Ok(Vec::new()),
    };
    let is_node = |dir: &Path| ["journal", "run"].iter().all(|it| seams.disk.exists(&dir.join(it)));
    if is_node(dir) {
        // Only Docker's executor needs the node's name, and it has recorded it.
        let docker = list(dir.join("docker"))?;
        let recorded = docker.iter().find_map(|file| file.strip_suffix(".name"));
        let name = recorded.or_else(|| dir.file_name()?.to_str()).unwrap_or_default();
        return Ok(vec![(name.to_owned(), dir.to_owned())]);
    }
    let parent = Layout::new(dir).nodes();
    let nodes = list(parent.clone())?.into_iter().map(|name| (name.clone(), parent.join(name)));
    let nodes: Vec<_> = nodes.filter(|(_, dir)| seams.disk.exists(&dir.join("journal"))).collect();
    if nodes.is_empty() {
        let reason = "contains no node: choose the directory of the process that runs the pods";
        return Err(Error::Layout { path: dir.to_owned(), reason: reason.to_owned() });
    }
    Ok(nodes)
}
