//! Generates the gRPC code that `quorate-transport` has checked in.
//!
//! It is a dev-dependency of that crate, so that the published one needs no build script.

/// The code for `peer.proto`.
pub const GENERATED: &str = include_str!(concat!(env!("OUT_DIR"), "/quorate.peer.v1.rs"));
