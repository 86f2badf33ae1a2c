//! Encryption at rest on the leader: a command reads and writes plain values, and its log entry has encrypted ones.
//!
//! Invariant: a command that meets a value which it cannot decrypt has no effect and no answer.

use crate::machines::Cipher;
use crate::source::Writes;
use bytes::Bytes;
use quorate_encryption::{is_sealed, seal};
use quorate_store::Error;
use std::cell::OnceCell;

/// Decrypts what one command reads.
pub(super) struct Decryptor<'a> {
    cipher: Option<&'a Cipher>,
    failure: OnceCell<String>,
}

impl<'a> Decryptor<'a> {
    pub(super) fn new(cipher: Option<&'a Cipher>) -> Self {
        Self { cipher, failure: OnceCell::new() }
    }

    /// The plain value; `None` after a failure, which [`Decryptor::finish`] returns.
    pub(super) fn open(&self, key: &[u8], value: Bytes) -> Option<Bytes> {
        if !is_sealed(&value) {
            return Some(value);
        }
        let failure = match self.cipher.map(|cipher| cipher.keys.open(key, &value)) {
            Some(Ok(plain)) => return Some(plain.map_or(value, Bytes::from)),
            Some(Err(error)) => error.to_string(),
            None => format!("{} is encrypted, and it has no encryption keys", key.escape_ascii()),
        };
        self.failure.get_or_init(|| failure);
        None
    }

    pub(super) fn finish(self) -> Result<(), Error> {
        let Some(failure) = self.failure.into_inner() else { return Ok(()) };
        Err(Error::Invalid { reason: format!("the leader cannot run the command: {failure}") })
    }
}

pub(super) fn encrypt(cipher: &Cipher, writes: &mut Writes) {
    for (key, value) in writes {
        if let Some(value) = value
            && let Some(sealed) = seal(&cipher.keys, &cipher.random, key, value)
        {
            *value = sealed.into();
        }
    }
}
