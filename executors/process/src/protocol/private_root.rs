//! What a shim needs to confine a task: to give it processes, IPC objects and a root directory of its own.

use quorate_executor::DeviceNode;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;

/// Where a task sees its own directory if it cannot reach it at its own path, or has mounts within it.
pub(crate) const WORK_DIR: &str = "/.quorate/work";
/// The user IDs of confined tasks: above the ranges of pods with users of their own, and below those that systemd reserves.
pub(crate) const DYNAMIC_IDS: Range<u32> = 0x7FA0_0000..0x7FE0_0000;

/// The root directory of a [confined](quorate_executor::TaskConfig::confined) task, apart from its mounts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PrivateRoot {
    /// The user and group that it keeps in a user namespace. `None` if the shim has the privileges to do without one.
    pub(crate) own_user: Option<(u32, u32)>,
    /// The directory of the machine that is its `/tmp`.
    pub(crate) temp_dir: Option<PathBuf>,
    /// The paths in the task of those mounts whose owner appears as the task's user.
    pub(crate) mapped: BTreeSet<PathBuf>,
    /// Its devices, besides the harmless ones.
    pub(crate) devices: Vec<DeviceNode>,
}

/// The namespaces in which a reaper is created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum ReaperNamespaces {
    /// Those of its shim.
    Inherited = 0,
    /// It is the first process of a PID namespace, and has its own mounts and IPC objects.
    Private = 1,
    /// The same, within a new user namespace.
    PrivateUsers = 2,
}

impl ReaperNamespaces {
    pub(crate) fn of(root: Option<&PrivateRoot>) -> Self {
        match root {
            None => Self::Inherited,
            Some(PrivateRoot { own_user: None, .. }) => Self::Private,
            Some(_) => Self::PrivateUsers,
        }
    }

    pub(crate) fn from_byte(byte: u8) -> Self {
        [Self::Private, Self::PrivateUsers]
            .into_iter()
            .find(|it| *it as u8 == byte)
            .unwrap_or(Self::Inherited)
    }
}
