//! The calls by which a volume is staged, published and expanded.

use super::operations::Operation;
use super::records::{Paths, begin, blocking, of_pod, write};
use super::{Driver, DriverVolume, Drivers};
use crate::base::error::BoxError;
use crate::csi::{NodeExpandVolumeRequest, NodePublishVolumeRequest, NodeStageVolumeRequest};
use crate::lifecycle::status::ContainerEvent;
use crate::volumes::claim::{ClaimedVolume, VolumeSource};
use crate::volumes::{Content, Volumes};
use quorate_executor::share_tree;
use quorate_kinds::csi::{RESIZE_PENDING, has_condition};
use quorate_kinds::{PersistentVolumeClaim, Pod, Secret};
use quorate_types::{ErrorContext, GroupKind, ObjectKey, Uid};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A volume that a pod needs of a driver.
#[derive(Clone)]
pub(crate) struct Wanted {
    /// Its name in the pod.
    pub(crate) name: String,
    pub(super) pod: Arc<Pod>,
    claimed: ClaimedVolume,
    pub(super) volume: DriverVolume,
    /// What the driver is told about the pod, which may include tokens.
    pub(super) pod_info: BTreeMap<String, String>,
    /// Whether the node gives the files to the pod's `fsGroup`.
    pub(super) needs_chown: bool,
}

impl fmt::Debug for Wanted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Wanted").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Drivers {
    /// Those of a pod's volumes that it has to wait for. Those that have grown are expanded meanwhile.
    pub(crate) fn unpublished(
        &self,
        uid: &Uid,
        pod: &Pod,
        volumes: &Volumes,
        group: Option<u32>,
    ) -> Vec<Wanted> {
        let listed = pod.spec.iter().flat_map(|spec| &spec.volumes).flatten();
        let mut taken: BTreeSet<&String> = listed.clone().map(|own| &own.name).collect();
        let mut shared = None;
        let mut wanted = Vec::new();
        for own in listed {
            let Some(Content::Claim(claimed)) = volumes.get(&own.name) else { continue };
            let VolumeSource::Driver(source) = &claimed.source else { continue };
            let mut volume = DriverVolume::clone(source);
            // A pod may list a claim twice, or give the name of a PersistentVolume to another volume.
            volume.data.named_after_volume =
                !source.data.inline && taken.insert(&source.data.volume);
            let dir = of_pod(&self.node.options.dir, uid.as_str()).join(&own.name);
            if let Some(known) = self.published.lock().get_mut(&dir) {
                if known.volume.size() < volume.size() {
                    self.operations.push(Operation::Expand(dir));
                }
                known.volume.data.capacity = volume.data.capacity;
                known.volume.resized = volume.resized;
                known.volume.expand_secret = volume.expand_secret;
                continue;
            }
            volume.read_only |=
                own.persistent_volume_claim.as_ref().is_some_and(|it| it.read_only == Some(true));
            volume.capability.volume_mount_group = group;
            wanted.push(Wanted {
                name: own.name.clone(),
                pod: Arc::clone(shared.get_or_insert_with(|| Arc::new(pod.clone()))),
                claimed: claimed.clone(),
                volume,
                pod_info: BTreeMap::new(),
                needs_chown: false,
            });
        }
        wanted
    }

    /// Publishes volumes that have been prepared.
    pub(crate) async fn publish(&self, uid: &Uid, all: Vec<Wanted>) -> Result<(), BoxError> {
        for wanted in all {
            let name = wanted.name.clone();
            self.publish_one(uid, wanted).await.with_context(|| format!("volume {name:?}"))?;
        }
        Ok(())
    }

    async fn publish_one(&self, uid: &Uid, mut wanted: Wanted) -> Result<(), BoxError> {
        let node_dir = self.node.options.dir.clone();
        let dir = of_pod(&node_dir, uid.as_str()).join(&wanted.name);
        let claimed = wanted.claimed.clone();
        let data = wanted.volume.data.clone();
        let pods = node_dir.join("pods");
        blocking(move || claimed.check_free(&pods)).await?;
        let driver = self.get(&data.driver_name)?;
        let turn = self.turn(&driver, &data.volume_handle).await;
        let held = dir.clone();
        wanted.volume.data = blocking(move || begin(&node_dir, held, data)).await?;
        let paths = Paths::new(&self.node.options.dir, dir.clone(), &wanted.volume.data);
        self.mount(&driver, &wanted, &paths).await?;
        wanted.pod_info.clear();
        self.published.lock().insert(dir.clone(), wanted);
        drop(turn);
        // It may have grown while no pod had it.
        self.attempt(Operation::Expand(dir)).await;
        Ok(())
    }

    /// The volume with this directory, while a pod has it.
    pub(super) fn find_published(&self, dir: &Path) -> Option<Wanted> {
        self.published.lock().get(dir).cloned()
    }

    pub(super) async fn mount(
        &self,
        driver: &Driver,
        wanted: &Wanted,
        paths: &Paths,
    ) -> Result<(), BoxError> {
        let (volume, data) = (&wanted.volume, &wanted.volume.data);
        let publish_context = self.hold(data, paths).await?;
        if !data.inline && !self.staged.lock().contains(&paths.volume) {
            let request = NodeStageVolumeRequest {
                volume_id: data.volume_handle.clone(),
                staging_target_path: paths.staging.clone(),
                volume_capability: volume.capability.clone(),
                secrets: self.secrets(volume.stage_secret.as_ref()).await?,
                volume_context: volume.context.clone(),
                publish_context: publish_context.clone(),
            };
            self.answer(driver, "NodeStageVolume", driver.driver.node_stage_volume(request))
                .await?;
            self.staged.lock().insert(paths.volume.clone());
        }
        let request = NodePublishVolumeRequest {
            volume_id: data.volume_handle.clone(),
            staging_target_path: if data.inline { PathBuf::new() } else { paths.staging.clone() },
            target_path: paths.target.clone(),
            volume_capability: volume.capability.clone(),
            readonly: volume.read_only,
            secrets: self.secrets(volume.publish_secret.as_ref()).await?,
            volume_context: volume
                .context
                .clone()
                .into_iter()
                .chain(wanted.pod_info.clone())
                .collect(),
            publish_context,
        };
        self.answer(driver, "NodePublishVolume", driver.driver.node_publish_volume(request))
            .await?;
        if let Some(group) = volume.capability.volume_mount_group.filter(|_| wanted.needs_chown) {
            let target = paths.target.clone();
            // As with a kubelet, the pod starts anyway.
            if let Err(error) =
                self.answer(driver, "fsGroup", blocking(move || share_tree(&target, group))).await
            {
                tracing::warn!(volume = data.volume, group, %error, "cannot set the group of a volume");
            }
        }
        Ok(())
    }

    /// Expands a published volume, if it has grown.
    pub(super) async fn expand(&self, dir: &Path) -> Result<(), BoxError> {
        let Some(Wanted { volume, .. }) = self.find_published(dir) else { return Ok(()) };
        let driver = &*self.get(&volume.data.driver_name)?;
        let _turn = self.turn(driver, &volume.data.volume_handle).await;
        let Some(Wanted { volume, .. }) = self.find_published(dir) else { return Ok(()) };
        let paths = Paths::new(&self.node.options.dir, dir.to_owned(), &volume.data);
        let noting = paths.clone();
        let data = volume.data.clone();
        let known = blocking(move || noting.note_staging(&data)).await?;
        // The resizer of a plugin says whether the node has anything to do.
        if volume.resized.is_none() && (known >= volume.data.capacity || driver.plugin.is_some()) {
            return Ok(());
        }
        let request = NodeExpandVolumeRequest {
            volume_id: volume.data.volume_handle.clone(),
            volume_path: paths.target.clone(),
            staging_target_path: paths.staging.clone(),
            required_bytes: volume.data.capacity,
            volume_capability: volume.capability.clone(),
            secrets: self.secrets(volume.expand_secret.as_ref()).await?,
        };
        self.answer(driver, "NodeExpandVolume", driver.driver.node_expand_volume(request)).await?;
        let (common, grown) = (paths.volume.clone(), volume.data.clone());
        blocking(move || write(&common, &grown)).await?;
        self.report_expansion(&volume).await
    }

    /// Updates the claim, if that waits for the node.
    async fn report_expansion(&self, volume: &DriverVolume) -> Result<(), BoxError> {
        let Some((key, capacity)) = &volume.resized else { return Ok(()) };
        let claim = self.find::<PersistentVolumeClaim>(key).await?;
        let Some(mut claim) = claim.filter(|it| has_condition(it, RESIZE_PENDING)) else {
            return Ok(());
        };
        if let Some(Value::Object(status)) = claim.body.get_mut("status") {
            status.insert("capacity".to_owned(), json!({ "storage": capacity }));
            status.remove("allocatedResourceStatuses");
            if let Some(Value::Array(all)) = status.get_mut("conditions") {
                all.retain(|it| it["type"] != RESIZE_PENDING && it["type"] != "Resizing");
            }
        }
        let claim = self.node.objects.update_status(claim).await?;
        let message =
            format!("MountVolume.NodeExpandVolume succeeded for volume {:?}", volume.data.volume);
        self.node
            .events
            .record_about(claim, ContainerEvent::normal("", "FileSystemResizeSuccessful", message));
        Ok(())
    }

    async fn secrets(&self, key: Option<&ObjectKey>) -> Result<BTreeMap<String, String>, BoxError> {
        let Some(key) = key else { return Ok(BTreeMap::new()) };
        let secret = self.node.objects.get(&GroupKind::new("", "Secret"), key).await;
        let secret = secret.and_then(|secret| secret.decode::<Secret>());
        let secret = secret.with_context(|| format!("Secret {key}"))?;
        let data = secret.data.unwrap_or_default().into_iter();
        Ok(data.map(|(name, text)| (name, String::from_utf8_lossy(&text.0).into_owned())).collect())
    }
}
