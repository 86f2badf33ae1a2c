//! The guard around an application's code: reconcilers, commands, plugins, executors, drivers and authenticators.
//!
//! A panic becomes an error of that call. A call that takes too long, because it awaits or because it blocks its thread, is
//! named in the log. Both appear in the [metrics](write_metrics) of the process. Retries and time limits are up to the caller.
//!
//! Invariant: the guard uses no task, timer or random number of its caller, so it does not alter a simulation.
//!
//! ```
//! use quorate_metrics::guard::Call;
//!
//! let call = Call::new("admission plugin", "quota", "validate").on("web-0");
//! assert_eq!(call.run(|| 7), Ok(7));
//! let panicked = call.run(|| assert_eq!("limit".len(), 0)).unwrap_err();
//! assert!(panicked.to_string().starts_with("admission plugin quota panicked in validate: "));
//! ```

mod call;
mod metrics;
mod watchdog;

pub use call::{Call, Panicked};
pub use metrics::write_metrics;
