//! Encryption at rest. Values are encrypted on their way into the store and decrypted on their way out, so that the
//! Raft log, the state, snapshots and backups contain no readable Secrets or rows.
//!
//! `quorate-auth` decides what is encrypted, and how. [`EncryptedStore`] applies that to requests, and [`rewrite_all`]
//! to values that are already stored. Without Kubernetes, a [`Keyring`] is the configuration, and [`start()`] does both.
//!
//! A configuration says which key an instance would like to write with. Which one all of them do write with is recorded in the
//! store, and changes only when the live instances can follow.
//!
//! ```text
//! /quorate/encryption                   which keys may have sealed values; there as long as one has
//! /quorate/encryption-instances/NAME    the ids of a live instance's keys
//! /quorate/machine-encryption           the ids of the keys that write, and of the retired ones
//! /quorate/rewritten                    an encrypted value, by which `start` checks a keyring
//! ```

mod agreement;
mod error;
mod keyring;
mod rewrite;
mod start;
mod store;

pub use agreement::{Participant, RECORD, Writer};
pub use error::Error;
pub use keyring::{EncryptionKey, Keyring};
pub use quorate_auth::encryption::{Encryption, MACHINES_PREFIX, is_sealed};
pub use rewrite::{Marker, count_outdated, rewrite_all};
pub use start::{start, start_as};
pub use store::{EncryptedStore, seal};
