//! Pods, nodes and their placement rules, as the scheduler reads them.

pub(crate) mod demand;
pub(crate) mod entry;
mod gang;
mod host_ports;
mod node;
mod nomination;
pub(crate) mod placement;
mod pod;
mod refusal;

use std::collections::BTreeMap;

pub use gang::Gang;
pub(crate) use node::NodeInfo;
pub use nomination::Nomination;
pub(crate) use pod::{PodInfo, bound_node, has_ended, scheduler_name};
pub use refusal::Refusal;
pub(crate) use refusal::Unschedulable;

/// The labels of each namespace, by its name.
pub(crate) type NamespaceLabels = BTreeMap<String, BTreeMap<String, String>>;
