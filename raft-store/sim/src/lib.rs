//! Simulation of the store: one member, or three to seven, with the production code of log, openraft, state and leases,
//! in one thread with virtual time. A seed determines everything.
//!
//! The harness simulates what machines provide: disks that lose unsynced data
//! ([`quorate_seams::SimDisk`]), an unreliable network ([`quorate_sim_hosts::Net`]), and clocks that drift. The
//! simulation of a whole cluster builds on [`Simulation`].
//!
//! Invariants: a run is a pure function of its seed, so that one command replays a failure; all faults are legal, so
//! that every violation is a bug of the store. Unsynced bytes may be lost on any member, durable ones only on a
//! minority that never returns.
//!
//! ```
//! let report = quorate_sim::run(7);
//! assert_eq!(report.violations, Vec::<String>::new());
//! assert_eq!(quorate_sim::run(7).hash, report.hash);
//! ```

mod admin;
mod chaos;
mod check;
mod cli;
mod clients;
mod cluster;
mod history;
mod leases;
mod machine;
mod model;
mod mutants;
mod observe;
mod plan;
mod report;
mod run;
mod simulation;
mod slow;
mod toggles;
mod watchers;

pub use report::{Counts, Report};
pub use run::{STORE, run};
pub use simulation::{Mutant, Simulation, mutant};
