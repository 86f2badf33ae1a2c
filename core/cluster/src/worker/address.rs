//! The pod addresses of this node: the cluster assigns them, and a file remembers them.

use super::failed;
use super::remote::Complaint;
use crate::Error;
use quorate_agent::{Agent, PodAddresses};
use quorate_api_client::Client;
use quorate_reconcile::SyncingCache;
use quorate_resources::{Error as ObjectError, Metadata, Object};
use quorate_seams::{Seams, SharedDisk, disk};
use quorate_types::{GroupKind, ObjectKey, Revision};
use serde_json::{Map, Value};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Pause between two attempts to reach a server.
const RETRY: Duration = Duration::from_secs(1);
const NO_ADDRESSES: &str =
    "the cluster has no addresses left for its pods: configure some, or delete a node";

/// The node's range of pod addresses: from its directory, or at the first start from the cluster, where this creates
/// the node's object.
pub(super) async fn of_node(
    client: &Client,
    name: &str,
    dir: &Path,
    seams: &Seams,
) -> Result<PodAddresses, Error> {
    let path = dir.join("pod-addresses");
    let io = |source| Error::Io { path: path.clone(), source };
    if seams.disk.exists(&path) {
        let text = disk::read(&*seams.disk, &path).map_err(io)?;
        match String::from_utf8_lossy(&text).trim().parse::<PodAddresses>() {
            Ok(range) => return Ok(range),
            Err(reason) => {
                tracing::warn!(path = %path.display(), reason, "cannot read the node's pod addresses, asking a server");
            }
        }
    }
    let mut complaint = Complaint::new(&seams.clock);
    let range = loop {
        match register(client, name).await {
            Ok(range) => break range,
            Err(error @ ObjectError::Store(_)) => {
                complaint.about(&error);
                seams.clock.sleep(RETRY).await;
            }
            Err(error) => return Err(failed(name, error)),
        }
    };
    let range: String = range.ok_or_else(|| failed(name, NO_ADDRESSES))?;
    let addresses = range.parse().map_err(|reason: String| failed(name, reason))?;
    seams.disk.create_dir_all(dir).map_err(io)?;
    disk::replace(&*seams.disk, &path, range.as_bytes()).map_err(io)?;
    Ok(addresses)
}

/// Gives the agent new addresses whenever the cluster assigns another range. Runs for as long as it is polled.
pub(super) async fn follow(agent: Arc<Agent>, cache: SyncingCache, dir: PathBuf, disk: SharedDisk) {
    let (path, key) = (dir.join("pod-addresses"), ObjectKey::cluster(agent.node_name()));
    let (cache, mut known, mut seen) = (cache.wait_for_sync().await, None, Revision::NONE);
    loop {
        let snapshot = cache.wait_for(seen.next()).await;
        seen = snapshot.revision();
        let Some(node) = snapshot.object(&GroupKind::new("", "Node"), &key) else { continue };
        let range = given(&node);
        if known.replace(range.clone()).as_ref() == Some(&range) {
            continue;
        }
        let Some(range) = range else {
            tracing::error!(
                node = key.name,
                "{NO_ADDRESSES}; then delete this node, so that it registers again"
            );
            continue;
        };
        let Ok(addresses) = range.parse::<PodAddresses>() else { continue };
        if let Err(error) = disk::replace(&*disk, &path, range.as_bytes()) {
            tracing::warn!(path = %path.display(), %error, "cannot save the node's pod addresses");
        }
        agent.set_pod_addresses(addresses);
    }
}

/// The range in the node's object, which is created if there is none.
async fn register(client: &Client, name: &str) -> Result<Option<String>, ObjectError> {
    let (kind, key) = (GroupKind::new("", "Node"), ObjectKey::cluster(name));
    let node = match client.get(&kind, &key).await {
        Err(error) if error.is_not_found() => {
            let metadata = Metadata { name: name.to_owned(), ..Metadata::default() };
            let (api_version, kind) = ("v1".to_owned(), "Node".to_owned());
            client.create(&Object { api_version, kind, metadata, body: Map::new() }).await?
        }
        found => found?,
    };
    Ok(given(&node))
}

fn given(node: &Object) -> Option<String> {
    node.pointer("/spec/podCIDR").and_then(Value::as_str).map(str::to_owned)
}
