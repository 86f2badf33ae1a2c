//! A volume driver behind a socket: the node service of CSI 1.

use super::{Plugins, call, messages};
use crate::csi::{
    NodeExpandVolumeRequest, NodeGetInfoResponse, NodePublishVolumeRequest, NodeStageVolumeRequest,
    NodeUnpublishVolumeRequest, NodeUnstageVolumeRequest, Result, VolumeCapability, VolumeDriver,
};
use crate::volumes::Plugin;
use quorate_macros::async_impl;
use quorate_types::ErrorContext;
use quorate_types::name::check_dns_subdomain;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Values of `NodeServiceCapability.RPC.Type`.
const STAGE_UNSTAGE_VOLUME: i64 = 1;
const EXPAND_VOLUME: i64 = 3;
const SINGLE_NODE_MULTI_WRITER: i64 = 5;
const VOLUME_MOUNT_GROUP: i64 = 6;

// `Number` stands for `RPC`, `AccessMode` and `CapacityRange`, and `Unmount` for the requests to unpublish and unstage.
messages! {
    Number {
        #[prost(int64, tag = "1")] value: i64,
    }
    NodeCapability {
        #[prost(message, optional, tag = "1")] rpc: Option<Number>,
    }
    NodeCapabilities {
        #[prost(message, repeated, tag = "1")] capabilities: Vec<NodeCapability>,
    }
    Topology {
        #[prost(btree_map = "string, string", tag = "1")] segments: BTreeMap<String, String>,
    }
    NodeInfo {
        #[prost(string, tag = "1")] node_id: String,
        #[prost(int64, tag = "2")] max_volumes_per_node: i64,
        #[prost(message, optional, tag = "3")] accessible_topology: Option<Topology>,
    }
    MountVolume {
        #[prost(string, tag = "1")] fs_type: String,
        #[prost(string, repeated, tag = "2")] mount_flags: Vec<String>,
        #[prost(string, tag = "3")] volume_mount_group: String,
    }
    Capability {
        #[prost(message, optional, tag = "2")] mount: Option<MountVolume>,
        #[prost(message, optional, tag = "3")] access_mode: Option<Number>,
    }
    Stage {
        #[prost(string, tag = "1")] volume_id: String,
        #[prost(btree_map = "string, string", tag = "2")] publish_context: BTreeMap<String, String>,
        #[prost(string, tag = "3")] staging_target_path: String,
        #[prost(message, optional, tag = "4")] volume_capability: Option<Capability>,
        #[prost(btree_map = "string, string", tag = "5")] secrets: BTreeMap<String, String>,
        #[prost(btree_map = "string, string", tag = "6")] volume_context: BTreeMap<String, String>,
    }
    Publish {
        #[prost(string, tag = "1")] volume_id: String,
        #[prost(btree_map = "string, string", tag = "2")] publish_context: BTreeMap<String, String>,
        #[prost(string, tag = "3")] staging_target_path: String,
        #[prost(string, tag = "4")] target_path: String,
        #[prost(message, optional, tag = "5")] volume_capability: Option<Capability>,
        #[prost(bool, tag = "6")] readonly: bool,
        #[prost(btree_map = "string, string", tag = "7")] secrets: BTreeMap<String, String>,
        #[prost(btree_map = "string, string", tag = "8")] volume_context: BTreeMap<String, String>,
    }
    Unmount {
        #[prost(string, tag = "1")] volume_id: String,
        #[prost(string, tag = "2")] path: String,
    }
    Expand {
        #[prost(string, tag = "1")] volume_id: String,
        #[prost(string, tag = "2")] volume_path: String,
        #[prost(message, optional, tag = "3")] capacity_range: Option<Number>,
        #[prost(string, tag = "4")] staging_target_path: String,
        #[prost(message, optional, tag = "5")] volume_capability: Option<Capability>,
        #[prost(btree_map = "string, string", tag = "6")] secrets: BTreeMap<String, String>,
    }
}

#[derive(Debug)]
struct CsiDriver {
    name: String,
    socket: PathBuf,
    capabilities: Vec<i64>,
}

/// Adds the driver at a socket to those of the node.
pub(super) async fn register(
    plugins: &Plugins,
    name: &str,
    socket: &Path,
) -> Result<Arc<dyn VolumeDriver>> {
    check_dns_subdomain(&name.to_ascii_lowercase())
        .with_context(|| format!("the name {name:?}"))?;
    let listed: NodeCapabilities = call(socket, "csi.v1.Node/NodeGetCapabilities", ()).await?;
    let capabilities =
        listed.capabilities.into_iter().filter_map(|it| Some(it.rpc?.value)).collect();
    let driver =
        Arc::new(CsiDriver { name: name.to_owned(), socket: socket.to_owned(), capabilities });
    let plugin = Plugin { root: plugins.root.clone(), sets_group: driver.has(VOLUME_MOUNT_GROUP) };
    plugins.drivers.register(driver.clone(), plugin).await?;
    tracing::info!(name, "a CSI driver has registered");
    plugins.pods.notify_of_plugin();
    Ok(driver)
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

impl CsiDriver {
    fn has(&self, capability: i64) -> bool {
        self.capabilities.contains(&capability)
    }

    async fn call_if(
        &self,
        capability: i64,
        method: &str,
        request: impl prost::Message,
    ) -> Result<()> {
        if self.has(capability) { call(&self.socket, method, request).await } else { Ok(()) }
    }

    fn staging(&self, path: &Path) -> String {
        if self.has(STAGE_UNSTAGE_VOLUME) { text(path) } else { String::new() }
    }

    fn capability(&self, of: VolumeCapability) -> Option<Capability> {
        // The values of `AccessMode.Mode`.
        let value = match (of.access_mode.as_str(), self.has(SINGLE_NODE_MULTI_WRITER)) {
            ("ReadOnlyMany", _) => 3,
            ("ReadWriteMany", _) => 5,
            ("ReadWriteOncePod", true) => 6,
            (_, true) => 7,
            (_, false) => 1,
        };
        let group = of.volume_mount_group.filter(|_| self.has(VOLUME_MOUNT_GROUP));
        let volume_mount_group = group.map(|it| it.to_string()).unwrap_or_default();
        let mount =
            MountVolume { fs_type: of.fs_type, mount_flags: of.mount_flags, volume_mount_group };
        Some(Capability { mount: Some(mount), access_mode: Some(Number { value }) })
    }
}

#[async_impl]
impl VolumeDriver for CsiDriver {
    fn name(&self) -> &str {
        &self.name
    }

    async fn node_get_info(&self) -> Result<NodeGetInfoResponse> {
        let NodeInfo { node_id, max_volumes_per_node, accessible_topology } =
            call(&self.socket, "csi.v1.Node/NodeGetInfo", ()).await?;
        let accessible_topology = accessible_topology.unwrap_or_default().segments;
        Ok(NodeGetInfoResponse { node_id, accessible_topology, max_volumes_per_node })
    }

    async fn node_stage_volume(&self, request: NodeStageVolumeRequest) -> Result<()> {
        let request = Stage {
            volume_id: request.volume_id,
            publish_context: request.publish_context,
            staging_target_path: text(&request.staging_target_path),
            volume_capability: self.capability(request.volume_capability),
            secrets: request.secrets,
            volume_context: request.volume_context,
        };
        self.call_if(STAGE_UNSTAGE_VOLUME, "csi.v1.Node/NodeStageVolume", request).await
    }

    async fn node_publish_volume(&self, request: NodePublishVolumeRequest) -> Result<()> {
        let request = Publish {
            volume_id: request.volume_id,
            publish_context: request.publish_context,
            staging_target_path: self.staging(&request.staging_target_path),
            target_path: text(&request.target_path),
            volume_capability: self.capability(request.volume_capability),
            readonly: request.readonly,
            secrets: request.secrets,
            volume_context: request.volume_context,
        };
        call(&self.socket, "csi.v1.Node/NodePublishVolume", request).await
    }

    async fn node_unpublish_volume(&self, request: NodeUnpublishVolumeRequest) -> Result<()> {
        let request = Unmount { volume_id: request.volume_id, path: text(&request.target_path) };
        call(&self.socket, "csi.v1.Node/NodeUnpublishVolume", request).await
    }

    async fn node_unstage_volume(&self, request: NodeUnstageVolumeRequest) -> Result<()> {
        let request =
            Unmount { volume_id: request.volume_id, path: text(&request.staging_target_path) };
        self.call_if(STAGE_UNSTAGE_VOLUME, "csi.v1.Node/NodeUnstageVolume", request).await
    }

    async fn node_expand_volume(&self, request: NodeExpandVolumeRequest) -> Result<()> {
        let request = Expand {
            volume_id: request.volume_id,
            volume_path: text(&request.volume_path),
            capacity_range: Some(Number { value: request.required_bytes }),
            staging_target_path: self.staging(&request.staging_target_path),
            volume_capability: self.capability(request.volume_capability),
            secrets: request.secrets,
        };
        self.call_if(EXPAND_VOLUME, "csi.v1.Node/NodeExpandVolume", request).await
    }
}
