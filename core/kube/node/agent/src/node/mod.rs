//! What concerns all pods of the node: admission, eviction, logs, statistics, and the Node object.

pub(crate) mod admission;
pub(crate) mod eviction;
pub(crate) mod images;
pub(crate) mod logs;
mod machine_usage;
pub(crate) mod node_status;
pub(crate) mod stats;
pub(crate) mod usage;
