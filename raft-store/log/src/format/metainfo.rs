//! The content of the file `metainfo`; its layout is in the parent module.

use super::fields::{Fields, encode_record, put_optional_log_id};
use crate::types::{Identity, LogId};
use bytes::Bytes;
use quorate_types::{ClusterId, MemberId};

/// What a disk writes completely or not at all. Only a new vote changes more than the first one.
const SECTOR: usize = 512;
/// Where the vote begins, right after its length.
const VOTE_OFFSET: usize = 77;
/// Most bytes of the file.
pub(crate) const MAX_METAINFO: usize = encoded_len(u16::MAX);

const MAGIC: [u8; 4] = *b"QMET";

/// A second copy of what no other member can tell: the vote, and how far the log reaches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Metainfo {
    pub(crate) identity: Identity,
    pub(crate) incarnation: u64,
    pub(crate) openings: u64,
    /// The segment that has the group.
    pub(crate) segment: u64,
    /// The last durable group.
    pub(crate) group: u64,
    /// The log's last entry after that group.
    pub(crate) last: Option<LogId>,
    /// Whether the log was closed after that group.
    pub(crate) is_closed: bool,
    /// A vote of 64 KiB or more is not stored.
    pub(crate) vote: Option<Bytes>,
}

impl Metainfo {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let vote_length = self.vote.as_ref().and_then(|vote| u16::try_from(vote.len()).ok());
        encode_record(MAGIC, encoded_len(vote_length.unwrap_or(0)), |out| {
            let Identity { cluster, member } = self.identity;
            for number in
                [cluster.0, member.0, self.incarnation, self.openings, self.segment, self.group]
            {
                out.extend_from_slice(&number.to_le_bytes());
            }
            put_optional_log_id(out, self.last);
            out.push(u8::from(self.is_closed));
            if let Some(vote) = &self.vote
                && let Some(length) = vote_length
            {
                out.push(1);
                out.extend_from_slice(&length.to_le_bytes());
                out.extend_from_slice(vote);
            }
        })
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let vote_length = u16::from_le_bytes(*bytes.get(..VOTE_OFFSET)?.last_chunk()?);
        let mut fields = Fields::of_record(MAGIC, bytes.get(..encoded_len(vote_length))?)?;
        Some(Self {
            identity: Identity {
                cluster: ClusterId(fields.u64()?),
                member: MemberId(fields.u64()?),
            },
            incarnation: fields.u64()?,
            openings: fields.u64()?,
            segment: fields.u64()?,
            group: fields.u64()?,
            last: fields.optional_log_id()?,
            is_closed: fields.flag()?,
            vote: fields.optional(|fields| {
                let length = usize::from(u16::from_le_bytes(fields.array()?));
                fields.rest().get(..length).map(Bytes::copy_from_slice)
            })?,
        })
    }
}

const fn encoded_len(vote_length: u16) -> usize {
    (VOTE_OFFSET + vote_length as usize).next_multiple_of(SECTOR)
}
