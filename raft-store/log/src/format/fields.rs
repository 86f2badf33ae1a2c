//! Little-endian fields, read without trusting any length.

use crate::types::LogId;
use crc32c::crc32c;
use quorate_types::{LogIndex, Term};

/// Bytes yet to be read; every read is `None` past the end.
pub(super) struct Fields<'a>(pub(super) &'a [u8]);

impl<'a> Fields<'a> {
    /// The fields of a record from [`encode_record`], if its magic and its checksum are right.
    pub(super) fn of_record(magic: [u8; 4], bytes: &'a [u8]) -> Option<Self> {
        let mut fields = Self(bytes.strip_prefix(&magic)?);
        (fields.u32()? == crc32c(fields.0)).then_some(fields)
    }

    pub(super) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (head, rest) = self.0.split_first_chunk::<N>()?;
        self.0 = rest;
        Some(*head)
    }

    pub(super) fn byte(&mut self) -> Option<u8> {
        self.array::<1>().map(|[byte]| byte)
    }

    pub(super) fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub(super) fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_le_bytes)
    }

    pub(super) fn flag(&mut self) -> Option<bool> {
        match self.byte()? {
            0 => Some(false),
            1 => Some(true),
            _ => None,
        }
    }

    pub(super) fn log_id(&mut self) -> Option<LogId> {
        Some(LogId { term: Term(self.u64()?), index: LogIndex(self.u64()?) })
    }

    /// An absent value is written as zeros; anything else in its place is refused.
    pub(super) fn optional<T: Default + PartialEq>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<Option<T>> {
        let present = self.flag()?;
        let value = read(self)?;
        (present || value == T::default()).then_some(present.then_some(value))
    }

    pub(super) fn optional_log_id(&mut self) -> Option<Option<LogId>> {
        self.optional(Self::log_id)
    }

    pub(super) fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.0)
    }

    /// The value, if all bytes have been read.
    pub(super) fn end<T>(&self, value: T) -> Option<T> {
        self.0.is_empty().then_some(value)
    }
}

pub(super) fn put_log_id(out: &mut Vec<u8>, id: LogId) {
    out.extend_from_slice(&id.term.0.to_le_bytes());
    out.extend_from_slice(&id.index.0.to_le_bytes());
}

pub(super) fn put_optional_log_id(out: &mut Vec<u8>, id: Option<LogId>) {
    out.push(u8::from(id.is_some()));
    put_log_id(out, id.unwrap_or_default());
}

/// A record of a fixed length outside the chain: magic, checksum of the rest, fields, zeros.
pub(super) fn encode_record(
    magic: [u8; 4],
    length: usize,
    put_fields: impl FnOnce(&mut Vec<u8>),
) -> Vec<u8> {
    let mut out = Vec::with_capacity(length);
    out.extend_from_slice(&magic);
    out.extend_from_slice(&[0; 4]);
    put_fields(&mut out);
    out.resize(length, 0);
    let crc = crc32c(&out[8..]);
    out[4..8].copy_from_slice(&crc.to_le_bytes());
    out
}
