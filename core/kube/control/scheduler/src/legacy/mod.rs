//! The forms of earlier releases, as adapters to [`Plugin`](crate::Plugin) and [`SchedulerProfile`](crate::SchedulerProfile).

#![allow(deprecated, reason = "they are defined here")]

pub mod filters;
mod plan;
mod profile;
pub mod scores;
mod single_point;
mod standalone;
mod traits;

use crate::Nomination;
pub use plan::{Decision, plan};
pub use profile::Profile;
pub use traits::{Filter, Judge, NodeFilter, PreFilter, Score};

/// The former name of [`Nomination`].
#[deprecated(note = "renamed to Nomination")]
pub type Room = Nomination;
