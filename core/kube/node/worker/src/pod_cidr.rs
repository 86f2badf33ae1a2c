//! The pod addresses of this node: the cluster assigns them, and a file remembers them.

use crate::error::failed;
use crate::retry_log::RetryLog;
use crate::{Error, JoinOptions, cidrs};
use quorate_agent::{Agent, PodAddresses};
use quorate_api_client::Client;
use quorate_executor::record;
use quorate_kinds::k8s_openapi::api::core::v1::Taint;
use quorate_network::{DeclaredCidrs, NodeAddresses};
use quorate_reconcile::SyncingCache;
use quorate_resources::{Error as ObjectError, Metadata, Object};
use quorate_seams::{Disk, Seams, disk};
use quorate_types::{GroupKind, ObjectKey, Revision};
use serde_json::{Map, Value, json};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The range is kept twice: in a record with a checksum, and in a plain file, for when that record is damaged. Old
/// directories have only the plain file.
const CHECKSUMMED_FILE: &str = "pod-addresses.json";
const PLAIN_FILE: &str = "pod-addresses";
/// Pause between two attempts to reach a server.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const NO_ADDRESSES: &str = "the cluster had no addresses left for its pods when it registered: delete another node, or \
                            add a range with --cluster-cidr; then delete this node, so that it registers again";

/// The node's range of pod addresses and the ranges of its cluster, if its directory has them.
pub(crate) fn remembered(
    disk: &dyn Disk,
    dir: &Path,
) -> Result<Option<(PodAddresses, DeclaredCidrs)>, Error> {
    let io = |source| Error::Io { path: dir.join(PLAIN_FILE), source };
    Ok(load(disk, dir).map_err(io)?.zip(cidrs::load(disk, dir).map_err(io)?))
}

/// The same from the cluster, where this creates the node's object.
pub(crate) async fn assigned(
    client: &Client,
    options: &JoinOptions,
) -> Result<(PodAddresses, DeclaredCidrs), Error> {
    let JoinOptions { name, dir, seams, taints, .. } = options;
    let io = |source| Error::Io { path: dir.join(PLAIN_FILE), source };
    let mut retry_log = RetryLog::new(&seams.clock);
    let (range, declared) = loop {
        let ask =
            async { Ok((register(client, name, taints).await?, declared_cidrs(client).await?)) };
        match ask.await {
            Ok(found) => break found,
            Err(error @ ObjectError::Store(_)) => {
                retry_log.warn(client, &error);
                seams.clock.sleep(RETRY_INTERVAL).await;
            }
            Err(error) => return Err(failed(name, error)),
        }
    };
    let range: String = range.ok_or_else(|| failed(name, NO_ADDRESSES))?;
    let addresses = range.parse().map_err(|reason: String| failed(name, reason))?;
    seams.disk.create_dir_all(dir).map_err(io)?;
    cidrs::save(&*seams.disk, dir, &declared).map_err(io)?;
    save(&*seams.disk, dir, &range).map_err(io)?;
    Ok((addresses, declared))
}

/// Gives the agent new addresses whenever the cluster assigns another range. Runs for as long as it is polled.
pub(crate) async fn follow(agent: Arc<Agent>, cache: SyncingCache, dir: PathBuf, seams: Seams) {
    let key = ObjectKey::cluster(agent.node_name());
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
            tracing::error!(node = key.name, "{NO_ADDRESSES}");
            continue;
        };
        let Ok(addresses) = range.parse::<PodAddresses>() else { continue };
        // After a restart without a server, the node would give its pods addresses of the range in the file.
        while let Err(error) = save(&*seams.disk, &dir, &range) {
            tracing::error!(dir = %dir.display(), %error, "cannot save the node's pod addresses, trying again");
            seams.clock.sleep(cidrs::SAVE_RETRY_INTERVAL).await;
        }
        agent.set_pod_addresses(addresses);
    }
}

/// The range from the first file that is intact. With another range, all pods would be restarted.
fn load(disk: &dyn Disk, dir: &Path) -> io::Result<Option<PodAddresses>> {
    for file in
        [CHECKSUMMED_FILE, PLAIN_FILE].into_iter().filter(|file| disk.exists(&dir.join(file)))
    {
        let path = dir.join(file);
        let bytes = disk::read(disk, &path)?;
        let text = match file {
            CHECKSUMMED_FILE => record::decode::<String>(&bytes).map_err(|error| error.to_string()),
            _ => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        };
        match text.and_then(|text| text.trim().parse::<PodAddresses>()) {
            Ok(range) => return Ok(Some(range)),
            Err(reason) => {
                tracing::warn!(path = %path.display(), reason, "ignoring a damaged record of the node's pod addresses");
            }
        }
    }
    Ok(None)
}

fn save(disk: &dyn Disk, dir: &Path, range: &str) -> io::Result<()> {
    disk::replace(disk, &dir.join(CHECKSUMMED_FILE), &record::encode(&range)?)?;
    disk::replace(disk, &dir.join(PLAIN_FILE), range.as_bytes())
}

/// The range in the node's object, which is created if there is none.
async fn register(
    client: &Client,
    name: &str,
    taints: &[Taint],
) -> Result<Option<String>, ObjectError> {
    let (kind, key) = (GroupKind::new("", "Node"), ObjectKey::cluster(name));
    let node = match client.get(&kind, &key).await {
        Err(error) if error.is_not_found() => {
            let annotations = [(NodeAddresses::REQUIRED.to_owned(), "true".to_owned())].into();
            let metadata = Metadata { name: name.to_owned(), annotations, ..Metadata::default() };
            let (api_version, kind) = ("v1".to_owned(), "Node".to_owned());
            let mut body = Map::new();
            if !taints.is_empty() {
                body.insert("spec".to_owned(), json!({ "taints": taints }));
            }
            client.create(&Object { api_version, kind, metadata, body }).await?
        }
        found => found?,
    };
    Ok(given(&node))
}

/// The ranges in the annotations of the namespace `default`. A cluster without that namespace has only default ranges.
async fn declared_cidrs(client: &Client) -> Result<DeclaredCidrs, ObjectError> {
    match client.get(&GroupKind::new("", "Namespace"), &ObjectKey::cluster("default")).await {
        Ok(namespace) => Ok(DeclaredCidrs::from_annotations(&namespace.metadata.annotations)),
        Err(error) if error.is_not_found() => Ok(DeclaredCidrs::default()),
        Err(error) => Err(error),
    }
}

fn given(node: &Object) -> Option<String> {
    node.pointer("/spec/podCIDR").and_then(Value::as_str).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::OsDisk;
    use std::fs;

    #[test]
    fn a_node_keeps_its_range_when_a_bit_flips() {
        let (dir, range) = (tempfile::tempdir().unwrap(), "10.20.2.0/24");
        let found = || load(&OsDisk, dir.path()).unwrap().map(|range| range.to_string());
        assert_eq!(found(), None);
        fs::write(dir.path().join(PLAIN_FILE), range).unwrap();
        assert_eq!(found().as_deref(), Some(range), "as in an old directory");
        for file in [CHECKSUMMED_FILE, PLAIN_FILE] {
            save(&OsDisk, dir.path(), range).unwrap();
            let path = dir.path().join(file);
            fs::write(&path, fs::read_to_string(&path).unwrap().replace(".2.", ".3.")).unwrap();
            assert_eq!(found().as_deref(), Some(range), "{file}");
        }
    }
}
