//! Machines in memory, on members with real disks and sockets, and in the test kit.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

mod bank;
mod cluster;
mod cluster_version;
mod commands;
mod determinism;
mod divergence;
mod doubles;
mod encoding;
mod encryption;
mod fences;
mod inbox;
mod leader;
mod lost_answers;
mod mirrors;
mod open_tables;
mod overload;
mod reconcilers;
mod releases;
mod removals;
mod replay;
mod replication;
mod shop;
mod stale_mirrors;
mod tables;
mod upgrade;
mod waiting;
mod watches;
