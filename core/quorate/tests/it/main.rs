//! Clusters as applications configure them: settings that `start` rejects, the API, autoscaling.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

#[cfg(all(feature = "raft", feature = "server", feature = "worker"))]
mod admin;
#[cfg(all(feature = "process", feature = "raft"))]
mod autoscaling;
mod builder;
#[cfg(all(feature = "raft", feature = "server", feature = "worker"))]
mod clock;
mod drain;
#[cfg(all(feature = "process", feature = "raft"))]
mod drivers;
mod error;
mod handle;
#[cfg(feature = "raft")]
mod instance;
#[cfg(feature = "process")]
mod jobs;
mod manifests;
#[cfg(all(feature = "process", feature = "raft", feature = "server", feature = "worker"))]
mod serve;
#[cfg(feature = "process")]
mod shim;
#[cfg(all(feature = "raft", feature = "server"))]
mod shutdown;
#[allow(dead_code, reason = "some helpers are only for the tests of a feature")]
mod support;
mod unfit;
mod watch;
