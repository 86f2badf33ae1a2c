//! The secret, the port and the remote store: over real sockets, and in a simulated world.

#![allow(clippy::unwrap_used, reason = "a failure is the test's result")]

mod bursts;
mod calls;
mod confirmations;
mod counter;
mod faults;
mod feeding;
mod port;
mod queries;
mod secret;
mod sockets;
mod versions;
mod world;
