//! What a mirror needs to know of its snapshots.

use crate::Error;
use quorate_coordination::Changes;
use quorate_store::KeyRange;
use std::sync::Arc;

/// The snapshots of one table or of several. Only this crate implements it.
pub trait View: Clone + Send + Sync + 'static {
    /// The rows that have changed: a `Vec` of [`super::Change`] for each table.
    type Changes: Clone + Send + Sync + 'static;

    /// The keys in the store; at least one range.
    #[doc(hidden)]
    fn ranges(&self) -> Vec<KeyRange>;

    /// Applies those of the changes that are in its ranges.
    #[doc(hidden)]
    fn apply(&mut self, changes: &Changes) -> Self::Changes;

    /// The difference to an earlier snapshot of the same mirror.
    #[doc(hidden)]
    fn changes_since(&self, earlier: &Self) -> Self::Changes;

    /// The error of a row that cannot be decoded, if there is one.
    #[doc(hidden)]
    fn undecodable(&self) -> Option<Arc<Error>>;
}
