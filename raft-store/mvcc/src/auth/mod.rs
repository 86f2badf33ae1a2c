//! Users and roles: stored in the database, and cached in memory for readers.
//!
//! `apply` changes them as part of a batch, and [`crate::Mvcc`] publishes the result. All of them
//! are kept in memory, because every authenticated command needs them.
//!
//! Invariants: they are published before the batch that contains them can be read, so that nobody
//! reads data written after a revocation with the permissions from before it. Token changes are
//! reported in log order.

mod records;
mod shared;
mod tables;

pub(crate) use records::{load, rows};
pub use shared::AuthGate;
pub(crate) use shared::SharedAuth;
pub use tables::AuthTables;
pub(crate) use tables::{table_rows, tables};

use quorate_auth::{AuthState, TokenChange};
use std::sync::Arc;

/// The effects of a batch of entries on users, roles and tokens.
#[derive(Debug, Default)]
pub(crate) struct AuthEffects {
    /// The new users and roles, if anything about them has changed.
    pub(crate) state: Option<Arc<AuthState>>,
    /// Changes of tokens in log order; for an issued token also its text.
    pub(crate) tokens: Vec<(TokenChange, String)>,
}
