//! The client against real servers: over TLS, over plain HTTP, and while servers come and go.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod distance;
mod failover;
mod identity;
mod objects;
mod world;
