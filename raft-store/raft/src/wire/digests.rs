//! The message of [`crate::node::comparison`].

use super::{WireError, decode};
use bytes::Bytes;
use quorate_mvcc::Digest;
use quorate_types::{LogIndex, Revision};

/// Request and reply of `Method::Compare`. A request has one digest; the reply has those from that
/// entry on.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Digests {
    /// The id of the sender.
    #[prost(uint64, tag = "1")]
    pub(crate) member: u64,
    /// The incarnation of its log.
    #[prost(fixed64, tag = "2")]
    pub(crate) incarnation: u64,
    /// Up to this index, it has written all entries, and the reply has every digest that it
    /// remembers. 0 in a request.
    #[prost(uint64, tag = "3")]
    pub(crate) written: u64,
    #[prost(message, repeated, tag = "4")]
    pub(crate) entries: Vec<EntryDigest>,
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct EntryDigest {
    #[prost(uint64, tag = "1")]
    pub(crate) index: u64,
    #[prost(int64, tag = "2")]
    revision: i64,
    #[prost(fixed32, tag = "3")]
    checksum: u32,
}

impl EntryDigest {
    pub(crate) fn new(index: LogIndex, Digest { revision, checksum }: Digest) -> Self {
        Self { index: index.0, revision: revision.0, checksum }
    }

    pub(crate) fn digest(&self) -> Digest {
        Digest { revision: Revision(self.revision), checksum: self.checksum }
    }
}

pub(crate) fn decode_digests(bytes: Bytes) -> Result<Digests, WireError> {
    decode("digests", bytes)
}
