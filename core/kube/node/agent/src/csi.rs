//! Volume drivers: the calls of CSI's node service, as a trait.
//!
//! A PersistentVolume names its driver in `spec.csi.driver`. The agent calls it as a kubelet would:
//! a volume is staged once per node and published for each pod. After a crash, any call may be
//! repeated, and has to succeed if it succeeded before. The CSI specification describes the fields
//! in detail.
//!
//! ```
//! use quorate_agent::csi::{NodePublishVolumeRequest, NodeUnpublishVolumeRequest, Result, VolumeDriver};
//! use std::path::Path;
//!
//! /// Volumes are directories that all machines see.
//! #[derive(Debug)]
//! struct Shared;
//!
//! #[async_trait::async_trait]
//! impl VolumeDriver for Shared {
//!     fn name(&self) -> &str {
//!         "shared.example.com"
//!     }
//!
//!     async fn node_publish_volume(&self, request: NodePublishVolumeRequest) -> Result<()> {
//!         let volume = Path::new("/srv/shared").join(&request.volume_id);
//!         std::fs::create_dir_all(&volume)?;
//!         match request.target_path.exists() {
//!             true => Ok(()),
//!             false => Ok(std::os::unix::fs::symlink(volume, request.target_path)?),
//!         }
//!     }
//!
//!     async fn node_unpublish_volume(&self, request: NodeUnpublishVolumeRequest) -> Result<()> {
//!         match request.target_path.exists() {
//!             true => Ok(std::fs::remove_file(request.target_path)?),
//!             false => Ok(()),
//!         }
//!     }
//! }
//! ```

use async_trait::async_trait;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::PathBuf;

/// Why a driver's call failed. The text appears in the pod's events.
pub type Error = Box<dyn std::error::Error + Send + Sync>;
/// The result of a driver's call.
pub type Result<T> = std::result::Result<T, Error>;

/// A driver that makes volumes available on a node. All nodes that run in one process share it.
#[async_trait]
pub trait VolumeDriver: Debug + Send + Sync + 'static {
    /// The name by which PersistentVolumes refer to the driver, such as `nfs.example.com`.
    fn name(&self) -> &str;

    /// The driver's identifier for this node, and the node's topology and volume limit.
    async fn node_get_info(&self) -> Result<NodeGetInfoResponse> {
        Ok(NodeGetInfoResponse::default())
    }

    /// Mounts a volume once for the whole node, at an existing directory.
    async fn node_stage_volume(&self, _request: NodeStageVolumeRequest) -> Result<()> {
        Ok(())
    }

    /// Makes a volume available to one pod. The driver creates the target path: as a directory, a
    /// mount or a symbolic link.
    async fn node_publish_volume(&self, request: NodePublishVolumeRequest) -> Result<()>;

    /// Removes the target path. The volume's data stays.
    async fn node_unpublish_volume(&self, request: NodeUnpublishVolumeRequest) -> Result<()>;

    /// Reverts [`VolumeDriver::node_stage_volume`], once no pod on the node uses the volume.
    async fn node_unstage_volume(&self, _request: NodeUnstageVolumeRequest) -> Result<()> {
        Ok(())
    }

    /// Called after a volume has grown, for drivers that have to resize its file system.
    async fn node_expand_volume(&self, _request: NodeExpandVolumeRequest) -> Result<()> {
        Ok(())
    }
}

/// How a volume is mounted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct VolumeCapability {
    /// `csi.fsType`; empty if the driver may choose.
    pub fs_type: String,
    /// `mountOptions`.
    pub mount_flags: Vec<String>,
    /// The group that gets write access: the pod's `fsGroup`.
    pub volume_mount_group: Option<u32>,
    /// The first of the volume's `accessModes`, such as `ReadWriteOnce`.
    pub access_mode: String,
}

/// The request of [`VolumeDriver::node_stage_volume`].
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeStageVolumeRequest {
    /// `csi.volumeHandle`.
    pub volume_id: String,
    /// Where to mount the volume.
    pub staging_target_path: PathBuf,
    /// How to mount it.
    pub volume_capability: VolumeCapability,
    /// The Secret that `csi.nodeStageSecretRef` names.
    pub secrets: BTreeMap<String, String>,
    /// `csi.volumeAttributes`.
    pub volume_context: BTreeMap<String, String>,
    /// What the driver's attacher has reported; empty for a driver in this process, which has none.
    pub publish_context: BTreeMap<String, String>,
}

/// The request of [`VolumeDriver::node_publish_volume`].
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodePublishVolumeRequest {
    /// `csi.volumeHandle`.
    pub volume_id: String,
    /// Where the volume is staged; empty for an inline volume.
    pub staging_target_path: PathBuf,
    /// Where the pod finds the volume. The parent directory exists.
    pub target_path: PathBuf,
    /// How to mount it.
    pub volume_capability: VolumeCapability,
    /// Whether the pod only has read access.
    pub readonly: bool,
    /// The Secret that `csi.nodePublishSecretRef` names.
    pub secrets: BTreeMap<String, String>,
    /// `csi.volumeAttributes`.
    pub volume_context: BTreeMap<String, String>,
    /// What the driver's attacher has reported; empty for a driver in this process, which has none.
    pub publish_context: BTreeMap<String, String>,
}

/// The request of [`VolumeDriver::node_unpublish_volume`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeUnpublishVolumeRequest {
    /// `csi.volumeHandle`.
    pub volume_id: String,
    /// Where the volume was published for the pod.
    pub target_path: PathBuf,
}

/// The request of [`VolumeDriver::node_unstage_volume`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeUnstageVolumeRequest {
    /// `csi.volumeHandle`.
    pub volume_id: String,
    /// Where the volume is staged.
    pub staging_target_path: PathBuf,
}

/// The request of [`VolumeDriver::node_expand_volume`].
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeExpandVolumeRequest {
    /// `csi.volumeHandle`.
    pub volume_id: String,
    /// Where the volume is published for a pod.
    pub volume_path: PathBuf,
    /// Where the volume is staged.
    pub staging_target_path: PathBuf,
    /// The capacity that the volume must have.
    pub required_bytes: i64,
    /// How it is mounted.
    pub volume_capability: VolumeCapability,
    /// The Secret that `csi.nodeExpandSecretRef` names.
    pub secrets: BTreeMap<String, String>,
}

/// Implements `Debug` for requests without their secrets, which must not get into logs.
macro_rules! without_secrets {
    ($($request:ty),*) => {$(
        impl Debug for $request {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_struct(stringify!($request))
                    .field("volume_id", &self.volume_id)
                    .field("staging_target_path", &self.staging_target_path)
                    .finish_non_exhaustive()
            }
        }
    )*};
}

without_secrets!(NodeStageVolumeRequest, NodePublishVolumeRequest, NodeExpandVolumeRequest);

/// The response of [`VolumeDriver::node_get_info`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeGetInfoResponse {
    /// The driver's identifier for the node.
    pub node_id: String,
    /// The topology of the node, for example `topology.example.com/zone` with the value `a`. It
    /// becomes labels of the Node object, which a volume's `nodeAffinity` can select.
    pub accessible_topology: BTreeMap<String, String>,
    /// Maximum number of the driver's volumes on the node, which the scheduler respects. Zero means
    /// no limit.
    pub max_volumes_per_node: i64,
}

impl NodeGetInfoResponse {
    /// A node with this identifier, without topology and volume limit.
    #[must_use]
    pub fn new(node_id: impl Into<String>) -> Self {
        Self { node_id: node_id.into(), ..Self::default() }
    }

    /// Sets the maximum number of volumes on the node.
    #[must_use]
    pub fn max_volumes_per_node(self, most: i64) -> Self {
        Self { max_volumes_per_node: most, ..self }
    }

    /// Adds a topology label.
    #[must_use]
    pub fn topology(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.accessible_topology.insert(key.into(), value.into());
        self
    }
}
