//! Deprecated settings of a worker.

use crate::WorkerBuilder;
use quorate_agent::Capacity;

impl WorkerBuilder {
    /// The capacity of the node; by default the cores and the memory of its machine, and 110 pods.
    #[must_use]
    #[deprecated(note = "use `resources`, with `NodeResources::offer`")]
    pub fn capacity(mut self, capacity: Capacity) -> Self {
        self.node.capacity = capacity;
        self
    }
}
