//! What the bytes of a key mean, so that a release notices keys that another one has written with another type.
//!
//! A record is a shape as JSON: the widths, signs and order of a key's parts, and the names of its fields and variants.
//!
//! Invariant: a type passes only if it reads each key of the recorded shape as the same value under other names, or not at all.
//!
//! Unstable: only for Quorate's own crates.

mod parts;
mod place;
#[cfg(test)]
mod tests;

pub use place::Place;

use crate::{Error, Key, key};
use parts::Shape;
use std::sync::OnceLock;

/// How many keys from each end of a range are given to [`KeyType::admit`].
pub const SAMPLE_KEYS: usize = 32;

/// The type of a key.
#[derive(Debug)]
pub struct KeyType {
    shape: Shape,
    record: String,
    is_complete: bool,
    decode: fn(&[u8]) -> Result<(), Error>,
    /// A record that has passed although it does not prove that by being equal to `record`.
    accepted: OnceLock<String>,
}

impl KeyType {
    /// Describes a type.
    #[must_use]
    pub fn of<K: Key>() -> Self {
        let shape = Place::shape_of(K::describe, Vec::new());
        Self {
            record: shape.encode(),
            is_complete: shape.is_complete(),
            shape,
            decode: |bytes| key::from_slice::<K>(bytes).map(drop),
            accepted: OnceLock::new(),
        }
    }

    /// The record for keys that only this type has written.
    #[must_use]
    pub fn record(&self) -> &str {
        &self.record
    }

    /// Whether a record is known to fit, and to need no update. This only compares bytes.
    #[must_use]
    pub fn is_current(&self, record: &[u8]) -> bool {
        (self.is_complete && record == self.record.as_bytes())
            || self.accepted.get().is_some_and(|accepted| record == accepted.as_bytes())
    }

    /// Why this type would misread keys with this record, if so.
    #[must_use]
    pub fn difference(&self, record: &[u8]) -> Option<String> {
        if self.is_current(record) {
            return None;
        }
        self.shape.merge(&Shape::decode(record)?).err()
    }

    /// Decides whether this type may be used beside stored keys, of which `sample` has some, and returns the record to keep.
    ///
    /// Where the record is missing or leaves something open, the keys decide. A minority that does not decode is taken for
    /// strays, which fail when they are read: otherwise no type could open keys that are already mixed, and remove them.
    ///
    /// # Errors
    /// The difference.
    pub fn admit(&self, record: Option<&[u8]>, sample: &[&[u8]]) -> Result<String, String> {
        let recorded = record.and_then(Shape::decode);
        let merged = match &recorded {
            Some(recorded) if !sample.is_empty() => self.shape.merge(recorded)?,
            _ => self.shape.clone(),
        };
        if !self.is_complete || !recorded.is_some_and(|recorded| recorded.is_complete()) {
            self.check_sample(sample)?;
        }
        Ok(self.accept(&merged))
    }

    /// As [`KeyType::admit`], for a caller that has checked the stored keys in its own way.
    ///
    /// # Errors
    /// The difference.
    pub fn admit_checked(&self, record: Option<&[u8]>) -> Result<String, String> {
        match record.and_then(Shape::decode) {
            Some(recorded) => Ok(self.accept(&self.shape.merge(&recorded)?)),
            None => Ok(self.accept(&self.shape)),
        }
    }

    fn accept(&self, shape: &Shape) -> String {
        let record = shape.encode();
        if !self.is_current(record.as_bytes()) {
            self.accepted.get_or_init(|| record.clone());
        }
        record
    }

    fn check_sample(&self, sample: &[&[u8]]) -> Result<(), String> {
        let failures: Vec<_> =
            sample.iter().filter_map(|key| Some((key, (self.decode)(key).err()?))).collect();
        match failures.first() {
            Some((key, error)) if 2 * failures.len() > sample.len() => Err(format!(
                "the stored key \"{}\" is no {}: {error}",
                key.escape_ascii(),
                self.shape
            )),
            _ => Ok(()),
        }
    }
}

/// Whether keys that were written under one record are read rightly under the other.
#[must_use]
pub fn agree(record: &[u8], other: &[u8]) -> bool {
    let shapes = Shape::decode(record).zip(Shape::decode(other));
    shapes.is_some_and(|(shape, other)| shape.merge(&other).is_ok())
}
