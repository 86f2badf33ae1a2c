//! The scheduling framework: plugins, and profiles that combine them.
//!
//! Place: the interface with which applications extend the scheduler. Built-in plugins that look at
//! one node only are [`Filter`](crate::Filter)s; the others work on data of the whole cluster.

mod any_plugin;
mod gang;
mod plugin;
mod profile;
mod strategy;
mod view;
mod wrapped;

pub(crate) use any_plugin::CycleState;
pub use gang::Gang;
pub use plugin::{Permit, Plugin};
pub use profile::SchedulerProfile;
pub use strategy::ScoringStrategy;
pub use view::{NodeView, PodView};
