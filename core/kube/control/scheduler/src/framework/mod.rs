//! The scheduling framework: plugins, and profiles that combine them.

pub(crate) mod any_plugin;
mod plugin;
mod profile;
mod strategy;
mod view;

pub(crate) use any_plugin::CycleState;
pub use plugin::{Permit, Plugin};
pub use profile::SchedulerProfile;
pub(crate) use profile::{POINT, Weight};
pub use strategy::ScoringStrategy;
pub use view::{NodeView, PodView};
