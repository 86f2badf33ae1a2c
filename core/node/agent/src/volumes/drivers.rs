//! Volumes of CSI drivers: staged for the node, published for a pod, and removed again.
//!
//! ```text
//! <node>/csi/pv/<volume>/globalmount                 where it is staged
//! <node>/csi/pods/<uid>/<name in the pod>/mount      where a pod has it
//!                                      …/vol_data.json   whose it is, for whoever takes it back
//! ```
//!
//! Invariants: `vol_data.json` exists from before the first call of the driver until everything is
//! unpublished and unstaged. A directory that a driver may have mounted is never removed
//! recursively. A node makes only one call at a time to a driver, and publishes a volume again only
//! after a restart of the agent or when the volume has grown.

mod csi_node;
mod node_info;

use super::claim::{ClaimedVolume, VolumeSource};
use super::{Content, Volumes};
use crate::context::NodeContext;
use crate::csi::{
    NodeExpandVolumeRequest, NodeGetInfoResponse, NodePublishVolumeRequest, NodeStageVolumeRequest,
    NodeUnpublishVolumeRequest, NodeUnstageVolumeRequest, Result as Answer, VolumeCapability,
    VolumeDriver,
};
use crate::error::{BoxError, about, ignore_not_found};
use crate::guard::Panics;
use quorate_executor::record;
use quorate_kinds::Secret;
use quorate_kinds::k8s_openapi::api::core::v1::{CSIPersistentVolumeSource, Pod, SecretReference};
use quorate_resources::Object;
use quorate_seams::{SharedClock, spawn_blocking, timeout};
use quorate_types::{GroupKind, ObjectKey, Quantity, Uid};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Mutex;

/// Timeout of a call to a driver, as with a kubelet.
const CALL_TIMEOUT: Duration = Duration::from_secs(120);
const DATA: &str = "vol_data.json";

/// The drivers of a node by name.
#[derive(Debug)]
pub(crate) struct Drivers {
    node: Arc<NodeContext>,
    all: BTreeMap<String, Driver>,
    /// The volumes that this agent has staged and published: by directory, with the capacity at
    /// that time.
    published: quorate_seams::sync::Mutex<BTreeMap<PathBuf, i64>>,
}

#[derive(Debug)]
struct Driver {
    driver: Arc<dyn VolumeDriver>,
    panics: Panics,
    turn: Mutex<()>,
    /// The driver's information about the node.
    info: OnceLock<NodeGetInfoResponse>,
}

/// A PersistentVolume that belongs to a driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DriverVolume {
    data: Data,
    read_only: bool,
    capability: VolumeCapability,
    context: BTreeMap<String, String>,
    stage_secret: Option<ObjectKey>,
    publish_secret: Option<ObjectKey>,
    expand_secret: Option<ObjectKey>,
}

/// The contents of `vol_data.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Data {
    driver_name: String,
    volume_handle: String,
    /// The name of the PersistentVolume.
    #[serde(rename = "specVolID")]
    volume: String,
    /// In bytes.
    capacity: i64,
}

impl DriverVolume {
    /// Reads a PersistentVolume with a CSI source.
    pub(super) fn read(volume: &Object, source: &Value) -> Result<Self, String> {
        let source: CSIPersistentVolumeSource = serde_json::from_value(source.clone())
            .map_err(|error| format!("invalid csi source: {error}"))?;
        let texts = |pointer: &str| -> Vec<String> {
            let list = volume.pointer(pointer).and_then(Value::as_array).into_iter().flatten();
            list.filter_map(Value::as_str).map(str::to_owned).collect()
        };
        let capacity = volume.pointer("/spec/capacity/storage").and_then(Value::as_str);
        let capacity = capacity.and_then(|text| text.parse::<Quantity>().ok());
        let capacity = capacity.map_or(0, Quantity::units);
        let secret = |reference: Option<SecretReference>| {
            let reference = reference?;
            Some(ObjectKey::namespaced(reference.namespace?, reference.name?))
        };
        Ok(Self {
            data: Data {
                driver_name: source.driver,
                volume_handle: source.volume_handle,
                volume: volume.metadata.name.clone(),
                capacity: i64::try_from(capacity).unwrap_or(i64::MAX),
            },
            read_only: source.read_only == Some(true),
            capability: VolumeCapability {
                fs_type: source.fs_type.unwrap_or_default(),
                mount_flags: texts("/spec/mountOptions"),
                volume_mount_group: None,
                access_mode: texts("/spec/accessModes").into_iter().next().unwrap_or_default(),
            },
            context: source.volume_attributes.unwrap_or_default(),
            stage_secret: secret(source.node_stage_secret_ref),
            publish_secret: secret(source.node_publish_secret_ref),
            expand_secret: secret(source.node_expand_secret_ref),
        })
    }

    /// The path at which a pod finds the volume with this name.
    pub(super) fn path(pod_dir: &Path, name: &str) -> Option<PathBuf> {
        let node_dir = pod_dir.parent()?.parent()?;
        Some(of_pod(node_dir, pod_dir.file_name()?.to_str()?).join(name).join("mount"))
    }
}

/// The directory with a pod's published volumes.
fn of_pod(node_dir: &Path, pod: &str) -> PathBuf {
    node_dir.join("csi/pods").join(pod)
}

/// The directory in which a volume is staged for the node.
fn of_volume(node_dir: &Path, volume: &str) -> PathBuf {
    node_dir.join("csi/pv").join(volume)
}

impl Driver {
    /// Awaits the response to a call, with a timeout.
    async fn answer<T: Send>(
        &self,
        clock: &SharedClock,
        call: &'static str,
        answer: impl Future<Output = Answer<T>> + Send,
    ) -> Result<T, BoxError> {
        let name = self.driver.name();
        match timeout(&**clock, CALL_TIMEOUT, self.panics.during(name, call, answer)).await {
            Some(Ok(answer)) => {
                answer.map_err(|error| about(format!("driver {name}: {call}"), error))
            }
            Some(Err(panicked)) => Err(about(format!("driver {name}"), panicked)),
            None => Err(format!("driver {name}: {call}: no answer within {CALL_TIMEOUT:?}").into()),
        }
    }
}

impl Drivers {
    pub(crate) fn new(node: Arc<NodeContext>, all: Vec<Arc<dyn VolumeDriver>>) -> Self {
        let entry = |driver: Arc<dyn VolumeDriver>| {
            let (name, panics) = (driver.name().to_owned(), node.panics.clone());
            (name, Driver { driver, panics, turn: Mutex::default(), info: OnceLock::new() })
        };
        let all = all.into_iter().map(entry).collect();
        Self { node, all, published: Default::default() }
    }

    fn get(&self, name: &str) -> Result<&Driver, String> {
        self.all.get(name).ok_or_else(|| {
            let here: Vec<&String> = self.all.keys().collect();
            format!(
                "driver {name} is not on this node, which has {here:?}: add it to the node's program \
                 (volume_driver)"
            )
        })
    }

    /// Publishes those of a pod's volumes that belong to drivers.
    pub(super) async fn publish(
        &self,
        uid: &Uid,
        pod: &Pod,
        volumes: &Volumes,
        group: Option<u32>,
    ) -> Result<(), BoxError> {
        for (name, claimed, volume) in of_drivers(pod, volumes, group) {
            let pods = self.node.options.dir.join("pods");
            let mut published = blocking(move || claimed.check_free(&pods)).await;
            if published.is_ok() {
                published = self.publish_one(uid, &name, volume).await;
            }
            published.map_err(|reason| about(format!("volume {name:?}"), reason))?;
        }
        Ok(())
    }

    async fn publish_one(
        &self,
        uid: &Uid,
        name: &str,
        volume: DriverVolume,
    ) -> Result<(), BoxError> {
        let driver = self.get(&volume.data.driver_name)?;
        let (clock, dir, data) = (&self.node.seams.clock, &self.node.options.dir, &volume.data);
        let paths = Paths {
            volume: of_volume(dir, &data.volume),
            pod: of_pod(dir, uid.as_str()).join(name),
        };
        let _turn = driver.turn.lock().await;
        let before = self.published.lock().get(&paths.pod).copied();
        if before == Some(data.capacity) {
            return Ok(());
        }
        let (noting, noted) = (paths.clone(), data.clone());
        let known = blocking(move || noting.note(&noted)).await?;
        if !self.published.lock().contains_key(&paths.volume) {
            let request = NodeStageVolumeRequest {
                volume_id: data.volume_handle.clone(),
                staging_target_path: paths.staging(),
                volume_capability: volume.capability.clone(),
                secrets: self.secrets(volume.stage_secret.as_ref()).await?,
                volume_context: volume.context.clone(),
            };
            let staged = driver.driver.node_stage_volume(request);
            driver.answer(clock, "NodeStageVolume", staged).await?;
            self.published.lock().insert(paths.volume.clone(), data.capacity);
        }
        if before.is_none() {
            let request = NodePublishVolumeRequest {
                volume_id: data.volume_handle.clone(),
                staging_target_path: paths.staging(),
                target_path: paths.target(),
                volume_capability: volume.capability.clone(),
                readonly: volume.read_only,
                secrets: self.secrets(volume.publish_secret.as_ref()).await?,
                volume_context: volume.context.clone(),
            };
            let published = driver.driver.node_publish_volume(request);
            driver.answer(clock, "NodePublishVolume", published).await?;
        }
        if known < data.capacity {
            let request = NodeExpandVolumeRequest {
                volume_id: data.volume_handle.clone(),
                volume_path: paths.target(),
                staging_target_path: paths.staging(),
                required_bytes: data.capacity,
                volume_capability: volume.capability.clone(),
                secrets: self.secrets(volume.expand_secret.as_ref()).await?,
            };
            let expanded = driver.driver.node_expand_volume(request);
            driver.answer(clock, "NodeExpandVolume", expanded).await?;
            let (common, grown) = (paths.volume.clone(), data.clone());
            blocking(move || write(&common, &grown)).await?;
        }
        self.published.lock().insert(paths.pod, data.capacity);
        Ok(())
    }

    async fn secrets(&self, key: Option<&ObjectKey>) -> Result<BTreeMap<String, String>, BoxError> {
        let Some(key) = key else { return Ok(BTreeMap::new()) };
        let secret = self.node.objects.get(&GroupKind::new("", "Secret"), key).await;
        let secret = secret.and_then(|secret| secret.decode::<Secret>());
        let secret = secret.map_err(|error| about(format!("Secret {key}"), error))?;
        let data = secret.data.unwrap_or_default().into_iter();
        Ok(data.map(|(name, text)| (name, String::from_utf8_lossy(&text.0).into_owned())).collect())
    }

    /// Unpublishes all volumes of a pod that belong to drivers.
    pub(super) async fn unpublish(&self, pod: &Uid) -> Result<(), BoxError> {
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
        let driver = self.get(&data.driver_name)?;
        let paths = Paths { volume: of_volume(&self.node.options.dir, &data.volume), pod: held };
        let (clock, _turn) = (&self.node.seams.clock, driver.turn.lock().await);
        let request = NodeUnpublishVolumeRequest {
            volume_id: data.volume_handle.clone(),
            target_path: paths.target(),
        };
        let unpublished = driver.driver.node_unpublish_volume(request);
        driver.answer(clock, "NodeUnpublishVolume", unpublished).await?;
        let (dir, volume, own) = (self.node.options.dir.clone(), data.volume, paths.clone());
        let is_used = blocking(move || {
            clear(&own.target())?;
            is_used(&dir, &volume, &own.pod)
        });
        if !is_used.await? {
            self.published.lock().remove(&paths.volume);
            let request = NodeUnstageVolumeRequest {
                volume_id: data.volume_handle,
                staging_target_path: paths.staging(),
            };
            let unstaged = driver.driver.node_unstage_volume(request);
            driver.answer(clock, "NodeUnstageVolume", unstaged).await?;
            let own = paths.clone();
            let forgotten = blocking(move || {
                clear(&own.staging())?;
                forget(&own.volume)
            });
            forgotten.await?;
        }
        blocking(move || forget(&paths.pod)).await
    }
}

/// Those of a pod's volumes that belong to drivers, by their names in the pod.
fn of_drivers(
    pod: &Pod,
    volumes: &Volumes,
    group: Option<u32>,
) -> Vec<(String, ClaimedVolume, DriverVolume)> {
    let listed: Vec<_> = pod.spec.iter().flat_map(|spec| &spec.volumes).flatten().collect();
    let of_driver = |(name, content): (&String, &Content)| {
        let Content::Claim(claimed) = content else { return None };
        let VolumeSource::Driver(volume) = &claimed.source else { return None };
        let mut volume = DriverVolume::clone(volume);
        let own = listed.iter().find(|volume| volume.name == *name);
        let claim = own.and_then(|volume| volume.persistent_volume_claim.as_ref());
        volume.read_only |= claim.is_some_and(|claim| claim.read_only == Some(true));
        volume.capability.volume_mount_group = group;
        Some((name.clone(), claimed.clone(), volume))
    };
    volumes.iter().filter_map(of_driver).collect()
}

/// The directories of a volume: for the whole node, and for one pod.
#[derive(Clone, Debug)]
struct Paths {
    volume: PathBuf,
    pod: PathBuf,
}

impl Paths {
    fn staging(&self) -> PathBuf {
        self.volume.join("globalmount")
    }

    fn target(&self) -> PathBuf {
        self.pod.join("mount")
    }

    /// Records which driver and volume the directories belong to. Returns the capacity that the
    /// volume had before.
    fn note(&self, data: &Data) -> io::Result<i64> {
        fs::create_dir_all(&self.pod)?;
        write(&self.pod, data)?;
        fs::create_dir_all(self.staging())?;
        match record::read::<Data>(&self.volume.join(DATA))? {
            Some(known) => Ok(known.capacity),
            None => write(&self.volume, data).map(|()| data.capacity),
        }
    }
}

/// Runs file operations on a blocking thread.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, BoxError> {
    Ok(spawn_blocking(work).await.ok_or("a file operation failed, see the agent's log")??)
}

fn write(dir: &Path, data: &Data) -> io::Result<()> {
    let next = dir.join(".next");
    let mut file = File::create(&next)?;
    file.write_all(&record::encode(data)?)?;
    // Unpublishing depends on this file, even after a power failure.
    file.sync_all()?;
    fs::rename(next, dir.join(DATA))?;
    File::open(dir)?.sync_all()
}

/// The record of a pod's volume. A damaged one is an error, because it could name the volume of
/// another pod. Publishing the volume again replaces it.
fn read(dir: &Path) -> io::Result<Option<Data>> {
    let path = dir.join(DATA);
    match record::read(&path)? {
        None if path.try_exists()? => Err(io::Error::other(format!(
            "{} is damaged: unmount the volume in that directory, then remove the file",
            path.display()
        ))),
        data => Ok(data),
    }
}

/// Removes the mount point of a volume after the driver has unmounted it. Never removes contents,
/// because they may belong to the volume.
fn clear(mount: &Path) -> io::Result<()> {
    ignore_not_found(fs::remove_dir(mount)).map_err(|error| {
        let reason = format!("cannot remove the mount point {}: {error}", mount.display());
        io::Error::new(error.kind(), reason)
    })
}

/// Removes a directory that only contains the agent's own records.
fn forget(dir: &Path) -> io::Result<()> {
    ignore_not_found(fs::remove_file(dir.join(".next")))?;
    record::remove(&dir.join(DATA))?;
    ignore_not_found(fs::remove_dir(dir))
}

/// Whether another pod on the node uses the volume, or may do so.
fn is_used(node_dir: &Path, volume: &str, own: &Path) -> io::Result<bool> {
    for pod in entries(&node_dir.join("csi/pods"))? {
        let mut others = entries(&pod)?.into_iter().filter(|held| held != own);
        let is_same = |data: Option<Data>| data.is_some_and(|data| data.volume == volume);
        if others.any(|held| read(&held).map_or(true, is_same)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The paths in a directory; none if it does not exist.
fn entries(dir: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(dir) {
        Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_record_names_no_other_volume_and_keeps_its_own_staged() {
        let node = tempfile::tempdir().unwrap();
        let paths = Paths {
            volume: of_volume(node.path(), "pv"),
            pod: of_pod(node.path(), "a").join("data"),
        };
        let file = paths.pod.join(DATA);
        fs::create_dir_all(&paths.pod).unwrap();
        let old = r#"{"driverName":"nfs","volumeHandle":"disk-2","specVolID":"pv","capacity":1}"#;
        fs::write(&file, old).unwrap();
        let data = read(&paths.pod).unwrap().unwrap();
        paths.note(&data).unwrap();
        fs::write(&file, fs::read_to_string(&file).unwrap().replace("disk-2", "disk-3")).unwrap();
        let error = read(&paths.pod).unwrap_err().to_string();
        assert!(error.contains("vol_data.json is damaged"), "{error}");
        assert!(is_used(node.path(), "pv", &of_pod(node.path(), "b").join("data")).unwrap());
        paths.note(&data).unwrap();
        assert_eq!(read(&paths.pod).unwrap(), Some(data));
        forget(&paths.pod).unwrap();
    }
}
