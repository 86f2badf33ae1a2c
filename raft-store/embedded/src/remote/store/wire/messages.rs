//! The protobuf messages. Tags are never reused.

use bytes::Bytes;
use prost::{Message, Oneof};

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Request {
    #[prost(message, required, tag = "1")]
    pub(crate) lineage: LineageId,
    /// The newest revision that the caller has seen, from any member.
    #[prost(int64, tag = "2")]
    pub(crate) seen: i64,
    #[prost(oneof = "Call", tags = "3, 4, 5, 6, 7, 8, 9, 10, 11, 12")]
    pub(crate) call: Option<Call>,
    /// A random number of the caller, by which the leader gives it its share during an overload.
    #[prost(fixed64, tag = "20")]
    pub(crate) origin: u64,
    /// The newest cluster version that the caller supports. Release 0.5 sends none.
    #[prost(uint32, tag = "21")]
    pub(crate) version: u32,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Call {
    #[prost(message, tag = "3")]
    Poll(Poll),
    /// A command, encoded as in the log.
    #[prost(bytes = "bytes", tag = "4")]
    Command(Bytes),
    /// See [`super::encode_range`].
    #[prost(bytes = "bytes", tag = "5")]
    Range(Bytes),
    #[prost(bytes = "bytes", tag = "6")]
    Page(Bytes),
    #[prost(message, tag = "7")]
    Watch(Watch),
    /// Requests a progress report in the watch with this id.
    #[prost(fixed64, tag = "8")]
    Progress(u64),
    #[prost(int64, tag = "9")]
    KeepAlive(i64),
    #[prost(int64, tag = "10")]
    TimeToLive(i64),
    #[prost(message, tag = "11")]
    Leases(()),
    #[prost(message, tag = "12")]
    Join(Join),
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Response {
    #[prost(int64, tag = "1")]
    pub(crate) revision: i64,
    #[prost(int64, tag = "2")]
    pub(crate) compacted: i64,
    #[prost(oneof = "Answer", tags = "3, 4, 5, 6, 7, 8, 9")]
    pub(crate) answer: Option<Answer>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Answer {
    /// The request was refused, because the instance has this lineage.
    #[prost(message, tag = "3")]
    OtherLineage(LineageId),
    #[prost(message, tag = "4")]
    Report(Report),
    /// The reply to a command or a read, or the error of any call, encoded as between members.
    #[prost(bytes = "bytes", tag = "5")]
    Outcome(Bytes),
    #[prost(message, tag = "6")]
    Accepted(()),
    #[prost(message, tag = "7")]
    Batch(Batch),
    #[prost(message, tag = "8")]
    Lease(Lease),
    #[prost(message, tag = "9")]
    Leases(Leases),
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct LineageId {
    #[prost(fixed64, tag = "1")]
    pub(crate) cluster: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) incarnation: u64,
}

/// Asks for a report as soon as the leader or the term differs from these, or after the wait.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Poll {
    #[prost(uint64, optional, tag = "1")]
    pub(crate) leader: Option<u64>,
    #[prost(uint64, tag = "2")]
    pub(crate) term: u64,
    #[prost(uint32, tag = "3")]
    pub(crate) wait_millis: u32,
}

/// What a member knows of its cluster. A referral has only the voters.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Report {
    #[prost(uint64, tag = "1")]
    pub(crate) member: u64,
    #[prost(uint64, optional, tag = "2")]
    pub(crate) leader: Option<u64>,
    #[prost(uint64, tag = "3")]
    pub(crate) term: u64,
    #[prost(string, repeated, tag = "4")]
    pub(crate) voters: Vec<String>,
    /// Set by every member since release 0.5. A member that leaves it out is not used.
    #[prost(bool, tag = "5")]
    pub(crate) is_supported: bool,
}

/// It is answered like a transaction of three reads: the single keys, the range and the rows.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Join {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub(crate) keys: Vec<Bytes>,
    /// See [`super::encode_range`].
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) range: Bytes,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(crate) row_prefix: Option<Bytes>,
    #[prost(bool, tag = "4")]
    pub(crate) under_lease: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Watch {
    #[prost(fixed64, tag = "1")]
    pub(crate) id: u64,
    /// The keys and the first revision, as a read.
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) range: Bytes,
    #[prost(bool, tag = "3")]
    pub(crate) progress: bool,
    #[prost(bool, tag = "4")]
    pub(crate) prev_kv: bool,
    #[prost(bool, tag = "5")]
    pub(crate) without_puts: bool,
    #[prost(bool, tag = "6")]
    pub(crate) without_deletes: bool,
}

/// Whole revisions.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Batch {
    #[prost(int64, tag = "1")]
    pub(crate) revision: i64,
    #[prost(message, repeated, tag = "2")]
    pub(crate) events: Vec<Event>,
}

/// Compatible with etcd's `mvccpb.Event`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Event {
    #[prost(bool, tag = "1")]
    pub(crate) is_delete: bool,
    #[prost(message, required, tag = "2")]
    pub(crate) kv: KeyValue,
    #[prost(message, optional, tag = "3")]
    pub(crate) prev_kv: Option<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct KeyValue {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) key: Bytes,
    #[prost(int64, tag = "2")]
    pub(crate) create_revision: i64,
    #[prost(int64, tag = "3")]
    pub(crate) mod_revision: i64,
    #[prost(int64, tag = "4")]
    pub(crate) version: i64,
    #[prost(bytes = "bytes", tag = "5")]
    pub(crate) value: Bytes,
    #[prost(int64, tag = "6")]
    pub(crate) lease: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Lease {
    #[prost(uint64, tag = "1")]
    pub(crate) remaining_millis: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) granted_seconds: u64,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub(crate) keys: Vec<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Leases {
    #[prost(int64, repeated, tag = "1")]
    pub(crate) ids: Vec<i64>,
}
