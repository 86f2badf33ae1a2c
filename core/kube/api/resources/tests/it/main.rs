//! Objects in the reference store.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

// The derives refer to this crate by its path in the façade.
extern crate self as quorate;
use quorate_resources as resources;

mod admission;
mod commit;
mod commit_each;
mod deletion;
mod derive;
mod growth;
mod guard;
mod isolation;
mod lifecycle;
mod manifests;
mod pages;
mod races;
mod releases;
mod unions;
mod upgrades;
mod values;
mod versions;
mod world;
mod writers;
mod yielding;
