//! Stopping the pods of a data directory whose agents have stopped.

use super::NodeOptions;
use crate::{Error, NodeContext};
use futures::future::{BoxFuture, join_all};
use quorate_embedded::{DirLock, Layout};
use quorate_seams::Seams;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

impl NodeOptions {
    /// Returns the number of pods that were running. Boxed, so that it is not compiled again in each program.
    pub(crate) fn stop_pods(
        self,
        dir: PathBuf,
        seams: Seams,
        max_grace: Duration,
    ) -> BoxFuture<'static, Result<usize, Error>> {
        Box::pin(self.stop_nodes(dir, seams, max_grace))
    }

    async fn stop_nodes(
        mut self,
        dir: PathBuf,
        seams: Seams,
        max_grace: Duration,
    ) -> Result<usize, Error> {
        let nodes = nodes_in(&dir, &seams)?;
        // Only the directories of nodes are written to.
        nodes.iter().try_for_each(|(_, dir)| DirLock::check_owner(dir))?;
        let _lock = DirLock::take_to_clean_up(&dir)?;
        #[cfg(feature = "oci")]
        for (_, dir) in &nodes {
            self.add_former_oci(&dir.join("run"))?;
        }
        self.check().await?;
        let count = u8::try_from(nodes.len()).unwrap_or(u8::MAX);
        let executors = self.factories(count, Some(&dir));
        let (node, executors, seams) = (&self, &executors, &seams);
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
            let stopped = quorate_agent::stop_pods_within(&options, seams, max_grace).await;
            stopped.map_err(|error| Error::node(&name, error))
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
