//! Workloads, mostly on instances in memory, in virtual time, and with executors that the test controls. `examples/paas`
//! has tests with instances in processes of their own.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod batch;
mod cluster;
mod machines;
mod placement;
mod real_time;
mod rollouts;
mod silence;
