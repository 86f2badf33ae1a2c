//! The scheduling framework: plugins, and profiles that combine them.

mod any_plugin;
mod built_in;
mod gang;
mod plugin;
mod profile;
mod strategy;
mod view;
mod wrapped;

pub(crate) use any_plugin::CycleState;
pub use built_in::{BuiltIn, BuiltInState};
pub use gang::Gang;
pub use plugin::{Permit, Plugin};
pub use profile::SchedulerProfile;
pub(crate) use profile::Weight;
pub use strategy::ScoringStrategy;
pub use view::{NodeView, PodView};
