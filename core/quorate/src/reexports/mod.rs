//! The items of other crates that applications use. Each module lists what the manual and the examples name, and the types
//! in the signatures of those items. `coordination`, `machine` and `store` list all that `quorate-runtime` documents in its
//! modules of the same names.

pub mod agent;
#[cfg(feature = "worker")]
pub mod client;
pub mod controllers;
pub mod coordination;
#[cfg(feature = "docker")]
pub mod docker;
pub mod executor;
#[cfg(feature = "server")]
pub mod ingress_proxy;
pub mod kinds;
pub mod machine;
#[cfg(feature = "raft")]
pub mod member;
pub mod network;
#[cfg(feature = "oci")]
pub mod oci;
#[cfg(feature = "process")]
pub mod process;
pub mod reconcile;
pub mod resources;
pub mod scheduler;
pub mod seams;
#[cfg(feature = "server")]
pub mod server;
#[cfg(feature = "simulated")]
pub mod simulated;
pub mod store;
pub mod types;
#[cfg(feature = "wasm")]
pub mod wasm;
