//! The content of the file `metainfo`; its layout is in the parent module.

use super::fields::{Fields, encode_record, put_optional_log_id};
use crate::types::{Identity, LogId};
use bytes::Bytes;
use quorate_types::{ClusterId, MemberId};

/// One sector, which a disk writes completely or not at all.
pub(crate) const METAINFO: usize = 512;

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
    /// A vote of more than 255 bytes is not stored.
    pub(crate) vote: Option<Bytes>,
}

impl Metainfo {
    pub(crate) fn encode(&self) -> Vec<u8> {
        encode_record(MAGIC, METAINFO, |out| {
            let Identity { cluster, member } = self.identity;
            for number in
                [cluster.0, member.0, self.incarnation, self.openings, self.segment, self.group]
            {
                out.extend_from_slice(&number.to_le_bytes());
            }
            put_optional_log_id(out, self.last);
            out.push(u8::from(self.is_closed));
            if let Some(vote) = &self.vote
                && let Ok(length) = u8::try_from(vote.len())
            {
                out.extend_from_slice(&[1, length]);
                out.extend_from_slice(vote);
            }
        })
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::of_record(MAGIC, bytes.get(..METAINFO)?)?;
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
                let length = usize::from(fields.byte()?);
                fields.rest().get(..length).map(Bytes::copy_from_slice)
            })?,
        })
    }
}
