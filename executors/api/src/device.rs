//! What a task gets for a device.

use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// A device file of the node in a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DeviceNode {
    /// Path on the host.
    pub host_path: PathBuf,
    /// Path as the task sees it.
    pub task_path: PathBuf,
    /// Some of `r`, `w` and `m`: the task may read, write, and create further files for the device.
    pub permissions: String,
}

impl DeviceNode {
    /// A device that the task may read and write.
    #[must_use]
    pub fn new(host_path: impl Into<PathBuf>, task_path: impl Into<PathBuf>) -> Self {
        Self {
            host_path: host_path.into(),
            task_path: task_path.into(),
            permissions: "rw".to_owned(),
        }
    }
}

/// A program of the node that an OCI runtime runs for a container, as a CDI spec describes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct OciHook {
    /// When it runs, such as `createContainer`.
    pub hook_name: String,
    /// The program.
    pub path: String,
    /// Its arguments, beginning with its name.
    #[serde(default)]
    pub args: Vec<String>,
    /// Its variables as `NAME=value`.
    #[serde(default)]
    pub env: Vec<String>,
    /// Its time limit in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<u32>,
}
