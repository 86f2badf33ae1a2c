//! Carries out what the planner decides. One server of each placement does so (`election`).
//!
//! `targets` keeps the plan up to date as items change, `step` says what brings one item closer to
//! it, and `run` writes those steps in batches, at a `pace`. `claims` remembers where an item has been. A controller
//! gives way to a server that can decode more of the items (`undecodable`).
//!
//! Invariant: the controller never changes or deletes a grant, so no mistake of it, and no second
//! controller, can give a replica two owners.

mod claims;
mod election;
mod pace;
mod primaries;
mod room;
mod run;
mod servers;
mod step;
mod target;
mod targets;
mod undecodable;

pub(crate) use election::campaign;
pub(crate) use targets::{Problems, Snapshot, Targets};
