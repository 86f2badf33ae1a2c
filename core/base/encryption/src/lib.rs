//! Encryption at rest. Values are encrypted on their way into the store and decrypted on their way out, so that the
//! Raft log, the state, snapshots and backups contain no readable Secrets.
//!
//! `quorate-auth` decides what is encrypted, and how. [`EncryptedStore`] applies that to requests, and [`rewrite_all`]
//! to values that are already stored.
//!
//! ```text
//! /quorate/encryption    which keys may have sealed values; there as long as one has
//! ```

mod rewrite;
mod store;

pub use quorate_auth::encryption::Encryption;
pub use rewrite::{Marker, rewrite_all};
pub use store::EncryptedStore;
