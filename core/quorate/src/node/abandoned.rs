//! Finds the nodes of a data directory that have pods but no longer get an agent.

use crate::Cluster;

impl Cluster {
    /// Their pods are not stopped, because another process may have taken the node over.
    pub(crate) fn warn_of_abandoned_nodes(&self) {
        let (nodes, disk) = (&self.parts.nodes, &self.parts.seams.disk);
        let Some(data_dir) = &self.parts.data_dir else { return };
        let started: Vec<_> = (0..self.parts.agents).map(|number| nodes.name(number)).collect();
        for name in disk.list(&nodes.dir).unwrap_or_default() {
            let dir = nodes.dir.join(&name);
            let has_pods = || disk.list(&dir.join("journal")).is_ok_and(|it| !it.is_empty());
            if !started.contains(&name) && has_pods() {
                tracing::warn!(
                    "the node {name} has no agent any more, but its pods may still run, also after they were replaced \
                     elsewhere: stop this process, and run `mini-kube stop-pods --data-dir {}`; then delete the node, and \
                     {} once its volumes are not needed",
                    data_dir.display(),
                    dir.display()
                );
            }
        }
    }
}
