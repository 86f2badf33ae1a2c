//! The trailer of a group; its layout is in the parent module.

use super::fields::{Fields, encode_record, put_optional_log_id};
use crate::types::LogId;

/// Bytes of a trailer.
pub(crate) const TRAILER: usize = 64;

const MAGIC: [u8; 4] = *b"QEND";

/// Proves that the groups before its own are durable, and that no later one in its segment is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Trailer {
    pub(crate) segment: u64,
    /// The group that it was written with.
    pub(crate) group: u64,
    /// The log's last entry after that group.
    pub(crate) last: Option<LogId>,
}

impl Trailer {
    pub(crate) fn encode(&self) -> Vec<u8> {
        encode_record(MAGIC, TRAILER, |out| {
            out.extend_from_slice(&self.segment.to_le_bytes());
            out.extend_from_slice(&self.group.to_le_bytes());
            put_optional_log_id(out, self.last);
        })
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::of_record(MAGIC, bytes.get(..TRAILER)?)?;
        Some(Self { segment: fields.u64()?, group: fields.u64()?, last: fields.optional_log_id()? })
    }

    /// The last group that it proves durable.
    pub(crate) fn durable(&self) -> u64 {
        self.group.saturating_sub(1)
    }
}
