//! The directories of drivers' volumes, and the records by which any later agent can take them back.
//!
//! ```text
//! <node>/csi/pv/<volume>/globalmount                 where it is staged
//! <node>/csi/pods/<uid>/<name in the pod>/mount      where a pod has it
//!                                      …/vol_data.json   whose it is
//! ```
//!
//! A plugin gets the paths of a kubelet instead, and `mount` is a link.
//!
//! Invariants: `vol_data.json` exists from before the first call of the driver until everything is unpublished and
//! unstaged. A directory that a driver may have mounted is never removed recursively.

use crate::base::error::{BoxError, ignore_not_found};
use crate::volumes::local::entries;
use crate::volumes::unmount_below;
use quorate_executor::record;
use quorate_kinds::csi::unique_name;
use quorate_seams::{Disk, OsDisk, disk, spawn_blocking};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, DirBuilder};
use std::io;
use std::ops::Not;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};

const DATA: &str = "vol_data.json";

/// The contents of `vol_data.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Data {
    pub(super) driver_name: String,
    pub(super) volume_handle: String,
    /// The name of the PersistentVolume; for an inline volume, its handle.
    #[serde(rename = "specVolID")]
    pub(super) volume: String,
    /// In bytes.
    pub(super) capacity: i64,
    /// It is part of a pod's spec, and not staged.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) inline: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) attached: bool,
    /// The kubelet's directory, if the driver is a plugin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) root: Option<PathBuf>,
    /// Its directory there has the name of the PersistentVolume, by which backup tools find it, and not its name in
    /// the pod.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) named_after_volume: bool,
}

impl Data {
    pub(super) fn unique_name(&self) -> String {
        unique_name(&self.driver_name, &self.volume_handle)
    }
}

/// The directory with a pod's published volumes.
pub(super) fn of_pod(node_dir: &Path, pod: &str) -> PathBuf {
    node_dir.join("csi/pods").join(pod)
}

/// The directories of a volume.
#[derive(Clone, Debug)]
pub(super) struct Paths {
    /// Those with the records: for the whole node, and for one pod.
    pub(super) volume: PathBuf,
    pub(super) pod: PathBuf,
    /// Those that the driver gets.
    pub(super) staging: PathBuf,
    pub(super) target: PathBuf,
}

impl Paths {
    pub(super) fn new(node_dir: &Path, pod: PathBuf, data: &Data) -> Self {
        let volume = node_dir.join("csi/pv").join(&data.volume);
        let mut parts = pod.iter().rev();
        let (name, uid) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
        let name = if data.named_after_volume { OsStr::new(&data.volume) } else { name };
        let (staging, target) = match &data.root {
            None => (volume.clone(), pod.clone()),
            Some(root) => (
                root.join("plugins/kubernetes.io/csi").join(&data.driver_name).join(&data.volume),
                root.join("pods").join(uid).join("volumes/kubernetes.io~csi").join(name),
            ),
        };
        Self { volume, pod, staging: staging.join("globalmount"), target: target.join("mount") }
    }

    fn link(&self) -> Option<PathBuf> {
        Some(self.pod.join("mount")).filter(|link| *link != self.target)
    }

    /// Records which driver and volume the directories belong to.
    pub(super) fn note(&self, data: &Data) -> io::Result<()> {
        OsDisk.create_dir_all(&self.pod)?;
        write(&self.pod, data)?;
        OsDisk.create_dir_all(&self.volume)?;
        if let Some(link) = self.link() {
            // Volumes may be open to all users.
            for dir in [&self.staging, &self.target].into_iter().filter_map(|it| it.parent()) {
                DirBuilder::new().recursive(true).mode(0o750).create(dir)?;
            }
            ignore_not_found(fs::remove_file(&link))?;
            symlink(&self.target, link)?;
        }
        fs::create_dir_all(&self.staging)?;
        self.note_staging(data).map(drop)
    }

    /// Writes the record for the whole node, unless it is intact. Returns the capacity in it.
    pub(super) fn note_staging(&self, data: &Data) -> io::Result<i64> {
        if let Some(known) = record::read::<Data>(&self.volume.join(DATA))? {
            return Ok(known.capacity);
        }
        OsDisk.create_dir_all(&self.volume)?;
        write(&self.volume, data).map(|()| data.capacity)
    }

    /// Removes what is left after the driver has unpublished the volume.
    pub(super) fn clear_target(&self) -> io::Result<()> {
        clear(&self.target)?;
        let Some(link) = self.link() else { return Ok(()) };
        // Up to the pod's directory, unless it has further volumes.
        self.target.ancestors().skip(1).take(4).for_each(|dir| drop(fs::remove_dir(dir)));
        ignore_not_found(fs::remove_file(link))
    }

    /// Removes what is left after the driver has unstaged the volume.
    pub(super) fn clear_staging(&self) -> io::Result<()> {
        clear(&self.staging)?;
        // A plugin may keep files of its own there.
        let _ = self.staging.parent().map(fs::remove_dir);
        forget(&self.volume)
    }
}

/// The intact records of all pods and volumes. Either of the two is enough to tell that a volume is in use.
fn all(node_dir: &Path) -> impl Iterator<Item = (Paths, Data)> {
    let list = |dir: PathBuf| entries(&dir).unwrap_or_default();
    let held = list(node_dir.join("csi/pods"))
        .into_iter()
        .flat_map(list)
        .chain(list(node_dir.join("csi/pv")));
    held.filter_map(|dir| read(&dir).ok()?.map(|data| (Paths::new(node_dir, dir, &data), data)))
}

/// The directories of the volumes that may be staged.
pub(super) fn staged(node_dir: &Path) -> Vec<PathBuf> {
    entries(&node_dir.join("csi/pv")).unwrap_or_default()
}

/// Settles the record of a volume that is about to be published, and writes it.
pub(super) fn begin(node_dir: &Path, pod: PathBuf, mut data: Data) -> io::Result<Data> {
    check_no_predecessor(node_dir, &data)?;
    // It stays where an earlier release has published it.
    if let (Some(_), Ok(target)) = (&data.root, fs::read_link(pod.join("mount"))) {
        data.named_after_volume = target.parent().is_some_and(|dir| dir.ends_with(&data.volume));
    }
    Paths::new(node_dir, pod, &data).note(&data)?;
    Ok(data)
}

/// A PersistentVolume can be replaced before it is unstaged. One with its name would get its data then, and one with
/// its handle would lose its device.
fn check_no_predecessor(node_dir: &Path, data: &Data) -> io::Result<()> {
    for known in staged(node_dir).iter().filter_map(|dir| read(dir).ok().flatten()) {
        let is_in_the_way =
            match (known.volume == data.volume, known.unique_name() == data.unique_name()) {
                (true, false) => true,
                (false, true) => !is_used(node_dir, &known.volume)?,
                _ => false,
            };
        if is_in_the_way {
            return Err(io::Error::other(format!(
                "the former volume {:?} is not unstaged yet",
                known.volume
            )));
        }
    }
    Ok(())
}

/// The unique names of the attached volumes that may be mounted, by their directories.
pub(super) fn attached(node_dir: &Path) -> BTreeMap<PathBuf, String> {
    all(node_dir)
        .filter(|(_, data)| data.attached)
        .map(|(paths, data)| (paths.volume, data.unique_name()))
        .collect()
}

/// Unmounts a node's volumes in the kubelet's directory, without their drivers.
pub(crate) fn unmount_of_plugins(node_dir: &Path) -> io::Result<()> {
    let mut mounts = all(node_dir).flat_map(|(paths, _)| [paths.target, paths.staging]);
    mounts.try_for_each(|mount| mount.parent().map_or(Ok(()), unmount_below))
}

/// Runs file operations on a blocking thread.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, BoxError> {
    Ok(spawn_blocking(work).await.ok_or("a file operation failed, see the agent's log")??)
}

pub(super) fn write(dir: &Path, data: &Data) -> io::Result<()> {
    // Unpublishing depends on this file, even after a power failure.
    disk::replace(&OsDisk, &dir.join(DATA), &record::encode(data)?)
}

/// The record of a pod's volume. A damaged one is an error, because it could name the volume of
/// another pod. Publishing the volume again replaces it.
pub(super) fn read(dir: &Path) -> io::Result<Option<Data>> {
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
pub(super) fn forget(dir: &Path) -> io::Result<()> {
    // What an interrupted write leaves, and what it left up to release 0.3.0.
    for unfinished in [dir.join(DATA).with_added_extension("tmp"), dir.join(".next")] {
        ignore_not_found(fs::remove_file(unfinished))?;
    }
    record::remove(&dir.join(DATA))?;
    ignore_not_found(fs::remove_dir(dir))
}

/// Whether a pod on the node uses the volume, or may do so.
pub(super) fn is_used(node_dir: &Path, volume: &str) -> io::Result<bool> {
    for pod in entries(&node_dir.join("csi/pods"))? {
        let is_same = |data: Option<Data>| data.is_some_and(|data| data.volume == volume);
        if entries(&pod)?.iter().any(|held| read(held).map_or(true, is_same)) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_published_volume_keeps_its_path_and_a_staged_one_its_name() {
        let node = tempfile::tempdir().unwrap();
        let node = node.path();
        let old = Data { volume: "pv".into(), root: Some(node.join("kubelet")), ..Data::default() };
        let new = Data { named_after_volume: true, ..old.clone() };
        for (pod, data, expected) in
            [("a", &old, "data/mount"), ("a", &new, "data/mount"), ("b", &new, "pv/mount")]
        {
            let dir = of_pod(node, pod).join("data");
            let data = begin(node, dir.clone(), data.clone()).unwrap();
            assert!(Paths::new(node, dir, &data).target.ends_with(expected), "{expected}");
        }
        let other = Data { volume_handle: "other".into(), ..new };
        let refused = begin(node, of_pod(node, "c").join("data"), other).unwrap_err();
        assert!(refused.to_string().contains("not unstaged yet"), "{refused}");
    }

    #[test]
    fn a_damaged_record_names_no_other_volume_and_keeps_its_own_staged() {
        let node = tempfile::tempdir().unwrap();
        let pod = of_pod(node.path(), "a").join("data");
        let file = pod.join(DATA);
        fs::create_dir_all(&pod).unwrap();
        let old = r#"{"driverName":"nfs","volumeHandle":"disk-2","specVolID":"pv","capacity":1}"#;
        fs::write(&file, old).unwrap();
        let data = read(&pod).unwrap().unwrap();
        let paths = Paths::new(node.path(), pod, &data);
        paths.note(&data).unwrap();
        fs::write(&file, fs::read_to_string(&file).unwrap().replace("disk-2", "disk-3")).unwrap();
        let error = read(&paths.pod).unwrap_err().to_string();
        assert!(error.contains("vol_data.json is damaged"), "{error}");
        assert!(is_used(node.path(), "pv").unwrap());
        paths.note(&data).unwrap();
        assert_eq!(read(&paths.pod).unwrap(), Some(data));
        forget(&paths.pod).unwrap();
    }
}
