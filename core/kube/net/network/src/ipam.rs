//! IP address management: the ranges of clusters, and the addresses that nodes and Services get from them.

pub(crate) mod admission;
pub(crate) mod agreement;
pub(crate) mod cidr_options;
mod cidr_rules;
pub(crate) mod cidrs;
pub(crate) mod held_range;
mod node_subnets;
pub(crate) mod nodes;
pub(crate) mod pool;
mod range_lock;
pub(crate) mod registry;
pub(crate) mod renumber;
