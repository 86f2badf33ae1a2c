//! Local volumes in the agent's own directory `volumes/`.
//!
//! Invariants: a directory is created and removed atomically and durably, and has its owner and mode from the
//! beginning. It is not removed while a pod uses it. Both happen only while no other volume is
//! being set up. A directory that has disappeared, for example because its disk is not mounted, is
//! not created again, because a program would take the empty volume for its first start.

use super::claim::{ClaimedVolume, VolumeSource};
use super::drivers::DriverVolume;
use super::fill::{make_empty, own_dir, remove};
use super::{is_set_up, path_of, read};
use crate::base::error::{if_exists, ignore_not_found};
use quorate_executor::share_tree;
use quorate_resources::Object;
use quorate_seams::{Disk, OsDisk, disk};
use quorate_types::{ContextError, Uid};
use serde_json::Value;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The directory of all local volumes.
const VOLUMES: &str = "volumes";
/// The name of a volume while it is being created.
const NEW: &str = ".new";
/// Contains a file for each volume that was created, with the uid of its PersistentVolume, because
/// another one may use the same path later. It is separate from the volumes, which may be on a disk
/// of their own.
const MADE: &str = "made-volumes";
/// The annotation with which the provisioner records the same, for a node that loses its whole directory.
const USED: &str = "quorate.dev/local-volume-used";

/// The location of a PersistentVolume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LocalPath {
    /// Relative to the agent's directory.
    path: PathBuf,
    volume: Uid,
    is_used: bool,
}

/// Whether the path of a `local` volume refers to the agent's own directory.
pub(super) fn is_local(path: &str) -> bool {
    !path.starts_with('/')
}

impl LocalPath {
    /// The location that a PersistentVolume specifies.
    pub(super) fn of(volume: &Object) -> Result<Self, ContextError> {
        let path = volume.pointer("/spec/local/path").and_then(Value::as_str);
        let uid = volume.metadata.uid.clone().ok_or("it has no uid")?;
        let is_used = volume.metadata.annotations.contains_key(USED);
        Ok(Self { is_used, ..Self::new(path.unwrap_or_default(), uid)? })
    }

    /// Checks that the path is a valid location.
    pub(super) fn new(path: &str, volume: Uid) -> Result<Self, ContextError> {
        let path = read::relative(path)?;
        if !path.starts_with(VOLUMES) || path.components().count() != 2 {
            return Err(format!("path {path:?} is neither absolute nor {VOLUMES}/NAME").into());
        }
        Ok(Self { path, volume, is_used: false })
    }

    /// The directory of the volume. It is created at the first use.
    fn open(&self, node_dir: &Path, group: Option<u32>) -> io::Result<PathBuf> {
        let path = node_dir.join(&self.path);
        let was_made = self.was_made(node_dir)?;
        if !path.try_exists()? {
            if was_made || self.is_used {
                return Err(io::Error::other(format!(
                    "{} is missing, and the volume's data with it: mount its disk or restore it, or delete the \
                     claim to begin with an empty volume",
                    path.display()
                )));
            }
            let new = node_dir.join(VOLUMES).join(NEW);
            remove(&new)?;
            OsDisk.create_dir_all(&node_dir.join(VOLUMES))?;
            make_empty(&own_dir(&node_dir.join(VOLUMES))?, NEW, group)?;
            disk::sync_tree(&new)?;
            disk::rename(&OsDisk, &new, &path)?;
        } else if !was_made {
            // The record must not outlast a directory whose creation was interrupted before its sync.
            disk::sync_file_system(&path)?;
        }
        if !was_made {
            self.note(node_dir)?;
        }
        path.canonicalize()
    }

    fn was_made(&self, node_dir: &Path) -> io::Result<bool> {
        let uid = if_exists(fs::read(self.made(node_dir)))?;
        Ok(uid.is_some_and(|uid| uid == self.volume.as_str().as_bytes()))
    }

    fn note(&self, node_dir: &Path) -> io::Result<()> {
        OsDisk.create_dir_all(&node_dir.join(MADE))?;
        disk::replace(&OsDisk, &self.made(node_dir), self.volume.as_str().as_bytes())
    }

    fn made(&self, node_dir: &Path) -> PathBuf {
        node_dir.join(MADE).join(self.path.file_name().unwrap_or_default())
    }

    /// Renames the directory, so that no pod can use it any more. [`LocalPath::clear`] then removes
    /// its contents.
    ///
    /// # Errors
    /// A pod still uses the volume.
    pub(super) fn retire(&self, node_dir: &Path) -> io::Result<()> {
        let path = node_dir.join(&self.path);
        if !path.try_exists()? {
            return Ok(());
        }
        if is_mounted(node_dir, &path.canonicalize()?)? {
            return Err(io::Error::other("the volume is still in use by a pod on this node"));
        }
        disk::rename(&OsDisk, &path, &self.retired(node_dir))
    }

    /// Removes the contents of a retired volume.
    pub(super) fn clear(&self, node_dir: &Path) -> io::Result<()> {
        remove(&self.retired(node_dir))?;
        disk::remove_file(&OsDisk, &self.retired(node_dir))?;
        disk::remove_file(&OsDisk, &self.made(node_dir))
    }

    fn retired(&self, node_dir: &Path) -> PathBuf {
        let mut path = node_dir.join(&self.path).into_os_string();
        path.push(".deleted");
        path.into()
    }
}

impl ClaimedVolume {
    /// The path of the volume for a pod that uses it under this name.
    pub(super) fn open(
        &self,
        pod_dir: &Path,
        name: &str,
        group: Option<u32>,
    ) -> io::Result<PathBuf> {
        let pods = pod_dir.parent().unwrap_or(pod_dir);
        self.check_free(pods)?;
        match &self.source {
            VolumeSource::Host(host) | VolumeSource::Disk(host) => host.open(),
            VolumeSource::Local(local) => local.open(pods.parent().unwrap_or(pods), group),
            VolumeSource::Driver(_) => DriverVolume::path(pod_dir, name)
                .ok_or_else(|| io::Error::other("the pod has no directory of its own")),
        }
    }

    /// Gives the files of a local volume to the `fsGroup` of a pod that does not use it yet. Takes
    /// long if they are many.
    pub(super) fn share(&self, pod_dir: &Path, name: &str, group: u32) {
        let pods = pod_dir.parent().unwrap_or(pod_dir);
        let path = match &self.source {
            VolumeSource::Local(local) => Some(pods.parent().unwrap_or(pods).join(&local.path)),
            VolumeSource::Disk(disk) => disk.open().ok(),
            VolumeSource::Host(_) | VolumeSource::Driver(_) => None,
        };
        let is_due = |_: &PathBuf| !is_set_up(pod_dir, name) && self.check_free(pods).is_ok();
        let Some(path) = path.filter(is_due) else { return };
        // As with a kubelet, the pod starts anyway.
        if let Err(error) = ignore_not_found(share_tree(&path, group)) {
            tracing::warn!(volume = %path.display(), group, %error, "cannot set the group of a volume");
        }
    }

    /// Rejects a `ReadWriteOncePod` volume that another pod uses. `pods` contains the directories
    /// of all pods.
    pub(super) fn check_free(&self, pods: &Path) -> io::Result<()> {
        let has = |(pod, volume): &(Uid, String)| {
            fs::symlink_metadata(path_of(&pods.join(pod.as_str()), volume)).is_ok()
        };
        if self.rivals.iter().any(has) {
            return Err(io::Error::other(
                "the volume uses the ReadWriteOncePod access mode and is already in use by another pod",
            ));
        }
        Ok(())
    }
}

/// Whether a pod on the node has a link to the directory.
fn is_mounted(node_dir: &Path, volume: &Path) -> io::Result<bool> {
    for pod in entries(&node_dir.join("pods"))? {
        let volumes = entries(&pod.join("volumes"))?;
        if volumes.iter().any(|link| fs::read_link(link).is_ok_and(|path| path == volume)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The paths in a directory; none if it does not exist.
pub(super) fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = if_exists(fs::read_dir(directory))?.into_iter().flatten();
    entries.map(|entry| Ok(entry?.path())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::host::HostPath;
    use crate::volumes::{Content, Volumes, fill};
    use quorate_test_support::loop_disk::LoopDisk;
    use std::os::unix::fs::{MetadataExt, PermissionsExt};

    fn local(uid: &str) -> LocalPath {
        LocalPath::new("volumes/pvc-1", Uid::from_stored(uid)).unwrap()
    }

    fn volumes(rivals: &[&str]) -> Volumes {
        let source = VolumeSource::Local(local("1"));
        let rivals = rivals.iter().map(|pod| (Uid::from_stored(*pod), "data".to_owned())).collect();
        Volumes::from([("data".to_owned(), Content::Claim(ClaimedVolume { source, rivals }))])
    }

    #[test]
    fn a_local_volume_outlives_its_pods_and_goes_when_none_has_it() {
        let node = tempfile::tempdir().unwrap();
        let pod = |name: &str| node.path().join("pods").join(name);
        fill(&pod("a"), &volumes(&[]), None).unwrap();
        let directory = node.path().join("volumes/pvc-1");
        let mode = fs::metadata(&directory).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o777, "whoever the containers run as can write to it");
        fs::write(pod("a").join("volumes/data/file"), "kept").unwrap();
        fs::remove_dir_all(pod("a")).unwrap();
        fill(&pod("b"), &volumes(&[]), None).unwrap();
        assert_eq!(fs::read_to_string(pod("b").join("volumes/data/file")).unwrap(), "kept");
        let local = local("1");
        assert!(local.retire(node.path()).unwrap_err().to_string().contains("still in use"));
        fs::remove_dir_all(pod("b")).unwrap();
        for _ in 0..2 {
            local.retire(node.path()).unwrap();
            local.clear(node.path()).unwrap();
            assert!(entries(&node.path().join("volumes")).unwrap().is_empty());
        }
        fill(&pod("c"), &volumes(&[]), None).unwrap();
    }

    #[test]
    fn a_volume_that_has_vanished_is_not_begun_anew() {
        let node = tempfile::tempdir().unwrap();
        let (disk, elsewhere) = (node.path().join(VOLUMES), node.path().join("elsewhere"));
        // A volume of an earlier release, which kept no records.
        fs::create_dir_all(disk.join("pvc-1")).unwrap();
        fs::write(disk.join("pvc-1/file"), "kept").unwrap();
        local("1").open(node.path(), None).unwrap();
        // Its disk is not mounted, so that an empty directory is there instead.
        fs::rename(&disk, &elsewhere).unwrap();
        fs::create_dir(&disk).unwrap();
        let error = local("1").open(node.path(), None).unwrap_err().to_string();
        assert!(error.contains("volumes/pvc-1 is missing"), "{error}");
        assert!(entries(&disk).unwrap().is_empty());
        fs::remove_dir(&disk).unwrap();
        fs::rename(&elsewhere, &disk).unwrap();
        let path = local("1").open(node.path(), None).unwrap();
        assert_eq!(fs::read_to_string(path.join("file")).unwrap(), "kept");
        // An administrator has removed a retained volume and uses its name again.
        fs::remove_dir_all(&disk).unwrap();
        let path = local("2").open(node.path(), None).unwrap();
        assert!(entries(&path).unwrap().is_empty());
    }

    #[test]
    fn a_new_node_does_not_begin_a_used_volume_anew() {
        let (node, used) =
            (tempfile::tempdir().unwrap(), LocalPath { is_used: true, ..local("1") });
        let error = used.open(node.path(), None).unwrap_err().to_string();
        assert!(error.contains("volumes/pvc-1 is missing"), "{error}");
        fs::create_dir_all(node.path().join("volumes/pvc-1")).unwrap();
        used.open(node.path(), None).unwrap();
    }

    #[test]
    fn a_read_write_once_pod_volume_is_for_one_pod_at_a_time() {
        let node = tempfile::tempdir().unwrap();
        let pod = |name: &str| node.path().join("pods").join(name);
        fill(&pod("a"), &volumes(&["b"]), None).unwrap();
        let error = fill(&pod("b"), &volumes(&["a"]), None).unwrap_err().to_string();
        assert!(error.contains("already in use by another pod"), "{error}");
        fill(&pod("a"), &volumes(&["b"]), None).unwrap();
        fs::remove_dir_all(pod("a")).unwrap();
        fill(&pod("b"), &volumes(&["a"]), None).unwrap();
    }

    #[test]
    fn an_administrators_local_volume_follows_the_group_and_a_host_path_does_not() {
        let (node, disk) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let path = HostPath::of_volume(disk.path().to_str().unwrap(), None).unwrap();
        let mode_after = |source| {
            fs::set_permissions(disk.path(), PermissionsExt::from_mode(0o700)).unwrap();
            let group = fs::metadata(disk.path()).unwrap().gid();
            let volume = ClaimedVolume { source, rivals: Vec::new() };
            volume.share(&node.path().join("pods/a"), "data", group);
            fs::metadata(disk.path()).unwrap().mode() & 0o7777
        };
        assert_eq!(mode_after(VolumeSource::Disk(path.clone())), 0o2770);
        assert_eq!(mode_after(VolumeSource::Host(path)), 0o700);
    }

    #[test]
    fn a_relative_path_leads_to_a_volume_only() {
        for path in ["journal/x", "volumes", "volumes/../journal", "volumes/a/b", ""] {
            assert!(LocalPath::new(path, Uid::from_stored("1")).is_err(), "{path:?}");
        }
    }

    #[test]
    fn a_power_cut_undoes_neither_the_creation_nor_the_deletion_of_a_volume() {
        let Some(disk) = LoopDisk::mount() else { return };
        let node = disk.path();
        let local = local("1");
        let path = local.open(&node, None).unwrap();
        disk.cut_power();
        assert!(path.exists() && local.was_made(&node).unwrap());
        local.retire(&node).unwrap();
        local.clear(&node).unwrap();
        disk.cut_power();
        assert!(
            entries(&node.join(VOLUMES)).unwrap().is_empty() && !local.was_made(&node).unwrap()
        );
    }
}
