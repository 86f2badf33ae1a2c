//! The agent over an in-memory control plane and a scripted executor.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod adoption;
mod deletion;
mod drivers;
mod endings;
mod failover;
mod hooks;
mod lifecycle;
mod logs;
mod manifests;
mod node;
mod probes;
mod process;
mod severed;
mod volumes;
mod world;

use quorate_test_support::fake_executor as fake;
