//! The message of [`crate::consensus::announcement`].

use super::{WireError, decode};
use bytes::Bytes;

/// The request of `Method::Announce`. The reply is the address at which the receiver calls the
/// member from then on, as text.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Announcement {
    /// The id of the calling member.
    #[prost(uint64, tag = "1")]
    pub(crate) member: u64,
    /// The incarnation of its log.
    #[prost(fixed64, tag = "2")]
    pub(crate) incarnation: u64,
    /// The address at which it listens.
    #[prost(string, tag = "3")]
    pub(crate) addr: String,
}

pub(crate) fn decode_announcement(bytes: Bytes) -> Result<Announcement, WireError> {
    decode("announcement", bytes)
}
