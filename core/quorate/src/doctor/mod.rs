//! Checks whether a machine can run a server or a node: kernel, control groups, ports, ranges, firewall, clock, container engine
//! and disk. `mini-kube doctor` prints the same [`Report`].
//!
//! Each check asks the crate that would do the work. [`Offline::doctor`](crate::Offline::doctor) adds the
//! checks that a start makes of the settings of its nodes.
//!
//! Invariants: it needs no cluster and no privileges, and says what it could not check without them. Every problem has a
//! cause and a remedy. Nothing stays behind, except kernel modules that a node would load, too.
//!
//! ```no_run
//! # async fn check() {
//! let report = quorate::doctor::Doctor::new("/var/lib/shop").server(6443).run().await;
//! assert!(report.is_ok(), "{report}");
//! # }
//! ```

mod certificates;
mod checks;
mod clock;
mod disk;
mod executors;
mod firewall;
mod kernel;
mod ports;
mod ranges;
mod report;
mod servers;

pub use checks::Doctor;
pub use report::{Check, Finding, Report, Severity};
