//! Encryption at rest on the leader: a command reads and writes plain values, and its log entry has encrypted ones.
//!
//! Invariants: a row that cannot be decrypted counts as one that cannot be decoded. A command that
//! meets any other such value has no effect and no answer, and neither has one that writes while
//! the leader lacks the cluster's key.

use super::Installed;
use crate::keys::Keys;
use crate::machines::Cipher;
use crate::source::{UNDECRYPTABLE, Writes};
use crate::span::join;
use bytes::Bytes;
use quorate_encryption::{RECORD, is_sealed, seal};
use quorate_member::LeaderView;
use quorate_store::Error;
use std::cell::OnceCell;

/// Decrypts what one command reads.
pub(super) struct Decryptor<'a> {
    cipher: Option<&'a Cipher>,
    keys: &'a Keys,
    failure: OnceCell<String>,
}

impl<'a> Decryptor<'a> {
    pub(super) fn new(cipher: Option<&'a Cipher>, keys: &'a Keys) -> Self {
        Self { cipher, keys, failure: OnceCell::new() }
    }

    /// The plain value, or [`UNDECRYPTABLE`] for a row or the record of a session. `None` after any other failure,
    /// which [`Decryptor::finish`] returns.
    pub(super) fn open(&self, key: &[u8], value: Bytes) -> Option<Bytes> {
        if !is_sealed(&value) {
            return Some(value);
        }
        let failure = match self.cipher.map(|cipher| cipher.keys.open(key, &value)) {
            Some(Ok(plain)) => return Some(plain.map_or(value, Bytes::from)),
            Some(Err(error)) => error.to_string(),
            None => format!(
                "{} is encrypted, and the leader has no encryption keys",
                key.escape_ascii()
            ),
        };
        if key.starts_with(self.keys.tables.as_bytes())
            || key.starts_with(self.keys.state.as_bytes())
            || key.starts_with(&self.keys.sessions)
        {
            return Some(join(UNDECRYPTABLE, failure.as_bytes()));
        }
        self.failure.get_or_init(|| failure);
        None
    }

    pub(super) fn finish(self) -> Result<(), Error> {
        let Some(failure) = self.failure.into_inner() else { return Ok(()) };
        Err(Error::Invalid { reason: format!("the leader cannot run the command: {failure}") })
    }
}

impl Installed {
    /// Encrypts what a command writes with the keys of the cluster, which need not be the leader's first ones.
    pub(super) fn encrypt(&self, state: &LeaderView<'_>, writes: &mut Writes) -> Result<(), Error> {
        if writes.is_empty() {
            return Ok(());
        }
        let with = self.writer.under(state.get(RECORD.as_bytes()).as_deref())?;
        let Some((with, cipher)) = with.zip(self.cipher.as_ref()) else { return Ok(()) };
        for (key, value) in writes {
            if let Some(value) = value
                && let Some(sealed) = seal(&with, &cipher.random, key, value)
            {
                *value = sealed.into();
            }
        }
        Ok(())
    }
}
