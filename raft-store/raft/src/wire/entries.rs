//! The messages of `Method::FetchEntries`.

use super::{LogIdMsg, WireError, decode, encode_message};
use bytes::Bytes;
use quorate_log::{Entry, LogId};
use quorate_types::{LogIndex, Term};

/// Asks for the entries from `first` to `last`; the reply may have only the first of them.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct EntriesRequest {
    /// The id of the calling member.
    #[prost(uint64, tag = "1")]
    pub(crate) member: u64,
    /// The incarnation of its log.
    #[prost(fixed64, tag = "2")]
    pub(crate) incarnation: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) first: u64,
    #[prost(message, required, tag = "4")]
    pub(crate) last: LogIdMsg,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct EntriesMsg {
    #[prost(message, repeated, tag = "1")]
    entries: Vec<EntryMsg>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct EntryMsg {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "2")]
    index: u64,
    #[prost(bytes = "bytes", tag = "3")]
    payload: Bytes,
}

pub(crate) fn decode_entries_request(bytes: Bytes) -> Result<EntriesRequest, WireError> {
    decode("request for entries", bytes)
}

pub(crate) fn encode_entries(entries: Vec<Entry>) -> Bytes {
    let message = |Entry { id, payload }| EntryMsg { term: id.term.0, index: id.index.0, payload };
    encode_message(&EntriesMsg { entries: entries.into_iter().map(message).collect() })
}

pub(crate) fn decode_entries(bytes: Bytes) -> Result<Vec<Entry>, WireError> {
    let entry = |EntryMsg { term, index, payload }| Entry {
        id: LogId { term: Term(term), index: LogIndex(index) },
        payload,
    };
    Ok(decode::<EntriesMsg>("entries", bytes)?.entries.into_iter().map(entry).collect())
}
