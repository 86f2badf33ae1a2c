//! Updates the volumes of pods from their sources, and removes them again.

use super::budget::{Budget, are_large};
use super::drivers::Wanted;
use super::fill::{filled, open_paths, remove};
use super::memory::{remove_secrets, unmount_all};
use super::reclaim::reclaim;
use super::{
    Content, Drivers, ImageVolumes, VolumeContext, Volumes, api_access, fill, read, token,
};
use crate::base::error::{BoxError, ignore_not_found};
use crate::base::pod_logs;
use crate::context::NodeContext;
use crate::lifecycle::env::CachedSources;
use crate::lifecycle::status::ContainerEvent;
use quorate_kinds::k8s_openapi::api::core::v1::{Pod, Volume};
use quorate_seams::spawn_blocking;
use quorate_seams::sync::Mutex;
use quorate_types::{ErrorContext, Uid};
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Once};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Number of pods with large volumes whose contents the agent holds at the same time.
const LARGE_AT_ONCE: usize = 4;

/// The next step for a pod's volumes.
#[derive(Debug)]
pub(crate) enum Resolved {
    /// Drivers have to publish these. That may take minutes, for which no contents are held.
    Unpublished(Vec<Wanted>),
    /// These contents have to be written.
    Contents(Volumes, Option<OwnedSemaphorePermit>),
}

/// Provides the volumes of the node's pods.
#[derive(Debug)]
pub(crate) struct VolumeManager {
    node: Arc<NodeContext>,
    pub(crate) drivers: Arc<Drivers>,
    pub(crate) images: ImageVolumes,
    /// Held while volumes are written.
    filling: Arc<Mutex<()>>,
    large: Arc<Semaphore>,
    /// For the warning that secrets are on disk.
    warned: Once,
}

impl VolumeManager {
    pub(crate) fn new(node: Arc<NodeContext>, drivers: Arc<Drivers>) -> Self {
        let large = Arc::new(Semaphore::new(LARGE_AT_ONCE));
        let images = ImageVolumes::new(node.options.dir.clone());
        Self { node, drivers, images, filling: Arc::default(), large, warned: Once::new() }
    }

    /// Removes the data of deleted local volumes until the future is dropped.
    pub(crate) async fn reclaim(&self) {
        reclaim(&self.node, &self.filling).await;
    }

    /// Reads the sources of all volumes, and opens the node's paths that belong to them. This may take
    /// as long as the API or a file system does not respond. It writes nothing to the pod's directory,
    /// so the caller may give up.
    ///
    /// # Errors
    /// A source does not exist.
    pub(crate) async fn resolve(
        &self,
        uid: &Uid,
        pod: &Pod,
        pod_ip: IpAddr,
        host_paths: &[PathBuf],
    ) -> Result<Resolved, BoxError> {
        let (node, pod_dir) = (&*self.node, self.node.pod_dir(uid));
        let tokens = token::renew(node, &pod_dir, pod, token::requests(pod)).await?;
        let access = api_access::read(node, &pod_dir, pod).await?;
        let filled = spawn_blocking(move || filled(&pod_dir)).await.unwrap_or_default();
        let read_all = || {
            let snapshot = node.cache.snapshot();
            let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
            let storage = node.allocatable("ephemeral-storage");
            let sources = CachedSources { snapshot: &snapshot, namespace, storage };
            read(&VolumeContext {
                pod,
                facts: &node.facts(pod_ip),
                sources: &sources,
                claims: &sources,
                host_paths,
                tokens: &tokens,
                filled: &filled,
                budget: Budget::default(),
            })
        };
        let (mut contents, mut turn) = (read_all()?, None);
        let mut wanted = self.drivers.unpublished(uid, pod, &contents, fs_group(pod));
        if !wanted.is_empty() {
            drop(contents);
            for one in &mut wanted {
                self.drivers
                    .prepare(pod, one)
                    .await
                    .with_context(|| format!("volume {:?}", one.name))?;
            }
            return Ok(Resolved::Unpublished(wanted));
        }
        if are_large(&contents) {
            contents.clear();
            turn = Some(Arc::clone(&self.large).acquire_owned().await?);
            contents = read_all()?;
        }
        contents.extend(access);
        let opened = spawn_blocking(move || open_paths(&mut contents).map(|()| contents)).await;
        let contents = opened.ok_or("opening the volumes failed, see the agent's log")??;
        Ok(Resolved::Contents(contents, turn))
    }

    /// Takes that step. Returns whether it was the last one.
    ///
    /// # Errors
    /// A driver cannot provide a volume, or the disk cannot be written.
    pub(crate) async fn sync(
        &self,
        uid: &Uid,
        pod: &Pod,
        resolved: Resolved,
    ) -> Result<bool, BoxError> {
        let (contents, _turn) = match resolved {
            Resolved::Unpublished(wanted) => {
                return self.drivers.publish(uid, wanted).await.map(|()| false);
            }
            Resolved::Contents(contents, turn) => (contents, turn),
        };
        let group = fs_group(pod);
        let pod_dir = self.node.pod_dir(uid);
        let (directory, filling) = (pod_dir.clone(), Arc::clone(&self.filling));
        let read_only = read_only_claims(pod);
        let filled = spawn_blocking(move || {
            // Before the lock, which the volumes of all pods need.
            for (name, content) in contents.iter().filter(|(name, _)| !read_only.contains(*name)) {
                if let (Content::Claim(volume), Some(group)) = (content, group) {
                    volume.share(&pod_dir, name, group);
                }
            }
            // Containers of the same pod start concurrently and share its volumes.
            let _one = filling.lock();
            fill(&pod_dir, &contents, group)
        });
        let filled = filled.await.ok_or("writing the volumes failed, see the agent's log")?;
        if filled.with_context(|| format!("pod directory {}", directory.display()))? {
            self.warned.call_once(|| self.warn_of_secrets_on_disk());
        }
        Ok(true)
    }

    fn warn_of_secrets_on_disk(&self) {
        let message = "Secrets and tokens of pods are on this node's disk: the pods were started \
                       by an earlier release, or the node can write to no tmpfs at /run, /dev/shm \
                       or QUORATE_MEMORY_DIR";
        tracing::warn!("{message}");
        let event = ContainerEvent::warning("", "SecretsOnDisk", message.to_owned());
        self.node.events.record_of_node(&self.node.options.node_name, event);
    }

    /// The pods that have directories on the disk.
    pub(crate) async fn pods_on_disk(&self) -> BTreeSet<Uid> {
        let places = ["pods", "csi/pods"].map(|place| self.node.options.dir.join(place));
        let list = move || {
            let entries = places.iter().map(std::fs::read_dir); // The agent's own path.
            let names = entries.flatten().flatten().flatten().map(|entry| entry.file_name());
            names.filter_map(|name| pod_of(name.to_str()?)).collect()
        };
        spawn_blocking(list).await.unwrap_or_default()
    }

    /// Removes the directory of a pod, if there is one.
    pub(crate) async fn remove_pod_dir(&self, pod: &Uid) -> io::Result<()> {
        self.remove_with_volumes(pod, self.node.pod_dir(pod)).await
    }

    /// Removes the volumes of a pod that has terminated, which may occupy memory and a lot of disk
    /// space. Its output stays.
    pub(crate) async fn remove_volumes(&self, pod: &Uid) -> io::Result<()> {
        self.remove_with_volumes(pod, self.node.pod_dir(pod).join("volumes")).await
    }

    /// Removes a directory that contains volumes, after drivers have unpublished theirs.
    async fn remove_with_volumes(&self, pod: &Uid, directory: PathBuf) -> io::Result<()> {
        self.drivers.unpublish(pod).await.map_err(io::Error::other)?;
        let pod_dir = self.node.pod_dir(pod);
        let removed = move || {
            unmount_all(&pod_dir)?;
            remove_secrets(&pod_dir)?;
            if directory == pod_dir {
                pod_logs::remove(&pod_dir)?;
            }
            remove(&directory)
        };
        let panicked = || Err(io::Error::other("the thread that removed it panicked"));
        ignore_not_found(spawn_blocking(removed).await.unwrap_or_else(panicked))?;
        // The removal of the next pod tries again.
        if let Err(error) = self.images.remove_unused().await {
            tracing::warn!(%error, "cannot remove the files of unused image volumes");
        }
        Ok(())
    }
}

fn fs_group(pod: &Pod) -> Option<u32> {
    u32::try_from(pod.spec.as_ref()?.security_context.as_ref()?.fs_group?).ok()
}

/// The pod whose directory has this name; `None` if the agent did not create the directory.
fn pod_of(name: &str) -> Option<Uid> {
    let bits = u128::from_str_radix(&name.replace('-', ""), 16).ok()?;
    Some(Uid::from_random(bits)).filter(|uid| uid.as_str() == name)
}

/// The names of the volumes whose claims a pod uses with `readOnly`.
fn read_only_claims(pod: &Pod) -> BTreeSet<String> {
    let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    let name =
        |it: &Volume| it.persistent_volume_claim.as_ref()?.read_only?.then(|| it.name.clone());
    volumes.filter_map(name).collect()
}

#[cfg(test)]
mod tests;
