//! Gives the nodes of a server their names back after a restore.

use crate::{Cluster, Error};
use quorate_kinds::{Lease, Pod};
use quorate_resources::Kind;
use quorate_server::access::release_node;
use quorate_types::ObjectKey;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

impl Cluster {
    /// Lets a node join under its name, whichever key the backup has for it, unless another one has used the name since
    /// the restore.
    pub(super) async fn reclaim_node(&self, name: &str) -> Result<(), Error> {
        let Some(restored) = self.parts.launcher.server().and_then(|it| it.restored_at()) else {
            return Ok(());
        };
        let snapshot = self.handle.snapshot();
        let lease =
            snapshot.object(&Lease::group_kind(), &ObjectKey::namespaced("kube-node-lease", name));
        if lease.is_some_and(|lease| lease.metadata.resource_version > Some(restored)) {
            return Ok(());
        }
        if !self.parts.nodes.dir.join(name).join("journal").exists() {
            let uids = snapshot
                .scan(&Pod::group_kind())
                .filter_map(|pod| Some(pod.metadata.uid.as_ref()?.to_string()))
                .collect();
            if let Some(other) = running_from(name, &uids) {
                let other = other.display();
                let reason = format!(
                    "its pods still run from {other}, and would run twice: restore the backup there with --in-place, \
                     which keeps them and their volumes; or run `mini-kube stop-pods --data-dir {other}`, and move \
                     nodes/{name}/volumes from there to this data directory"
                );
                return Err(Error::node_message(name, reason));
            }
        }
        Ok(release_node(self.objects(), name, restored).await?)
    }
}

/// The data directory from which a shim on this machine runs one of these pods for the node.
fn running_from(node: &str, pods: &BTreeSet<String>) -> Option<PathBuf> {
    let infix = format!("/nodes/{node}/run/process/");
    fs::read_dir("/proc").ok()?.flatten().find_map(|process| {
        let line = fs::read_to_string(process.path().join("cmdline")).ok()?;
        let dir = line.strip_prefix("quorate-shim\0")?.split_terminator('\0').next_back()?;
        let (data, pod) = dir.rsplit_once(&infix)?;
        pods.contains(pod).then(|| data.into())
    })
}
