//! The services over the wire, as clients see them, and the programs.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]
#![allow(clippy::print_stdout, reason = "tests report what they compared")]

mod auth;
mod authority;
mod clients;
mod compatibility;
mod coordination;
mod differential;
mod election;
mod failures;
mod flags;
mod gateway;
mod health;
mod http;
mod leader;
mod lease;
mod lock;
mod maintenance;
mod members;
mod metrics;
mod overload;
#[cfg(feature = "programs")]
mod programs;
mod range_stream;
mod reflection;
mod snapshot;
mod support;
mod watch;

// Programs of the first release use this path. The type is defined in another crate now, where cargo-semver-checks does
// not look.
const _: quorate_etcd::config::Compaction = quorate_etcd::config::Compaction::Off;
