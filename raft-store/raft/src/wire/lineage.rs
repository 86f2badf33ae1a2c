//! The messages of [`crate::lineage`].

use super::{WireError, decode, encode_message, encode_vote};
use crate::transport::Method;
use crate::types::Vote;
use bytes::Bytes;
use std::collections::BTreeMap;

/// Begins the first frame of a stream that names its lineage. No protobuf message begins with it.
const STREAM_MARK: u8 = 0;

/// The members that have begun a lineage; none for that of a cluster as it was first formed.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Founders {
    /// The random number of each, by its id.
    #[prost(btree_map = "uint64, fixed64", tag = "1")]
    pub(crate) nonces: BTreeMap<u64, u64>,
}

/// What a member stores about its lineage. The default is the original one.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Lineage {
    #[prost(message, required, tag = "1")]
    pub(crate) founders: Founders,
    /// Whether the member was restored or forced, and does not know the founders yet.
    #[prost(bool, tag = "2")]
    pub(crate) is_pending: bool,
    /// The random number of a pending member; 0 before its first start.
    #[prost(fixed64, tag = "3")]
    pub(crate) nonce: u64,
    /// When it was founded or, while it is pending, restored; in milliseconds of Unix time.
    #[prost(int64, optional, tag = "4")]
    pub(crate) since: Option<i64>,
    /// The lineages that it has replaced, the latest first.
    #[prost(message, repeated, tag = "5")]
    pub(crate) ancestors: Vec<Founders>,
}

/// What one member tells another about itself.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Report {
    #[prost(uint64, tag = "1")]
    pub(crate) member: u64,
    /// The incarnation of its log.
    #[prost(fixed64, tag = "2")]
    pub(crate) incarnation: u64,
    /// `None` while its log is empty.
    #[prost(message, optional, tag = "3")]
    pub(crate) lineage: Option<Lineage>,
    /// Whether it reaches a majority of its voters.
    #[prost(bool, tag = "4")]
    pub(crate) has_majority: bool,
    /// The incarnation that its membership records for the receiver: 0 if none, `None` if the
    /// receiver is no member.
    #[prost(fixed64, optional, tag = "5")]
    pub(crate) recorded: Option<u64>,
}

/// Fields that are appended to other messages, whose own decoders skip them.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct TrailerMsg {
    /// After the vote in the log.
    #[prost(message, optional, tag = "100")]
    lineage: Option<Lineage>,
    /// After the messages of `Method::Hello` and `Method::Describe`.
    #[prost(message, optional, tag = "101")]
    report: Option<Report>,
}

/// The request of [`Method::Enclosed`]. [`super::proposal`] adds the field 4.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct EnclosedMsg {
    #[prost(message, required, tag = "1")]
    founders: Founders,
    #[prost(uint32, tag = "2")]
    method: u32,
    #[prost(bytes = "bytes", tag = "3")]
    body: Bytes,
}

/// Encodes a vote for the log.
pub(crate) fn encode_vote_in(lineage: Lineage, vote: &Vote) -> Bytes {
    let lineage = (lineage != Lineage::default()).then_some(lineage);
    [encode_vote(vote), encode_message(&TrailerMsg { lineage, report: None })].concat().into()
}

/// The lineage in the result of [`encode_vote_in`].
pub(crate) fn decode_lineage(vote: Bytes) -> Result<Lineage, WireError> {
    Ok(decode::<TrailerMsg>("lineage", vote)?.lineage.unwrap_or_default())
}

pub(crate) fn append_report(message: Bytes, report: Report) -> Bytes {
    [message, encode_message(&TrailerMsg { lineage: None, report: Some(report) })].concat().into()
}

pub(crate) fn decode_report(message: Bytes) -> Result<Option<Report>, WireError> {
    Ok(decode::<TrailerMsg>("report of a lineage", message)?.report)
}

/// The call that carries another one within a lineage.
pub(crate) fn encode_call(founders: Founders, method: Method, body: Bytes) -> (Method, Bytes) {
    if founders.nonces.is_empty() {
        return (method, body);
    }
    if method == Method::Enclosed {
        // A reader merges the fields of both messages.
        let only_founders = encode_message(&EnclosedMsg { founders, ..EnclosedMsg::default() });
        return (method, [body, only_founders].concat().into());
    }
    (Method::Enclosed, encode_message(&EnclosedMsg { founders, method: method.number(), body }))
}

pub(crate) fn decode_call(
    method: Method,
    body: Bytes,
) -> Result<(Founders, Method, Bytes), WireError> {
    const NAME: &str = "enclosed call";
    if method != Method::Enclosed {
        return Ok((Founders::default(), method, body));
    }
    let EnclosedMsg { founders, method, body } = decode(NAME, body)?;
    let unknown = || WireError::new(NAME, format!("unknown method {method}: upgrade this member"));
    Ok((founders, Method::from_number(method).ok_or_else(unknown)?, body))
}

impl Method {
    /// What a call with this body asks for: the method itself, unless it is [`Method::Enclosed`].
    #[must_use]
    pub fn inner(self, body: &Bytes) -> Self {
        decode_call(self, body.clone()).map_or(self, |(_, method, _)| method)
    }
}

/// The frame that precedes the others of a stream; none in the original lineage.
pub(crate) fn encode_preface(founders: &Founders) -> Option<Bytes> {
    let encode = || [&[STREAM_MARK][..], &encode_message(founders)].concat().into();
    (!founders.nonces.is_empty()).then(encode)
}

/// `None` if this first frame of a stream is an ordinary one.
pub(crate) fn decode_preface(frame: &Bytes) -> Result<Option<Founders>, WireError> {
    frame.starts_with(&[STREAM_MARK]).then(|| decode("preface", frame.slice(1..))).transpose()
}
