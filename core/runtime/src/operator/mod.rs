//! The service by which programs that are no instance operate a cluster. An instance carries out each request, because only it
//! has the application's types and policies.
//!
//! The `client` sends a request of the `protocol`. The `server` passes it to what deals with `items`, `machines`, `removal` or
//! `workloads`.
//!
//! Invariants: an instance answers from the beginning of its start. Each change is one line in its log.

mod client;
#[cfg(feature = "raft")]
mod items;
#[cfg(feature = "raft")]
mod machines;
pub(crate) mod protocol;
#[cfg(feature = "raft")]
mod removal;
#[cfg(feature = "raft")]
mod server;
#[cfg(feature = "workloads")]
mod workloads;

pub(crate) use client::OperatorClient;
#[cfg(feature = "raft")]
pub(crate) use server::serve;

/// Machines and placements with such names are Quorate's own.
#[cfg(feature = "raft")]
pub(crate) const OWN_NAMES: &str = "quorate.";
