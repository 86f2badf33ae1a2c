//! Replies to requests that only the leader can serve: the answer, or the reason why there is none.

use super::{WireError, decode, encode_message, required};
use crate::Attempt;
use bytes::Bytes;
use quorate_types::LogIndex;

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct ReplyMsg {
    #[prost(oneof = "Kind", tags = "1, 2, 3")]
    kind: Option<Kind>,
    /// The index of the entry that produced the answer; 0 if there was none, or from an older
    /// member.
    #[prost(uint64, tag = "4")]
    index: u64,
    /// The incarnation of the replying member's log; 0 for none.
    #[prost(fixed64, tag = "5")]
    incarnation: u64,
}

/// The answer of a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reply {
    pub(crate) body: Bytes,
    /// The index of the entry that produced it, if there was one and the leader reports it.
    pub(crate) index: Option<LogIndex>,
}

#[derive(Clone, PartialEq, Eq, prost::Oneof)]
enum Kind {
    #[prost(bytes = "bytes", tag = "1")]
    Done(Bytes),
    #[prost(string, tag = "2")]
    Refused(String),
    #[prost(string, tag = "3")]
    Unknown(String),
}

/// Encodes a reply together with the incarnation of the log that it comes from.
pub(crate) fn encode_reply(reply: Attempt<Reply>, incarnation: u64) -> Bytes {
    let mut index = None;
    let kind = match reply {
        Attempt::Done(reply) => {
            index = reply.index;
            Kind::Done(reply.body)
        }
        Attempt::Refused(reason) => Kind::Refused(reason),
        Attempt::Unknown(reason) => Kind::Unknown(reason),
    };
    let index = index.map_or(0, |index| index.0);
    encode_message(&ReplyMsg { kind: Some(kind), index, incarnation })
}

/// Decodes the result of [`encode_reply`]; the incarnation is 0 if the reply does not contain one.
pub(crate) fn decode_reply(bytes: Bytes) -> Result<(u64, Attempt<Reply>), WireError> {
    let message: ReplyMsg = decode("leader reply", bytes)?;
    let index = (message.index > 0).then_some(LogIndex(message.index));
    let reply = match required("leader reply", "kind", message.kind)? {
        Kind::Done(body) => Attempt::Done(Reply { body, index }),
        Kind::Refused(reason) => Attempt::Refused(reason),
        Kind::Unknown(reason) => Attempt::Unknown(reason),
    };
    Ok((message.incarnation, reply))
}
