//! What the leader does for a machine by itself: it fires timers, builds and drops indexes, and runs
//! migrations.
//!
//! Invariant: all of it happens in commands of bounded size that carry no data. Each decides from the
//! state what is to be done, so it is harmless if one is lost, repeated or sent by a former leader.

mod command;
mod driver;
mod schema;
mod step;
mod timers;

pub(crate) use command::{Maintenance, Report};
