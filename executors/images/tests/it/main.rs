//! Fetching programs from files, blobs and registries.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[cfg(feature = "layers")]
mod containers;
mod fake;
#[cfg(feature = "layers")]
mod pulls;
mod registries;
mod sources;
mod transfers;
