//! Volumes: the files that containers find at their mount paths.
//!
//! This module translates the pod's specification into the [mounts](quorate_executor::TaskMount) of a
//! task. Every volume lies at `<pod directory>/volumes/<volume name>`, where tasks can find it even
//! if their executor cannot mount anything. Persistent volumes, host paths, images and the volumes with
//! secrets, which are in memory, are links there.
//! `read` and `claim` are pure; [`VolumeManager`] combines everything. Besides the volumes in its
//! specification, a pod has one with which it accesses the API.
//!
//! Invariants: the files of a volume change all at once, and only when their source changes. File
//! names come from validated keys, so they cannot point outside the volume. Neither can a
//! `subPath`, whatever links the pod's containers have created. Within a volume, nothing is reached
//! by a path, only by a [`Descriptor`].

mod api_access;
mod budget;
mod claim;
mod directory;
mod drivers;
mod env_files;
mod fill;
mod host;
mod images;
mod links;
mod local;
mod manager;
pub(crate) mod memory;
mod mount;
mod mount_points;
pub(crate) mod pod_cleanup;
mod read;
mod reclaim;
mod token;
mod token_renewal;

pub(crate) use api_access::{MOUNT_PATH as API_ACCESS, api_access, is_root_ca, without_api_access};
pub(crate) use directory::{create_file, find_file, read_start};
#[cfg(feature = "plugins")]
pub(crate) use drivers::Plugin;
pub(crate) use drivers::{Drivers, unmount_of_plugins};
pub(crate) use env_files::env_files;
pub(crate) use fill::own_dir;
pub(crate) use images::ImageVolumes;
pub(crate) use manager::VolumeManager;
pub(crate) use memory::unmount_below;
pub(crate) use mount::mounts;
pub(crate) use mount_points::mount_points;
pub(crate) use read::unsupported;
pub(crate) use token_renewal::renew_tokens;

use claim::ClaimedVolume;
use fill::fill;
use host::HostPath;
use quorate_executor::Descriptor;
use read::{VolumeContext, read};
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};

/// The contents of a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// An empty directory: `emptyDir`.
    Empty,
    /// Like `Empty`, but in memory and limited to this number of bytes.
    Memory(u64),
    /// Files by relative path.
    Files(BTreeMap<PathBuf, File>),
    /// Like `Files`, but kept off the disk: some come from Secrets, or are tokens.
    Secret(BTreeMap<PathBuf, File>),
    /// A path on the node. Its contents outlive the pod.
    Host(HostPath),
    /// A persistent volume.
    Claim(ClaimedVolume),
}

/// One file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct File {
    pub(crate) bytes: Vec<u8>,
    pub(crate) mode: u32,
    /// If the agent may give the file to this user, only that user and the pod's group can read it.
    pub(crate) owner: Option<u32>,
}

/// Without the owner, which never changes: the volumes of an earlier release's pods stay as they are.
impl Hash for File {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.bytes, self.mode).hash(state);
    }
}

/// The volumes of a pod, by name.
pub(crate) type Volumes = BTreeMap<String, Content>;

/// The directory of a volume.
fn path_of(pod_dir: &Path, volume: &str) -> PathBuf {
    pod_dir.join("volumes").join(volume)
}

/// A small file that the agent has written to a volume, if it is there. Blocks.
fn written(pod_dir: &Path, volume: &str, path: &Path) -> Option<Vec<u8>> {
    let file = Descriptor::open(path_of(pod_dir, volume)).ok()?.beneath(path).ok()?;
    read_start(&file, 4 << 20).ok()
}

/// Whether a volume has been set up, even if a reboot has taken its files. Blocks.
fn is_set_up(pod_dir: &Path, volume: &str) -> bool {
    path_of(pod_dir, volume).symlink_metadata().is_ok() // The agent's own path.
}
