//! Updates the volumes of a pod from their sources.

use super::fill::{filled, open_paths};
use super::{VolumeContext, Volumes, api_access, fill, read, token};
use crate::node::Node;
use crate::pod::CachedSources;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_seams::spawn_blocking;
use quorate_types::Uid;
use std::net::IpAddr;
use std::sync::Arc;

/// Reads the sources of all volumes, and opens the node's paths that belong to them. This may take
/// as long as the API or a file system does not respond. It writes nothing to the pod's directory,
/// so the caller may give up.
///
/// # Errors
/// A source does not exist.
pub(crate) async fn resolve(
    node: &Node,
    uid: &Uid,
    pod: &Pod,
    pod_ip: IpAddr,
) -> Result<Volumes, String> {
    let pod_dir = node.pod_dir(uid);
    let tokens = token::renew(node, &pod_dir, pod, token::requests(pod)).await?;
    let access = api_access::read(node, &pod_dir, pod).await?;
    let filled = spawn_blocking(move || filled(&pod_dir)).await.unwrap_or_default();
    let mut contents = {
        let snapshot = node.cache.snapshot();
        let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
        let sources = CachedSources { snapshot: &snapshot, namespace, storage: node.storage() };
        read(&VolumeContext {
            pod,
            facts: &node.facts(pod_ip),
            sources: &sources,
            claims: &sources,
            host_paths: &node.options.host_paths,
            tokens: &tokens,
            filled: &filled,
        })?
    };
    contents.extend(access);
    let opened = spawn_blocking(move || open_paths(&mut contents).map(|()| contents)).await;
    let opened = opened.ok_or("opening the volumes failed, see the agent's log")?;
    opened.map_err(|error| error.to_string())
}

/// Writes the volumes that have changed.
///
/// # Errors
/// A driver cannot provide a volume, or the disk cannot be written.
pub(crate) async fn sync(
    node: &Node,
    uid: &Uid,
    pod: &Pod,
    contents: Volumes,
) -> Result<(), String> {
    let context = pod.spec.as_ref().and_then(|spec| spec.security_context.as_ref());
    let group = context.and_then(|context| u32::try_from(context.fs_group?).ok());
    node.publish(uid, pod, &contents, group).await?;
    let pod_dir = node.pod_dir(uid);
    let (directory, filling) = (pod_dir.clone(), Arc::clone(&node.filling));
    let filled = spawn_blocking(move || {
        std::fs::create_dir_all(pod_dir.join("logs"))?;
        // Containers of the same pod start concurrently and share its volumes.
        let _one = filling.lock();
        fill(&pod_dir, &contents, group)
    });
    let filled = filled.await.ok_or("writing the volumes failed, see the agent's log")?;
    filled.map_err(|error| format!("pod directory {}: {error}", directory.display()))
}

#[cfg(test)]
mod tests;
