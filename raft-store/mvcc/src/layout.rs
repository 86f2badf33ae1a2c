//! The encoding of keys and values in the database. Pure.
//!
//! Invariants: revision keys and key-value bytes equal etcd's (`mvccpb.KeyValue`). Encoded keys
//! sort like the values that they encode.

use crate::{Error, StoredLease};
use bytes::{Buf, BufMut, Bytes};
use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use quorate_store::KeyValue;
use quorate_types::{LeaseId, Revision};

/// Position of one change: the revision and the index within it, starting at 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Change {
    pub(crate) main: Revision,
    pub(crate) sub: u64,
}

/// Everything about a change of a key but the bytes of key and value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) change: Change,
    pub(crate) created: Revision,
    pub(crate) version: i64,
    pub(crate) lease: LeaseId,
    pub(crate) value_bytes: u32,
    /// Whether it deletes the key; only `change` is set then.
    pub(crate) tombstone: bool,
}

impl Head {
    pub(crate) fn key_value(&self, key: Bytes, value: Bytes) -> KeyValue {
        let Self { change, created, version, lease, .. } = *self;
        KeyValue { key, value, create_revision: created, mod_revision: change.main, version, lease }
    }

    /// As [`Head::key_value`], with copies that share one allocation.
    pub(crate) fn copy_key_value(&self, key: &[u8], value: &[u8]) -> KeyValue {
        let mut both = Bytes::from([key, value].concat());
        self.key_value(both.split_to(key.len()), both)
    }

    /// Bytes of key and value.
    pub(crate) fn size(&self, key: &[u8]) -> u64 {
        size(key, b"") + u64::from(self.value_bytes)
    }
}

/// Bytes of a key and its value.
pub(crate) fn size(key: &[u8], value: &[u8]) -> u64 {
    u64::try_from(key.len() + value.len()).unwrap_or(u64::MAX)
}

/// etcd's `mvccpb.KeyValue`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct KeyValueMessage {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) key: Bytes,
    #[prost(int64, tag = "2")]
    pub(crate) create_revision: i64,
    #[prost(int64, tag = "3")]
    pub(crate) mod_revision: i64,
    #[prost(int64, tag = "4")]
    pub(crate) version: i64,
    #[prost(bytes = "bytes", tag = "5")]
    pub(crate) value: Bytes,
    #[prost(int64, tag = "6")]
    pub(crate) lease: i64,
}

impl From<KeyValue> for KeyValueMessage {
    fn from(kv: KeyValue) -> Self {
        Self {
            key: kv.key,
            create_revision: kv.create_revision.0,
            mod_revision: kv.mod_revision.0,
            version: kv.version,
            value: kv.value,
            lease: kv.lease.0,
        }
    }
}

impl From<KeyValueMessage> for KeyValue {
    fn from(message: KeyValueMessage) -> Self {
        Self {
            key: message.key,
            value: message.value,
            create_revision: Revision(message.create_revision),
            mod_revision: Revision(message.mod_revision),
            version: message.version,
            lease: LeaseId(message.lease),
        }
    }
}

/// etcd's revision key: main, underscore, sub, and a `t` for a deletion.
pub(crate) fn rev_key(change: Change, tombstone: bool) -> Vec<u8> {
    let mark: &[u8] = if tombstone { b"t" } else { b"" };
    [&put_key(change), mark].concat()
}

/// The revision key of a change that is no deletion.
pub(crate) fn put_key(change: Change) -> [u8; 17] {
    let mut key = [b'_'; 17];
    key[..8].copy_from_slice(&change.main.0.to_be_bytes());
    key[9..].copy_from_slice(&change.sub.to_be_bytes());
    key
}

/// The lowest possible revision key of a revision.
pub(crate) fn rev_start(revision: Revision) -> Vec<u8> {
    revision.0.to_be_bytes().to_vec()
}

pub(crate) fn parse_rev_key(bytes: &[u8]) -> Result<(Change, bool), Error> {
    let damaged = || damaged("a revision key", bytes);
    let mut rest = bytes;
    let main = Revision(rest.try_get_i64().map_err(|_| damaged())?);
    let separator = rest.try_get_u8().map_err(|_| damaged())?;
    let sub = rest.try_get_u64().map_err(|_| damaged())?;
    let tombstone = match (separator, rest) {
        (b'_', b"") => false,
        (b'_', b"t") => true,
        _ => return Err(damaged()),
    };
    Ok((Change { main, sub }, tombstone))
}

/// The bytes that etcd stores for a deletion: the key alone.
pub(crate) fn encode_tombstone(key: &Bytes) -> Bytes {
    KeyValueMessage { key: key.clone(), ..KeyValueMessage::default() }.encode_to_vec().into()
}

pub(crate) fn decode_kv(value: Bytes, key: &[u8]) -> Result<KeyValue, Error> {
    KeyValueMessage::decode(value).map(KeyValue::from).map_err(|_| damaged("a key-value pair", key))
}

pub(crate) fn encode_kv(kv: KeyValue) -> Bytes {
    KeyValueMessage::from(kv).encode_to_vec().into()
}

/// The user key and the metadata of a change in the history. Copies nothing.
pub(crate) fn decode_head<'a>(
    rev_key: &[u8],
    message: &'a [u8],
) -> Result<(&'a [u8], Head), Error> {
    decode_change(rev_key, message).map(|(key, head, _)| (key, head))
}

/// As [`decode_head`], with the value.
pub(crate) fn decode_change<'a>(
    rev_key: &[u8],
    mut message: &'a [u8],
) -> Result<(&'a [u8], Head, &'a [u8]), Error> {
    let (change, tombstone) = parse_rev_key(rev_key)?;
    let mut head = Head { change, tombstone, ..Head::default() };
    let mut key = &message[..0];
    let mut value = key;
    let number = |rest: &mut &[u8]| decode_varint(rest).ok().map(u64::cast_signed);
    let bytes = |rest: &mut &'a [u8]| {
        let length = usize::try_from(number(rest)?).ok()?;
        rest.split_off(..length)
    };
    let mut field = |rest: &mut &'a [u8]| {
        match decode_key(rest).ok()? {
            (1, WireType::LengthDelimited) => key = bytes(rest)?,
            (2, WireType::Varint) => head.created = Revision(number(rest)?),
            (4, WireType::Varint) => head.version = number(rest)?,
            (5, WireType::LengthDelimited) => {
                value = bytes(rest)?;
                head.value_bytes = value.len().try_into().ok()?;
            }
            (6, WireType::Varint) => head.lease = LeaseId(number(rest)?),
            (tag, kind) => skip_field(kind, tag, rest, DecodeContext::default()).ok()?,
        }
        Some(())
    };
    while !message.is_empty() {
        field(&mut message).ok_or_else(|| damaged("a key-value pair", rev_key))?;
    }
    Ok((key, head, value))
}

/// Key of a lease in the family `lease`.
pub(crate) fn lease_key(id: LeaseId) -> Vec<u8> {
    lease_bytes(b'l', id)
}

/// Key of an attachment: the lease, then the user key.
pub(crate) fn attachment_key(id: LeaseId, key: &[u8]) -> Vec<u8> {
    let mut bytes = lease_bytes(b'a', id);
    bytes.put_slice(key);
    bytes
}

/// Offset of the user key in an attachment's key.
pub(crate) const ATTACHED: usize = 9;

fn lease_bytes(tag: u8, id: LeaseId) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(9);
    bytes.put_u8(tag);
    // With the sign bit flipped, byte order equals numeric order.
    bytes.put_i64(id.0 ^ i64::MIN);
    bytes
}

pub(crate) fn parse_lease_key(mut bytes: &[u8]) -> Result<LeaseId, Error> {
    let whole = bytes;
    let damaged = || damaged("a lease", whole);
    bytes.try_get_u8().map_err(|_| damaged())?;
    bytes.try_get_i64().map(|id| LeaseId(id ^ i64::MIN)).map_err(|_| damaged())
}

/// The TTL, followed by the remaining time of the last checkpoint unless that is the full TTL.
pub(crate) fn encode_lease(lease: StoredLease) -> Bytes {
    let mut bytes = Vec::with_capacity(16);
    bytes.put_i64(lease.ttl_seconds);
    if lease.remaining_seconds != 0 {
        bytes.put_i64(lease.remaining_seconds);
    }
    bytes.into()
}

pub(crate) fn decode_lease(
    id: LeaseId,
    mut value: &[u8],
    key: &[u8],
) -> Result<StoredLease, Error> {
    let mut parse = || {
        let ttl_seconds = value.try_get_i64().ok()?;
        let remaining_seconds = if value.is_empty() { 0 } else { value.try_get_i64().ok()? };
        value.is_empty().then_some(StoredLease { id, ttl_seconds, remaining_seconds })
    };
    parse().ok_or_else(|| damaged("a lease's time to live", key))
}

/// Bounds of the keys with a prefix that does not end in ff.
pub(crate) fn prefix_bounds(prefix: Vec<u8>) -> (Vec<u8>, Option<Vec<u8>>) {
    let mut end = prefix.clone();
    while let Some(last) = end.pop() {
        if last < 0xff {
            end.push(last + 1);
            return (prefix, Some(end));
        }
    }
    (prefix, None)
}

pub(crate) fn damaged(what: &'static str, key: &[u8]) -> Error {
    Error::Damaged { what, key: key.to_vec() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn damaged_bytes_are_errors_not_panics(bytes in proptest::collection::vec(any::<u8>(), 0..40)) {
            let _ = parse_rev_key(&bytes);
            let _ = parse_lease_key(&bytes);
            let _ = decode_lease(LeaseId(1), &bytes, b"");
            let _ = decode_head(&put_key(Change::default()), &bytes);
        }
    }

    #[test]
    fn revision_keys_are_etcds() {
        let change = Change { main: Revision(258), sub: 3 };
        let plain = rev_key(change, false);
        assert_eq!(plain, b"\0\0\0\0\0\0\x01\x02_\0\0\0\0\0\0\0\x03");
        assert_eq!(parse_rev_key(&plain).unwrap(), (change, false));
        let tombstone = rev_key(change, true);
        assert_eq!(tombstone, b"\0\0\0\0\0\0\x01\x02_\0\0\0\0\0\0\0\x03t");
        assert_eq!(parse_rev_key(&tombstone).unwrap(), (change, true));
    }

    #[test]
    fn values_are_etcds_key_value_messages() {
        let kv = KeyValue {
            key: "k".into(),
            value: "v".into(),
            create_revision: Revision(2),
            mod_revision: Revision(300),
            version: 1,
            lease: LeaseId(7),
        };
        let bytes = encode_kv(kv.clone());
        let (key, head) =
            decode_head(&put_key(Change { main: Revision(300), sub: 3 }), &bytes).unwrap();
        assert_eq!((key, head.size(key)), (&b"k"[..], 2));
        assert_eq!(head.key_value("k".into(), "v".into()), kv);
        assert_eq!(bytes.as_ref(), b"\x0a\x01k\x10\x02\x18\xac\x02\x20\x01\x2a\x01v\x30\x07");
        assert_eq!(decode_kv(bytes, b"").unwrap(), kv);
        assert_eq!(encode_tombstone(&"k".into()).as_ref(), b"\x0a\x01k");
    }
}
