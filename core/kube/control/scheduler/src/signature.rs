//! Signatures of pods: pods with equal signatures are scheduled alike.
//!
//! Results of filters and scores are cached by signature, so that a thousand pods of one ReplicaSet
//! cost little more than one.

use std::fmt::{self, Write};
use std::hash::{DefaultHasher, Hasher};

/// Buffer size that suffices for most pods.
const INITIAL_CAPACITY: usize = 512;

/// A 128-bit hash. Collisions are too improbable to matter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Signature(u64, u64);

/// Computes a [`Signature`] from one field after the other.
///
/// The fields are collected first, because hashing them at once is faster than a few bytes at a
/// time.
pub(crate) struct Signer(Vec<u8>);

impl Signer {
    pub(crate) fn new() -> Self {
        Self(Vec::with_capacity(INITIAL_CAPACITY))
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// Adds a text with its length, so that neighbouring fields cannot be confused.
    pub(crate) fn text(&mut self, text: &str) {
        self.bytes(&text.len().to_ne_bytes());
        self.bytes(text.as_bytes());
    }

    pub(crate) fn optional(&mut self, text: Option<&str>) {
        match text {
            Some(text) => self.text(text),
            None => self.number(-1),
        }
    }

    pub(crate) fn number(&mut self, number: i64) {
        self.bytes(&number.to_ne_bytes());
    }

    /// Adds the length of a list, so that it cannot be confused with what follows.
    pub(crate) fn count(&mut self, items: usize) {
        self.bytes(&items.to_ne_bytes());
    }

    pub(crate) fn texts<'a>(&mut self, pairs: impl IntoIterator<Item = (&'a String, &'a String)>) {
        for (key, value) in pairs {
            self.text(key);
            self.text(value);
        }
        self.number(-2);
    }

    /// Adds a value by its `Debug` output. Slower; for fields that few pods have.
    pub(crate) fn value(&mut self, value: &impl fmt::Debug) {
        // Writing into memory cannot fail.
        let _ = write!(self, "{value:?}");
        self.number(-3);
    }

    pub(crate) fn include(&mut self, other: Signature) {
        self.bytes(&other.0.to_ne_bytes());
        self.bytes(&other.1.to_ne_bytes());
    }

    /// The signature of all fields since the last one.
    pub(crate) fn signature(&mut self) -> Signature {
        let half = |salt: u8| {
            let mut hasher = DefaultHasher::new();
            hasher.write_u8(salt);
            hasher.write(&self.0);
            hasher.finish()
        };
        let signature = Signature(half(0), half(1));
        self.0.clear();
        signature
    }
}

impl Write for Signer {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.bytes(text.as_bytes());
        Ok(())
    }
}
