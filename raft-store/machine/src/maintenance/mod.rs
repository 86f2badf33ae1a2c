//! What the leader does for a machine by itself: it fires timers, keeps the time going, builds and
//! drops indexes, and runs migrations.
//!
//! Invariant: all of it happens in commands of bounded size that carry no data. Each decides from the
//! state what is to be done, so it is harmless if one is lost, repeated or sent by a former leader.

mod client;
mod command;
mod driver;
mod dry_run;
mod forecast;
mod monitor;
mod schema;
mod shift;
mod step;
mod timers;

pub(crate) use client::reset_time;
pub(crate) use command::{Maintenance, Report};
pub(crate) use dry_run::dry_run;
pub(crate) use forecast::Forecast;
pub(crate) use monitor::Monitors;
