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
