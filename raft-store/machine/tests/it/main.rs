//! Machines in memory, on members with real disks and sockets, and in the test kit.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

mod bank;
mod cluster;
mod commands;
mod determinism;
mod divergence;
mod leader;
mod releases;
mod replay;
mod replication;
mod tables;
mod upgrade;
