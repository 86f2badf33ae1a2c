//! Values, traits and small tools that know no other part of the agent.

pub(crate) mod address;
pub(crate) mod capacity;
pub(crate) mod control_plane;
pub(crate) mod counters;
pub(crate) mod error;
pub(crate) mod gate;
pub(crate) mod huge_pages;
pub(crate) mod mount_table;
pub(crate) mod object;
pub(crate) mod pod_logs;
pub(crate) mod pod_resources;
pub(crate) mod pod_spec;
pub(crate) mod state;
pub(crate) mod time;
pub(crate) mod with_tokens;
