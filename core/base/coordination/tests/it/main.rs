//! Maps, sessions, locks and elections on the store in memory.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

mod election;
mod leading;
mod lock;
mod map;
mod range_watcher;
mod session;
mod support;
