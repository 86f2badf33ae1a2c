//! Pods and machines in network namespaces that each test creates, and whole clusters on them: what pods can reach, and
//! what data they keep. The tests do not touch this machine's own network.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![allow(clippy::print_stdout, reason = "says what it skips")]

mod backends;
mod cluster;
mod command_line;
mod containers;
mod pods;
mod policies;
mod ports;
mod programs;
mod restarts;
mod rolling;
mod shim;
mod two_machines;
mod volumes;

use quorate_test_support::netns as machine;
