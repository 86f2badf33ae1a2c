//! Services on machines that each test sets up for itself, served once by the kernel and once by
//! the proxy.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![allow(clippy::print_stdout, reason = "says which setup fails")]

mod handshakes;
mod pod;
mod policies;
mod programs;
mod ranges;
mod refused;
mod rules;
mod segment;
mod services;
mod world;

use quorate_test_support::netns as machine;
