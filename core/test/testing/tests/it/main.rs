//! Controllers written for kube-rs on a control plane for tests: in this process, over HTTP, and
//! with a clock that the test advances.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]

#[cfg(feature = "cluster")]
mod cluster;
mod kinds;
mod leaders;
mod many;
mod nodes;
mod operator;
mod preemption;
mod site;
mod streams;
mod thousands;
mod time;
