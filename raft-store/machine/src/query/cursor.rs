//! The position at which a page has ended.

use crate::Error;
use crate::span::join;
use crate::tables::Keyspace;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use bytes::Bytes;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

const TAG_BYTES: usize = 6;

/// The position after the last row of a [`crate::Page`], for [`crate::Query::after`].
///
/// As text, which is also its form in serde, it is safe in a URL. It never expires, and works on any
/// instance. It may come from an untrusted client, because it can only narrow the range of a query.
/// It is not encrypted: it reveals the row's key, and its index key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Cursor(Bytes);

impl Cursor {
    pub(super) fn new(keyspace: &Keyspace, key: &[u8]) -> Self {
        Self(join(&tag(key), keyspace.relative(key)))
    }

    /// The store's key that it points to.
    pub(super) fn key(&self, keyspace: &Keyspace) -> Result<Bytes, Error> {
        let (stated, relative) = self.0.split_at(TAG_BYTES);
        let key = keyspace.absolute(relative);
        if stated == tag(&key) { Ok(key) } else { Err(Error::InvalidCursor) }
    }
}

/// A checksum, which tells a cursor that was cut off or belongs to another table or index.
fn tag(key: &[u8]) -> Vec<u8> {
    digest(&SHA256, key).as_ref()[..TAG_BYTES].to_vec()
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BASE64_URL_SAFE_NO_PAD.encode(&self.0))
    }
}

impl FromStr for Cursor {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        match BASE64_URL_SAFE_NO_PAD.decode(text.trim()) {
            Ok(bytes) if bytes.len() >= TAG_BYTES => Ok(Self(bytes.into())),
            _ => Err(Error::InvalidCursor),
        }
    }
}

impl From<Cursor> for String {
    fn from(cursor: Cursor) -> Self {
        cursor.to_string()
    }
}

impl TryFrom<String> for Cursor {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        text.parse()
    }
}
