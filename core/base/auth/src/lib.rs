//! Access control for a store, with the rules and terms of etcd: users, roles and permissions as
//! pure decisions, and the credentials that prove who a caller is.
//!
//! The replicated state machine holds one [`AuthState`], applies [`AuthChange`]s from the log to it and checks each
//! command that carries a [`Caller`] against it. A listener turns tokens, passwords and certificates into callers.
//!
//! Invariants: [`AuthState`] is a plain value: no clock, no randomness, no I/O. While authentication
//! is disabled, everything is allowed. Every decision uses the current state only, never anything
//! cached with the caller.
//!
//! ```
//! use quorate_auth::{Access, AuthChange, AuthState, Caller, Permission};
//! use quorate_store::KeyRange;
//!
//! let mut state = AuthState::default();
//! for change in [
//!     AuthChange::add_user("root", "…a bcrypt hash…"),
//!     AuthChange::grant_role("root", "root"),
//!     AuthChange::add_user("alice", "…"),
//!     AuthChange::add_role("reader"),
//!     AuthChange::grant("reader", Permission::new(Access::Read, KeyRange::prefix("app/"))),
//!     AuthChange::grant_role("alice", "reader"),
//!     AuthChange::Enable,
//! ] {
//!     state.change(&change)?;
//! }
//! let alice = Caller::new("alice", state.revision());
//! state.check_read(&alice, &KeyRange::Key("app/config".into()))?;
//! assert!(state.check_write(&alice, &KeyRange::Key("app/config".into())).is_err());
//! # Ok::<(), quorate_store::AuthError>(())
//! ```
//!
//! # Features
//!
//! - `passwords`: Hashing and comparing passwords as etcd stores them.
//! - `encryption`: Sealing of values that are stored.
//! - `jwt`: Signed tokens, and requests for certificates.

mod caller;
pub mod certificate;
mod change;
mod check;
#[cfg(feature = "encryption")]
pub mod encryption;
#[cfg(feature = "jwt")]
pub mod jwt;
#[cfg(feature = "passwords")]
pub mod password;
mod permission;
mod ranges;
mod state;
mod tokens;

pub use caller::Caller;
pub use change::{AuthChange, Changed, TokenChange};
pub use check::KeysOfLease;
pub use permission::{Access, Permission, Role, User};
pub use ranges::Ranges;
pub use state::AuthState;
pub use tokens::{SIMPLE_TOKEN_TTL, SimpleTokens, TokenSink, parse_simple, token_prefix};

/// The name of the superuser, and of the role that gives a user all rights.
pub const ROOT: &str = "root";
