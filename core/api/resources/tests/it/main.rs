//! Objects in the reference store.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod admission;
mod commit;
mod commit_each;
mod deletion;
mod lifecycle;
mod manifests;
mod pages;
mod races;
mod world;
mod yielding;
