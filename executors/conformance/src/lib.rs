//! The conformance suite for executors, and the workload that its tasks run.
//!
//! The suite depends on `quorate-executor` and on no particular executor. To test yours, describe
//! it as a [`Subject`] and call [`run`]. The [`Report`] prints a table and names the cases that
//! failed. `examples/children.rs` is a complete executor that passes.
//!
//! Invariants:
//! - A capability that is claimed must work. For one that is not claimed, the case is skipped, or
//!   the executor must return `Unsupported`.
//! - No case depends on speed. A case waits for a condition and fails only after the subject's
//!   [`patience`](Subject::patience).
//! - The suite itself is tested: [`faulty`] contains executors with one defect each, and names the
//!   case that must find it.
//!
//! ```no_run
//! # async fn example(executor: quorate_executor::SharedExecutor) -> Result<(), Box<dyn std::error::Error>> {
//! use quorate_conformance::{Probe, Subject, cases, run};
//! let probe = Probe::build("/tmp/probe".as_ref())?;
//! let image = format!("file://{}", probe.path().display());
//! let open = Subject::opener(move || {
//!     let executor = executor.clone();
//!     async move { Ok(executor) }
//! });
//! let subject = Subject::new(open, image, probe.path(), "/tmp/kit");
//! let report = run(&subject, &cases()).await;
//! assert!(report.failures().next().is_none(), "{report}");
//! # Ok(()) }
//! ```

mod bench;
mod case;
mod cases;
#[doc(hidden)]
pub mod cdi;
mod failure;
pub mod faulty;
mod log;
mod probe;
mod report;
mod run;
mod subject;
#[doc(hidden)]
pub mod testing;

pub use bench::Bench;
pub use case::{Action, Case, Need};
pub use cases::all as cases;
pub use failure::{Failure, Verdict};
pub use log::{Line, read as read_log};
pub use probe::{Probe, ProbeError, Wasi};
pub use report::{Outcome, Report, Row};
pub use run::{run, run_side_by_side, run_with_quirks};
pub use subject::{Cut, Opener, Quirks, Subject};
