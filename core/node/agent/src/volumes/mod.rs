//! Volumes: the files that containers find at their mount paths.
//!
//! This module translates the pod's specification into the [`Mount`](quorate_executor::Mount)s of a
//! task. Every volume lies at `<pod directory>/volumes/<volume name>`, where tasks can find it even
//! if their executor cannot mount anything. Persistent volumes and host paths are links there.
//! `read` and `claim` are pure; [`VolumeManager`] combines everything. Besides the volumes in its
//! specification, a pod has one with which it accesses the API.
//!
//! Invariants: the files of a volume change all at once, and only when their source changes. File
//! names come from validated keys, so they cannot point outside the volume. Neither can a
//! `subPath`, whatever links the pod's containers have created.

mod api_access;
mod claim;
mod drivers;
mod fill;
mod host;
mod local;
mod manager;
mod memory;
mod mount;
mod read;
mod reclaim;
mod token;
mod token_renewal;

pub(crate) use api_access::{MOUNT_PATH as API_ACCESS, api_access, without_api_access};
pub(crate) use drivers::Drivers;
pub(crate) use manager::VolumeManager;
pub(crate) use memory::unmount_below;
pub(crate) use mount::mounts;
pub(crate) use read::unsupported;
pub(crate) use token_renewal::renew_tokens;

use claim::ClaimedVolume;
use fill::fill;
use host::HostPath;
use read::{VolumeContext, read};
use std::collections::BTreeMap;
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
    /// A path on the node. Its contents outlive the pod.
    Host(HostPath),
    /// A persistent volume.
    Claim(ClaimedVolume),
}

/// One file.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct File {
    pub(crate) bytes: Vec<u8>,
    pub(crate) mode: u32,
}

/// The volumes of a pod, by name.
pub(crate) type Volumes = BTreeMap<String, Content>;

/// The directory of a volume.
fn path_of(pod_dir: &Path, volume: &str) -> PathBuf {
    pod_dir.join("volumes").join(volume)
}
