//! Devices for pods that request an extended resource: the calls of Kubernetes' device plugin API, as a trait.
//!
//! ```
//! use quorate_agent::devices::{Allocation, Device, DevicePlugin, Result};
//! use quorate_executor::DeviceNode;
//!
//! #[derive(Debug)]
//! struct SerialPorts;
//!
//! #[async_trait::async_trait]
//! impl DevicePlugin for SerialPorts {
//!     fn resource_name(&self) -> &str {
//!         "example.com/serial"
//!     }
//!
//!     async fn list(&self) -> Result<Vec<Device>> {
//!         let device = |path: &str| Device::new(path, std::path::Path::new(path).exists());
//!         Ok(vec![device("/dev/ttyUSB0"), device("/dev/ttyUSB1")])
//!     }
//!
//!     async fn allocate(&self, ids: &[String]) -> Result<Allocation> {
//!         let mut allocation = Allocation::default();
//!         allocation.devices = ids.iter().map(|path| DeviceNode::new(path, path)).collect();
//!         allocation.envs.insert("PORTS".to_owned(), ids.join(","));
//!         Ok(allocation)
//!     }
//! }
//! ```

pub use crate::csi::{Error, Result};

use async_trait::async_trait;
use quorate_executor::{DeviceNode, Mount};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Debug;

/// Offers the devices of one resource. The node decides which container gets which, and remembers that.
#[async_trait]
pub trait DevicePlugin: Debug + Send + Sync + 'static {
    /// The extended resource that pods request, such as `example.com/gpu`.
    fn resource_name(&self) -> &str;

    /// All devices. Called every few seconds, and before each assignment.
    async fn list(&self) -> Result<Vec<Device>>;

    /// Which of the available devices one container should get together. By default any.
    async fn preferred_allocation(
        &self,
        _available: &[String],
        _count: usize,
    ) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// What a container needs to use these devices. Called once for each container, not for its restarts.
    async fn allocate(&self, ids: &[String]) -> Result<Allocation>;

    /// Called before each start of a container, for example to reset its devices.
    async fn pre_start_container(&self, _ids: &[String]) -> Result<()> {
        Ok(())
    }
}

/// One unit of a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Device {
    /// Unique among those of its plugin, and the same after a restart.
    pub id: String,
    /// If not, no further container gets it.
    pub healthy: bool,
}

impl Device {
    /// A device and its health.
    pub fn new(id: impl Into<String>, healthy: bool) -> Self {
        Self { id: id.into(), healthy }
    }
}

/// What a container gets with its devices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Allocation {
    /// Variables, which replace the container's own.
    pub envs: BTreeMap<String, String>,
    /// Files and directories of the node.
    pub mounts: Vec<Mount>,
    /// Device files.
    pub devices: Vec<DeviceNode>,
    /// Devices by their names in the node's CDI specs, such as `example.com/gpu=0`.
    pub cdi_devices: Vec<String>,
}
