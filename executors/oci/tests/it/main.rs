//! Containers with a real runtime, and images from archives and a real registry.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod confinement;
mod containers;
mod copies;
mod jobs;
mod kernel;
mod layers;
mod namespaces;
mod registry;
mod support;
