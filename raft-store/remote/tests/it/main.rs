//! The secret, the port and the remote store: over real sockets, and in a simulated world.

#![allow(clippy::unwrap_used, reason = "a failure is the test's result")]

mod bursts;
mod faults;
mod port;
mod secret;
mod sockets;
mod versions;
mod world;
