//! The messages of [`crate::network::hello`].

use super::entry::LogIdMsg;
use super::{WireError, decode, encode_message};
use crate::types::{LogId, LogProgress};
use bytes::Bytes;
use quorate_mvcc::supported_version;

/// The request of `Method::Hello`. Empty if the caller does not want its own log compared.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct HelloRequest {
    /// The id of the calling member; 0 for none.
    #[prost(uint64, tag = "1")]
    pub(crate) member: u64,
    /// The incarnation of the caller's log.
    #[prost(fixed64, tag = "2")]
    pub(crate) incarnation: u64,
}

/// The answer to [`HelloRequest`].
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct HelloResponse {
    /// The incarnation of the replying member's log; 0 for none.
    #[prost(fixed64, tag = "1")]
    pub(crate) incarnation: u64,
    /// Whether it has voted or holds entries.
    #[prost(bool, tag = "2")]
    pub(crate) initialized: bool,
    /// The highest progress of the caller's log that it knows of.
    #[prost(message, optional, tag = "3")]
    seen: Option<SeenMsg>,
    /// The newest format version that it supports; 0 from release 0.1.0.
    #[prost(uint32, tag = "4")]
    version: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(super) struct SeenMsg {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(message, optional, tag = "2")]
    last: Option<LogIdMsg>,
}

impl From<LogProgress> for SeenMsg {
    fn from(progress: LogProgress) -> Self {
        Self { term: progress.term, last: progress.last.as_ref().map(LogIdMsg::from) }
    }
}

impl From<SeenMsg> for LogProgress {
    fn from(seen: SeenMsg) -> Self {
        Self { term: seen.term, last: seen.last.map(LogId::from) }
    }
}

impl HelloResponse {
    pub(crate) fn new(incarnation: u64, initialized: bool, seen: Option<LogProgress>) -> Self {
        let seen = seen.map(SeenMsg::from);
        Self { incarnation, initialized, seen, version: supported_version().into() }
    }

    /// The newest format version that the replying member supports.
    pub(crate) fn version(&self) -> u8 {
        u8::try_from(self.version).unwrap_or(u8::MAX)
    }

    /// The highest progress of the caller's log that the replying member knows of.
    pub(crate) fn seen(&self) -> Option<LogProgress> {
        self.seen.map(LogProgress::from)
    }
}

pub(crate) fn encode_hello_request(question: &HelloRequest) -> Bytes {
    encode_message(question)
}

pub(crate) fn decode_hello_request(bytes: Bytes) -> Result<HelloRequest, WireError> {
    decode("hello request", bytes)
}

pub(crate) fn encode_hello_response(hello: &HelloResponse) -> Bytes {
    encode_message(hello)
}

pub(crate) fn decode_hello_response(bytes: Bytes) -> Result<HelloResponse, WireError> {
    decode("hello response", bytes)
}
