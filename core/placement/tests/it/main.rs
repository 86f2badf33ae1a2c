//! Instances in a simulated world, on one store in memory.

#![allow(clippy::unwrap_used, reason = "the helpers of tests")]

mod callers;
mod calls;
mod cluster;
mod costs;
mod failover;
mod faults;
mod items;
mod link;
mod moves;
mod operations;
mod primary;
mod resources;
mod restore;
mod scale;
mod status;
mod streams;
mod takeover;
mod tasks;
