//! Tests with this machine's Docker Engine. Whatever a test creates has its own label or name and
//! is removed at the end.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests panic and print reports")]

mod agent;
mod bench;
mod conformance;
mod reach;
mod restarts;
