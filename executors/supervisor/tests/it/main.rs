//! A supervisor with real processes, and with an executor that fails on request.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod adoption;
mod faults;
mod log_positions;
mod machine;
mod programs;
mod trouble;
