//! Turns the typed keys of a table, an index or a timer into keys of the store, and back.

use crate::span::{Span, join, prefixed, successor};
use crate::wire::{Kind, Outcome};
use crate::{AsKey, Prefix};
use bytes::Bytes;
use quorate_codec::{Key, key};
use quorate_types::limits::MAX_REQUEST_BYTES;
use ring::digest::{SHA256, digest};
use serde::Serialize;
use serde_json::Value;
use std::fmt::Display;
use std::ops::{Bound, RangeBounds};

/// The longest encoded key. Members hold all keys in memory.
const MAX_KEY_BYTES: usize = 4096;

/// The keys of the store below one prefix.
#[derive(Clone, Debug)]
pub(crate) struct Keyspace {
    pub(crate) prefix: Bytes,
    encoding: Encoding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Encoding {
    /// Strings that are stored as they are, like the keys of the map.
    Text,
    /// No encoded key is the beginning of another, and a key of the store may continue after it.
    Typed,
    /// The same, but what exceeds [`MAX_KEY_BYTES`] is replaced by its hash. That preserves
    /// equality, and the order among keys that differ before the limit.
    Index,
}

impl Keyspace {
    pub(crate) fn typed(prefix: Bytes) -> Self {
        Self { prefix, encoding: Encoding::Typed }
    }

    pub(crate) fn index(prefix: Bytes) -> Self {
        Self { prefix, encoding: Encoding::Index }
    }

    pub(crate) fn text(prefix: Bytes) -> Self {
        Self { prefix, encoding: Encoding::Text }
    }

    /// The store's key, for a lookup.
    pub(crate) fn encode(&self, key: &(impl Serialize + ?Sized)) -> Result<Bytes, Outcome> {
        let encoded = if self.is_text() {
            let text = serde_json::to_value(key).and_then(serde_json::from_value::<String>);
            text.map_err(|error| self.invalid(&error))?.into_bytes()
        } else {
            key::to_vec(key).map_err(|error| self.invalid(&error))?
        };
        if self.encoding != Encoding::Index && encoded.len() > MAX_REQUEST_BYTES {
            return Err(self.too_long(&format_args!("a key of {} bytes", encoded.len())));
        }
        Ok(self.store_key(encoded))
    }

    /// The store's key, for a write: it is within the limit, and will be read back.
    pub(crate) fn encode_checked<K: Key>(
        &self,
        key: &(impl AsKey<K> + ?Sized),
    ) -> Result<Bytes, Outcome> {
        if self.is_text() {
            return self.encode(key);
        }
        // Encoded before it is cloned, which refuses a key whose depth would overflow the stack.
        let encoded = key::to_vec(key).map_err(|error| self.invalid(&error))?;
        if self.encoding == Encoding::Typed && encoded.len() > MAX_KEY_BYTES {
            return Err(self.too_long(&format_args!("a key of {} bytes", encoded.len())));
        }
        key::check(&key.to_owned(), &encoded).map_err(|error| self.invalid(&error))?;
        Ok(self.store_key(encoded))
    }

    pub(crate) fn decode<K: Key>(&self, stored: &[u8]) -> Result<K, Outcome> {
        let encoded = self.relative(stored);
        if self.is_text() {
            let text = Value::from(String::from_utf8_lossy(encoded));
            serde_json::from_value(text).map_err(|error| self.invalid(&error))
        } else {
            key::from_slice(encoded).map_err(|error| self.invalid(&error))
        }
    }

    /// A key of the store as a message shows it.
    pub(crate) fn describe<K: Key>(&self, stored: &[u8]) -> String {
        match self.decode::<K>(stored) {
            Ok(key) => format!("{key:?}"),
            Err(_) => self.relative(stored).escape_ascii().to_string(),
        }
    }

    pub(crate) fn absolute(&self, encoded: &[u8]) -> Bytes {
        join(&self.prefix, encoded)
    }

    pub(crate) fn relative<'k>(&self, stored: &'k [u8]) -> &'k [u8] {
        &stored[self.prefix.len()..]
    }

    pub(crate) fn all(&self) -> Span {
        prefixed(self.prefix.clone())
    }

    /// The keys of the store that belong to one typed key.
    pub(crate) fn equal(&self, key: &(impl Serialize + ?Sized)) -> Result<Span, Outcome> {
        let key = self.encode(key)?;
        Ok(if self.is_text() { key.clone()..successor(&key) } else { prefixed(key) })
    }

    pub(crate) fn range<K: Key>(&self, range: &impl RangeBounds<K>) -> Result<Span, Outcome> {
        let start = match range.start_bound() {
            Bound::Included(key) => self.encode(key)?,
            Bound::Excluded(key) => self.equal(key)?.end,
            Bound::Unbounded => self.prefix.clone(),
        };
        let end = match range.end_bound() {
            Bound::Included(key) => self.equal(key)?.end,
            Bound::Excluded(key) => self.encode(key)?,
            Bound::Unbounded => self.all().end,
        };
        self.check_bounds(start..end)
    }

    pub(crate) fn beginning_with<K, const FIELDS: usize>(
        &self,
        prefix: &(impl Prefix<K, FIELDS> + ?Sized),
    ) -> Result<Span, Outcome> {
        self.check_bounds(prefixed(match prefix.characters() {
            Some(text) if self.is_text() => self.absolute(text.as_bytes()),
            Some(text) => self.absolute(&key::text_prefix(text)),
            None => self.encode(prefix)?,
        }))
    }

    /// Whether a key of the store with this length ends in a hash.
    fn is_hashed(&self, length: usize) -> bool {
        self.encoding == Encoding::Index && length > self.prefix.len() + MAX_KEY_BYTES
    }

    fn store_key(&self, mut encoded: Vec<u8>) -> Bytes {
        if self.encoding == Encoding::Index && encoded.len() > MAX_KEY_BYTES {
            let excess = encoded.split_off(MAX_KEY_BYTES);
            encoded.extend_from_slice(digest(&SHA256, &excess).as_ref());
        }
        self.absolute(&encoded)
    }

    /// Refuses bounds that would be compared with a hash.
    fn check_bounds(&self, span: Span) -> Result<Span, Outcome> {
        if self.is_hashed(span.start.len().max(span.end.len())) {
            return Err(self.too_long(&"a prefix or a bound of a range"));
        }
        Ok(span)
    }

    fn is_text(&self) -> bool {
        self.encoding == Encoding::Text
    }

    fn too_long(&self, what: &dyn Display) -> Outcome {
        let prefix = self.prefix.escape_ascii();
        let reason = format!("{what} is too long for {prefix}: the limit is {MAX_KEY_BYTES} bytes");
        Outcome::new(Kind::InvalidInput, reason)
    }

    fn invalid(&self, reason: &dyn Display) -> Outcome {
        let reason = format!("invalid key below {}: {reason}", self.prefix.escape_ascii());
        let is_too_deep = reason.ends_with("levels of nesting");
        Outcome::new(if is_too_deep { Kind::InvalidInput } else { Kind::Refused }, reason)
    }
}
