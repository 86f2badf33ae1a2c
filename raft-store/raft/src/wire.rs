//! The byte formats of log, state and messages between members: hand-written protobuf messages,
//! independent of how openraft lays out its types.
//!
//! Invariants: fields are only ever added, and field numbers keep their meaning. Bytes that cannot
//! be decoded lead to an error that names the message, never to a default value.

mod announcement;
mod append;
mod entries;
mod entry;
pub(crate) mod fitness;
mod hello;
mod leader;
pub(crate) mod lineage;
mod membership;
pub(crate) mod promise;
pub(crate) mod proposal;
mod snapshot;
mod vote;

pub(crate) use announcement::{Announcement, decode_announcement};
pub(crate) use append::{
    Envelope, decode_append, decode_append_reply, encode_append, encode_append_reply,
};
pub(crate) use entries::{EntriesRequest, decode_entries, decode_entries_request, encode_entries};
pub(crate) use entry::{
    LogIdMsg, decode_membership, decode_payload, encode_membership, encode_payload,
};
pub(crate) use hello::{
    HelloRequest, HelloResponse, decode_hello_request, decode_hello_response, encode_hello_request,
    encode_hello_response,
};
pub(crate) use leader::{Reply, decode_reply, encode_reply};
pub(crate) use membership::{
    decode_change, decode_changed, decode_description, encode_change, encode_changed,
    encode_description,
};
pub(crate) use snapshot::{
    Chunk, FetchRequest, File, Frame, Header, decode_fetch, decode_held, decode_offer, encode_held,
    encode_offer,
};
pub(crate) use vote::{
    decode_transfer, decode_transfer_reply, decode_vote, decode_vote_reply, decode_vote_request,
    encode_transfer, encode_transfer_reply, encode_vote, encode_vote_reply, encode_vote_request,
};

use bytes::Bytes;
use prost::Message;
use thiserror::Error;

/// Bytes that could not be decoded as the expected message.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{message} cannot be decoded: {reason}")]
pub struct WireError {
    message: &'static str,
    reason: String,
}

impl WireError {
    #[allow(clippy::needless_pass_by_value, reason = "errors and texts are given away")]
    pub(crate) fn new(message: &'static str, reason: impl std::fmt::Display) -> Self {
        Self { message, reason: format!("{reason}") }
    }
}

impl From<WireError> for std::io::Error {
    fn from(error: WireError) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, error)
    }
}

fn decode<M: Message + Default>(name: &'static str, bytes: Bytes) -> Result<M, WireError> {
    M::decode(bytes).map_err(|error| WireError::new(name, error))
}

fn required<T>(name: &'static str, field: &'static str, value: Option<T>) -> Result<T, WireError> {
    value.ok_or_else(|| WireError::new(name, format!("field {field} is missing")))
}

pub(crate) fn encode_message(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}

#[cfg(test)]
mod tests;
