//! The capacity of a node, and how much of it pods may request.

use quorate_executor::machine::usable_memory;
use quorate_resources::Object;
use quorate_resources::pod::is_extended_resource;
use quorate_types::Quantity;
use rustix::fs::statvfs;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;

/// Assumed memory of a machine whose memory size cannot be read.
const FALLBACK_MEMORY: i64 = 4 << 30;

/// The CPUs, the memory and the number of pods of a node. The default is what a node offers unless
/// [`NodeResources::offer`] says otherwise.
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
            memory: Quantity::from_units(usable_memory().unwrap_or(FALLBACK_MEMORY)),
            pods: 110,
        }
    }
}

/// What a node offers, and what it reserves. By default it offers the cores and the memory that this process may
/// use, the machine's huge pages, and 110 pods.
///
/// ```
/// use quorate_agent::NodeResources;
/// let resources = NodeResources::default()
///     .reserve("memory", "1Gi".parse()?)
///     .offer("example.com/gpu", "2".parse()?);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeResources {
    pub(crate) reserved: BTreeMap<String, Quantity>,
    pub(crate) offered: BTreeMap<String, Quantity>,
}

impl NodeResources {
    /// Reserves an amount of `cpu`, `memory`, `ephemeral-storage` or an offered resource for the system or the
    /// application itself. Pods cannot request it.
    #[must_use]
    pub fn reserve(mut self, name: impl Into<String>, amount: Quantity) -> Self {
        self.reserved.insert(name.into(), amount);
        self
    }

    /// Sets the capacity of `cpu`, `memory`, `pods`, `ephemeral-storage`, or an extended resource such as
    /// `example.com/gpu`.
    #[must_use]
    pub fn offer(mut self, name: impl Into<String>, amount: Quantity) -> Self {
        self.offered.insert(name.into(), amount);
        self
    }

    /// The capacity and the allocatable amounts by resource name. `spare` is the memory that the
    /// node keeps free by evicting pods.
    pub(crate) fn amounts(&self, spare: u64) -> (Amounts, Amounts) {
        let machine = Capacity::default();
        let offered = |name: &str| self.offered.get(name).copied();
        let memory = offered("memory").unwrap_or(machine.memory);
        let count = |pods: Quantity| u32::try_from(pods.units().max(0)).unwrap_or(u32::MAX);
        let pods = offered("pods").map_or(machine.pods, count);
        let own = [
            ("cpu", offered("cpu").unwrap_or(machine.cpu)),
            ("memory", memory),
            ("pods", Quantity::from_units(pods.into())),
        ];
        let own = own.map(|(name, amount)| (name.to_owned(), amount));
        let all: Amounts = self.offered.clone().into_iter().chain(own).collect();
        let mut reserved = self.reserved.clone();
        // If the application has set the memory capacity itself, the eviction threshold is not
        // deducted from it.
        if memory == machine.memory {
            let spare = Quantity::from_units(i64::try_from(spare).unwrap_or(i64::MAX));
            let memory = reserved.entry("memory".to_owned()).or_insert(Quantity::ZERO);
            *memory = memory.plus(spare);
        }
        let left = |(name, amount): (&String, &Quantity)| {
            let left = amount.minus(reserved.get(name).copied().unwrap_or(Quantity::ZERO));
            (name.clone(), left.max(Quantity::ZERO))
        };
        let allocatable = all.iter().map(left).collect();
        (all, allocatable)
    }
}

/// Amounts of resources by name.
pub(crate) type Amounts = BTreeMap<String, Quantity>;

/// A list of amounts in the status of a Node object.
pub(crate) fn listed(node: &Object, list: &str) -> Amounts {
    let list =
        node.body.get("status").and_then(|status| status.get(list)).and_then(Value::as_object);
    let amount = |(name, amount): (&String, &Value)| {
        let text = amount.as_str().map_or_else(|| amount.to_string(), str::to_owned);
        Some((name.clone(), text.parse().ok()?))
    };
    list.into_iter().flatten().filter_map(amount).collect()
}

/// The extended resources in the capacity of a Node object. Anybody who may write its status can add
/// some.
pub(crate) fn extended_resources(node: &Object) -> Amounts {
    let mut capacity = listed(node, "capacity");
    capacity.retain(|name, _| is_extended_resource(name));
    capacity
}

/// How much of a node's memory is taken by huge pages. They first take the memory that the machine has beyond the node's.
pub(crate) fn taken_by_huge_pages(pages: Quantity, node: Quantity, machine: Quantity) -> Quantity {
    let beyond = machine.minus(node).max(Quantity::ZERO);
    pages.minus(beyond).max(Quantity::ZERO)
}

/// The size of a directory's disk, and how much of it can be used without causing pressure.
pub(crate) fn disk_bytes(directory: &Path) -> (u64, u64) {
    let Ok(disk) = statvfs(directory) else { return (0, 0) };
    let all = disk.f_blocks.saturating_mul(disk.f_frsize);
    (all, all - least_free(all))
}

/// The number of bytes that have to be free on a disk of this size: a tenth, as with a kubelet,
/// but on a large disk 1 GiB is enough.
pub(crate) fn least_free(all: u64) -> u64 {
    (all / 100 * 10).min(1 << 30)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn huge_pages_take_only_the_memory_that_the_node_would_have_used() {
        let units = Quantity::from_units;
        let taken =
            [20, 16, 14, 8].map(|node| taken_by_huge_pages(units(4), units(node), units(16)));
        assert_eq!(taken, [4, 4, 2, 0].map(units));
    }

    #[test]
    fn allocatable_is_capacity_minus_reserved() {
        let quantity = |text: &str| text.parse::<Quantity>().unwrap();
        let machine = Capacity::default();
        assert!(machine.memory > Quantity::ZERO);
        let resources = NodeResources::default()
            .reserve("cpu", quantity("500m"))
            .offer("example.com/gpu", quantity("2"));
        let given = resources
            .clone()
            .offer("cpu", quantity("2"))
            .offer("memory", quantity("1Gi"))
            .offer("pods", quantity("7"));
        let (all, left) = given.amounts(100 << 20);
        assert_eq!((all["cpu"], left["cpu"]), (quantity("2"), quantity("1500m")));
        assert_eq!((left["memory"], left["pods"]), (quantity("1Gi"), quantity("7")));
        assert_eq!(left["example.com/gpu"], quantity("2"));
        let (all, left) = resources.amounts(100 << 20);
        assert_eq!((all["cpu"], all["memory"]), (machine.cpu, machine.memory));
        assert_eq!(all["memory"].minus(left["memory"]), quantity("100Mi"));
    }
}
