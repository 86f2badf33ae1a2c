//! Runs the application's tasks for the items that an instance is given.
//!
//! `dispatch` keeps one `driver` for each item that involves the instance. A driver acts on the
//! item's keys, and starts and stops its `task`. Their requests to the store go out in `batch`es. All
//! of them end with the lease.

mod admission;
mod batch;
mod dispatch;
mod driver;
mod failures;
mod primary;
mod replica;
mod task;

pub(crate) use dispatch::run;
