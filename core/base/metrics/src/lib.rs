//! Metrics in Prometheus' text format, the progress of long-running work, and the [`guard`] that counts the panics
//! and hangs of an application's code.
//!
//! Counting never blocks and keeps nothing but numbers; metrics get their names when a page is written.
//!
//! ```
//! use quorate_metrics::{Histogram, Page, Type};
//! use std::time::Duration;
//!
//! static BOUNDS: [u64; 2] = [1_000, 10_000];
//! let took = Histogram::new(&BOUNDS);
//! took.observe(Duration::from_millis(2));
//! let mut page = Page::default();
//! page.one("jobs_total", Type::Counter, "Jobs done.", 1);
//! page.histogram("job_seconds", "How long they took.", &took.read());
//! assert!(page.into_text().contains("job_seconds_bucket{le=\"0.01\"} 1\n"));
//! ```
//!
//! # Features
//!
//! - `terminal`: `draw_progress`, which shows progress on a terminal.

#[cfg(not(target_family = "wasm"))]
pub mod guard;
mod histogram;
mod page;
mod printable;
mod process;
mod progress;
#[cfg(feature = "terminal")]
mod terminal;

pub use histogram::{Buckets, Histogram};
pub use page::{FORMAT, Labels, Page, Type};
pub use printable::printable;
pub use process::Process;
pub use progress::{Progress, ProgressStatus};
#[cfg(feature = "terminal")]
pub use terminal::{ProgressDisplay, bar::draw_progress};
