//! Simulation of a whole cluster: three servers and three or four nodes, with the production code of store,
//! controllers, scheduler and agents, in one thread with virtual time. A seed determines everything.
//!
//! `quorate-sim` runs the seeds. The harness stands in for the HTTP API (`client`,
//! `reflector`), for sockets and RocksDB (`server`), and for the executor (`executor`), whose tasks outlive their agent.
//!
//! Invariants: a run is a pure function of its seed; all faults are legal, and the operator declares a node out of
//! service only while its machine is off, so that every violation is a bug of the product.

// The future that starts a server contains those of every layer below it.
#![recursion_limit = "256"]

mod chaos;
mod check;
mod client;
mod cluster;
mod disaster;
mod executor;
mod history;
mod mutants;
mod network;
mod node;
mod plan;
mod reflector;
mod report;
mod run;
mod server;
mod user;
mod workload;

pub use report::Counts;
pub use run::CLUSTER;
