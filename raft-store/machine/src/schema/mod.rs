//! The indexes, timers and migrations that a release declares, and the catalog of those that the
//! stored state has.

mod build_id;
mod builder;
mod cascade;
mod catalog;
mod declared;
mod index;
mod index_check;
mod keyed;
mod migration;
mod reconciler;
mod reshape;
mod start;
mod timer;

pub use builder::Schema;
pub(crate) use cascade::DeclaredCascade;
pub(crate) use catalog::{Catalog, Obstacle, Phase, Progress};
pub(crate) use declared::Declared;
pub(crate) use index::DeclaredIndex;
#[cfg(feature = "raft")]
pub(crate) use index_check::superseded;
pub(crate) use index_check::{check_index, check_indexes};
pub(crate) use keyed::{Access, Fit, Keyed};
pub(crate) use migration::DeclaredMigration;
pub use migration::Migration;
pub(crate) use reconciler::DeclaredReconciler;
pub(crate) use start::check_keys;
pub(crate) use timer::{DeclaredTimer, Due};
