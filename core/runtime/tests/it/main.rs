//! Instances as applications use them: in memory, and on disk over loopback.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

#[cfg(feature = "raft")]
mod backup;
#[cfg(feature = "raft")]
mod busy_application;
#[cfg(feature = "raft")]
mod calls;
#[cfg(feature = "raft")]
mod client;
#[cfg(feature = "raft")]
mod cluster;
#[cfg(feature = "raft")]
mod costs;
#[cfg(feature = "raft")]
mod firewall;
mod fleet;
#[cfg(feature = "raft")]
mod forwarding;
#[cfg(feature = "raft")]
mod full_store;
mod grpc_relay;
#[cfg(feature = "raft")]
mod handler_errors;
mod hosted;
#[cfg(feature = "raft")]
mod idle_workers;
mod input_limits;
#[cfg(feature = "jobs")]
mod jobs;
#[cfg(feature = "raft")]
mod keys;
mod later_items;
#[cfg(feature = "raft")]
mod lifecycle;
#[cfg(feature = "raft")]
mod log;
#[cfg(feature = "raft")]
mod loopback;
#[cfg(feature = "raft")]
mod lost_paths;
mod memory;
#[cfg(feature = "raft")]
mod messages;
#[cfg(feature = "raft")]
mod names;
mod notes;
#[cfg(feature = "raft")]
mod overload;
mod owners;
#[cfg(feature = "raft")]
mod queue;
#[cfg(feature = "raft")]
mod quota;
#[cfg(feature = "raft")]
mod refused_starts;
#[cfg(feature = "raft")]
mod relay;
#[cfg(feature = "raft")]
mod releases;
mod reserved_keys;
#[cfg(feature = "jobs")]
mod resources;
mod returns;
#[cfg(feature = "raft")]
mod rollouts;
#[cfg(feature = "raft")]
mod safe_defaults;
#[cfg(feature = "raft")]
mod settings;
#[cfg(feature = "raft")]
mod standby_disks;
#[cfg(feature = "raft")]
mod standbys;
#[cfg(feature = "raft")]
mod status;
#[cfg(feature = "raft")]
mod stop_all;
mod stop_work;
#[cfg(all(feature = "raft", target_os = "linux"))]
mod succession;
#[cfg(feature = "raft")]
mod unfit;
mod vocabulary;
mod waits;
mod wrong_clock;
