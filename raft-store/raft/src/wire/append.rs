//! Append requests and their replies.

use super::entry::{LogIdMsg, decode_payload, encode_payload};
use super::hello::SeenMsg;
use super::vote::VoteMsg;
use super::{WireError, decode, encode_message, required};
use crate::types::{Entry, LogId, LogProgress, TypeConfig, log_id};
use bytes::Bytes;
use openraft::entry::RaftEntry;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, ConflictHint};

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct AppendMsg {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteMsg>,
    #[prost(message, optional, tag = "2")]
    prev: Option<LogIdMsg>,
    #[prost(message, optional, tag = "3")]
    commit: Option<LogIdMsg>,
    #[prost(message, repeated, tag = "4")]
    entries: Vec<EntryMsg>,
    /// The incarnation of the log that the request is for; 0 for any.
    #[prost(fixed64, tag = "5")]
    incarnation: u64,
    /// The incarnation of the sender's log; 0 if unknown.
    #[prost(fixed64, tag = "6")]
    sender: u64,
    /// The last entry that is durable in the sender's log.
    #[prost(message, optional, tag = "7")]
    durable: Option<LogIdMsg>,
    /// What the sender has seen of the receiver's log.
    #[prost(message, optional, tag = "15")]
    seen: Option<SeenMsg>,
}

/// The metadata of an append request: which log it is for, and how far the sender's own log is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Envelope {
    /// The incarnation of the log that the request is for; 0 for any.
    pub(crate) incarnation: u64,
    /// The incarnation of the sender's log; 0 if unknown.
    pub(crate) sender: u64,
    /// The last entry that is durable in the sender's log.
    pub(crate) durable: Option<LogId>,
    /// What the sender has seen of the receiver's log.
    pub(crate) seen: Option<LogProgress>,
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

pub(crate) fn encode_append(
    request: &AppendEntriesRequest<TypeConfig>,
    envelope: &Envelope,
) -> Bytes {
    let entry = |entry: &Entry| EntryMsg {
        term: entry.log_id.leader_id.term,
        index: entry.log_id.index,
        payload: encode_payload(&entry.payload),
    };
    encode_message(&AppendMsg {
        vote: Some((&request.vote).into()),
        prev: request.prev_log_id.as_ref().map(LogIdMsg::from),
        commit: request.leader_commit.as_ref().map(LogIdMsg::from),
        entries: request.entries.iter().map(entry).collect(),
        incarnation: envelope.incarnation,
        sender: envelope.sender,
        seen: envelope.seen.map(SeenMsg::from),
        durable: envelope.durable.as_ref().map(LogIdMsg::from),
    })
}

/// Decodes an append request and its metadata. Payloads are copied, so that a cached entry does not
/// keep a receive buffer of the network alive.
pub(crate) fn decode_append(
    bytes: Bytes,
) -> Result<(Envelope, AppendEntriesRequest<TypeConfig>), WireError> {
    let message: AppendMsg = decode("append request", bytes)?;
    let durable = message.durable.map(LogId::from);
    let envelope = Envelope {
        incarnation: message.incarnation,
        sender: message.sender,
        durable,
        seen: message.seen.map(LogProgress::from),
    };
    let entry = |entry: EntryMsg| {
        let payload = decode_payload(&Bytes::copy_from_slice(&entry.payload))?;
        Ok(Entry::new(log_id(entry.term, entry.index), payload))
    };
    let request = AppendEntriesRequest {
        vote: required("append request", "vote", message.vote)?.into(),
        prev_log_id: message.prev.map(LogId::from),
        leader_commit: message.commit.map(LogId::from),
        entries: message.entries.into_iter().map(entry).collect::<Result<_, WireError>>()?,
    };
    Ok((envelope, request))
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct AppendReplyMsg {
    #[prost(oneof = "ReplyKind", tags = "1, 2, 3")]
    kind: Option<ReplyKind>,
    /// With a conflict: spares the leader a search of many round trips.
    #[prost(message, optional, tag = "4")]
    hint: Option<HintMsg>,
}

/// Samples of the follower's log.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct HintMsg {
    #[prost(message, repeated, tag = "1")]
    log_ids: Vec<LogIdMsg>,
}

#[derive(Clone, PartialEq, Eq, prost::Oneof)]
enum ReplyKind {
    #[prost(message, tag = "1")]
    Matching(MatchingMsg),
    #[prost(message, tag = "2")]
    Conflict(LogIdMsg),
    #[prost(message, tag = "3")]
    HigherVote(VoteMsg),
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct MatchingMsg {
    #[prost(message, optional, tag = "1")]
    log_id: Option<LogIdMsg>,
}

pub(crate) fn encode_append_reply(reply: &AppendResult<TypeConfig>) -> Bytes {
    let mut hint = None;
    let kind = match reply {
        Ok(matching) => {
            ReplyKind::Matching(MatchingMsg { log_id: matching.as_ref().map(LogIdMsg::from) })
        }
        Err(AppendError::Conflict { log_id, hint: samples }) => {
            hint = samples
                .as_ref()
                .map(|it| HintMsg { log_ids: it.log_ids.iter().map(LogIdMsg::from).collect() });
            ReplyKind::Conflict(log_id.into())
        }
        Err(AppendError::HigherVote(vote)) => ReplyKind::HigherVote(vote.into()),
    };
    encode_message(&AppendReplyMsg { kind: Some(kind), hint })
}

pub(crate) fn decode_append_reply(bytes: Bytes) -> Result<AppendResult<TypeConfig>, WireError> {
    let message: AppendReplyMsg = decode("append reply", bytes)?;
    Ok(match required("append reply", "kind", message.kind)? {
        ReplyKind::Matching(matching) => Ok(matching.log_id.map(LogId::from)),
        ReplyKind::Conflict(at) => {
            let hint = message.hint.map(|it| it.log_ids.into_iter().map(LogId::from).collect());
            Err(AppendError::Conflict { log_id: at.into(), hint: hint.map(ConflictHint::new) })
        }
        ReplyKind::HigherVote(vote) => Err(AppendError::HigherVote(vote.into())),
    })
}
