//! Assembles batches from encoded commands and splits them again without copying. Under load, every
//! log entry is a batch.

use super::{CodecError, FIRST, NEWEST, is_supported, wire};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::encoding::{decode_varint, encode_varint};
use prost::length_delimiter_len;

/// Encodes a [`crate::Command::Batch`] from commands that are encoded already; decodes nothing.
/// `head` is put in front, for callers that wrap commands.
///
/// # Errors
/// A command has a version that this process does not know.
pub fn encode_batch(head: &[u8], commands: &[Bytes]) -> Result<Bytes, CodecError> {
    let mut messages = Vec::with_capacity(commands.len());
    let mut version = FIRST;
    for command in commands {
        match command.split_first() {
            Some((&needed @ FIRST..=NEWEST, message)) => {
                version = version.max(needed);
                messages.push(message);
            }
            found => return Err(CodecError::Version { found: found.map(|(first, _)| *first) }),
        }
    }
    let inner = messages.iter().map(|it| 1 + length_delimiter_len(it.len()) + it.len()).sum();
    let length = head.len() + 1 + 1 + length_delimiter_len(inner) + inner;
    let mut bytes = BytesMut::with_capacity(length);
    bytes.put_slice(head);
    bytes.put_u8(version);
    put_field(&mut bytes, wire::BATCH_TAG, inner);
    for message in messages {
        put_field(&mut bytes, wire::COMMANDS_TAG, message.len());
        bytes.put_slice(message);
    }
    Ok(bytes.freeze())
}

/// The command that raises the cluster version: an empty batch in the format of that version.
/// Propose it only when all members support the version, because others stop at it.
#[must_use]
pub fn begin_version(version: u8) -> Bytes {
    let mut bytes = BytesMut::with_capacity(3);
    bytes.put_u8(version);
    put_field(&mut bytes, wire::BATCH_TAG, 0);
    bytes.freeze()
}

/// The messages of a batch's commands, if the bytes have exactly the form that [`encode_batch`]
/// writes. The general decoder handles all other encodings.
pub(super) fn split(bytes: &Bytes) -> Option<Vec<Bytes>> {
    let mut rest = match bytes.first() {
        Some(&version) if is_supported(version) => bytes.slice(1..),
        _ => return None,
    };
    let batch = take_field(&mut rest, wire::BATCH_TAG)?;
    let mut messages = Vec::new();
    let mut left = if rest.is_empty() { batch } else { return None };
    while !left.is_empty() {
        messages.push(take_field(&mut left, wire::COMMANDS_TAG)?);
    }
    Some(messages)
}

/// Writes the tag and length of a field.
pub(super) fn put_field(bytes: &mut BytesMut, tag: u8, length: usize) {
    bytes.put_u8(tag << 3 | LENGTH_DELIMITED);
    encode_varint(length as u64, bytes);
}

/// Takes the first field off the bytes if it has this tag.
pub(super) fn take_field(bytes: &mut Bytes, tag: u8) -> Option<Bytes> {
    if bytes.first() != Some(&(tag << 3 | LENGTH_DELIMITED)) {
        return None;
    }
    bytes.advance(1);
    let length = usize::try_from(decode_varint(bytes).ok()?).ok()?;
    (length <= bytes.len()).then(|| bytes.split_to(length))
}

pub(super) const LENGTH_DELIMITED: u8 = 2;
