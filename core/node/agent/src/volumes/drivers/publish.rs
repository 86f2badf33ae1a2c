//! The calls by which a volume is staged, published and expanded, and taken back.

use super::records::{Paths, blocking, forget, is_used, of_pod, read, write};
use super::{Driver, DriverVolume, Drivers};
use crate::base::error::{BoxError, ignore_not_found};
use crate::csi::{
    NodeExpandVolumeRequest, NodePublishVolumeRequest, NodeStageVolumeRequest,
    NodeUnpublishVolumeRequest, NodeUnstageVolumeRequest,
};
use crate::lifecycle::status::ContainerEvent;
use crate::volumes::claim::{ClaimedVolume, VolumeSource};
use crate::volumes::local::entries;
use crate::volumes::{Content, Volumes};
use quorate_executor::share_tree;
use quorate_kinds::csi::{RESIZE_PENDING, has_condition};
use quorate_kinds::{PersistentVolumeClaim, Pod, Secret};
use quorate_types::{ErrorContext, GroupKind, ObjectKey, Uid};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fmt, fs};

/// A volume that has to be published for a pod, or expanded.
pub(crate) struct Wanted {
    /// Its name in the pod.
    pub(crate) name: String,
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
    /// Those of a pod's volumes for which drivers have to be called.
    pub(crate) fn unpublished(
        &self,
        uid: &Uid,
        pod: &Pod,
        volumes: &Volumes,
        group: Option<u32>,
    ) -> Vec<Wanted> {
        let listed = pod.spec.iter().flat_map(|spec| &spec.volumes).flatten();
        let wanted = listed.filter_map(|own| {
            let Content::Claim(claimed) = volumes.get(&own.name)? else { return None };
            let VolumeSource::Driver(volume) = &claimed.source else { return None };
            let dir = of_pod(&self.node.options.dir, uid.as_str()).join(&own.name);
            if self.published.lock().get(&dir) >= Some(&volume.size()) {
                return None;
            }
            let mut volume = DriverVolume::clone(volume);
            volume.read_only |=
                own.persistent_volume_claim.as_ref().is_some_and(|it| it.read_only == Some(true));
            volume.capability.volume_mount_group = group;
            let (name, claimed) = (own.name.clone(), claimed.clone());
            Some(Wanted { name, claimed, volume, pod_info: BTreeMap::new(), needs_chown: false })
        });
        wanted.collect()
    }

    /// Publishes volumes that have been prepared.
    pub(crate) async fn publish(&self, uid: &Uid, all: Vec<Wanted>) -> Result<(), BoxError> {
        for wanted in all {
            let published = self.publish_one(uid, &wanted).await;
            published.with_context(|| format!("volume {:?}", wanted.name))?;
        }
        Ok(())
    }

    async fn publish_one(&self, uid: &Uid, wanted: &Wanted) -> Result<(), BoxError> {
        let (dir, volume, data) = (&self.node.options.dir, &wanted.volume, &wanted.volume.data);
        let (claimed, pods) = (wanted.claimed.clone(), dir.join("pods"));
        blocking(move || claimed.check_free(&pods)).await?;
        let driver = self.get(&data.driver_name)?;
        let paths = Paths::new(dir, of_pod(dir, uid.as_str()).join(&wanted.name), data);
        let _turn = self.turn(&driver, &data.volume_handle).await;
        let (noting, noted) = (paths.clone(), data.clone());
        let known = blocking(move || noting.note(&noted)).await?;
        if !self.published.lock().contains_key(&paths.pod) {
            self.mount(&driver, wanted, &paths).await?;
        }
        // The resizer of a plugin says whether the node has anything to do.
        if volume.resized.is_some() || (known < data.capacity && driver.plugin.is_none()) {
            self.expand(&driver, volume, &paths).await?;
        }
        self.published.lock().insert(paths.pod, volume.size());
        Ok(())
    }

    async fn mount(&self, driver: &Driver, wanted: &Wanted, paths: &Paths) -> Result<(), BoxError> {
        let (volume, data) = (&wanted.volume, &wanted.volume.data);
        let publish_context = self.hold(data, paths).await?;
        if !data.inline && !self.published.lock().contains_key(&paths.volume) {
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
            self.published.lock().insert(paths.volume.clone(), volume.size());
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

    async fn expand(
        &self,
        driver: &Driver,
        volume: &DriverVolume,
        paths: &Paths,
    ) -> Result<(), BoxError> {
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

    /// Unpublishes all volumes of a pod that belong to drivers.
    pub(crate) async fn unpublish(&self, pod: &Uid) -> Result<(), BoxError> {
        let dir = of_pod(&self.node.options.dir, pod.as_str());
        let listed = dir.clone();
        let all = blocking(move || match entries(&listed)? {
            none if none.is_empty() => ignore_not_found(fs::remove_dir(listed)).map(|()| none),
            all => Ok(all),
        });
        let all = all.await?;
        if all.is_empty() {
            return Ok(());
        }
        let mut outcome = Ok(());
        for held in all {
            self.published.lock().remove(&held);
            // A volume that cannot be unpublished now does not prevent the others from being
            // unpublished.
            outcome = outcome.and(self.unpublish_one(held).await);
        }
        outcome?;
        blocking(move || ignore_not_found(fs::remove_dir(dir))).await
    }

    async fn unpublish_one(&self, held: PathBuf) -> Result<(), BoxError> {
        let noted = held.clone();
        let Some(data) = blocking(move || read(&noted)).await? else {
            // The driver was never called for this volume.
            return blocking(move || forget(&held)).await;
        };
        let (driver, dir) = (self.get(&data.driver_name)?, self.node.options.dir.clone());
        let (paths, volume_id) = (Paths::new(&dir, held, &data), data.volume_handle);
        let _turn = self.turn(&driver, &volume_id).await;
        let request = NodeUnpublishVolumeRequest {
            volume_id: volume_id.clone(),
            target_path: paths.target.clone(),
        };
        self.answer(&driver, "NodeUnpublishVolume", driver.driver.node_unpublish_volume(request))
            .await?;
        let (volume, own) = (data.volume, paths.clone());
        if !blocking(move || own.clear_target().and_then(|()| is_used(&dir, &volume, &own.pod)))
            .await?
        {
            self.published.lock().remove(&paths.volume);
            if !data.inline {
                let request = NodeUnstageVolumeRequest {
                    volume_id,
                    staging_target_path: paths.staging.clone(),
                };
                self.answer(
                    &driver,
                    "NodeUnstageVolume",
                    driver.driver.node_unstage_volume(request),
                )
                .await?;
            }
            let own = paths.clone();
            blocking(move || own.clear_staging()).await?;
            self.in_use.send_if_modified(|all| all.remove(&paths.volume).is_some());
        }
        blocking(move || forget(&paths.pod)).await
    }
}
