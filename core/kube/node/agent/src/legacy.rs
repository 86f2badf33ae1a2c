//! The forms of earlier releases.

use crate::NodeResources;
use crate::base::capacity::{FALLBACK_MEMORY, memory};
use crate::machine::StartFailure;
use quorate_types::Quantity;

/// The capacity of a node, unless [`NodeResources::offer`] says otherwise. That takes any resource, so prefer it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// CPU; `4` is four cores.
    pub cpu: Quantity,
    /// Memory in bytes.
    pub memory: Quantity,
    /// Maximum number of pods.
    pub pods: u32,
}

impl Default for Capacity {
    /// The CPUs and the memory that this process may use, including the limits of its cgroups, and
    /// 110 pods (Kubernetes' default).
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        Self {
            cpu: Quantity::from_units(i64::try_from(cores).unwrap_or(1)),
            memory: Quantity::from_units(memory().unwrap_or(FALLBACK_MEMORY)),
            pods: 110,
        }
    }
}

impl Capacity {
    pub(crate) fn overridden_by(self, resources: &NodeResources) -> Self {
        let offered = |name: &str| resources.offered.get(name).copied();
        let count = |pods: Quantity| u32::try_from(pods.units().max(0)).unwrap_or(u32::MAX);
        Self {
            cpu: offered("cpu").unwrap_or(self.cpu),
            memory: offered("memory").unwrap_or(self.memory),
            pods: offered("pods").map_or(self.pods, count),
        }
    }
}

/// The former name of [`StartFailure`].
#[deprecated(note = "renamed to `StartFailure`")]
pub type Trouble = StartFailure;
