//! The store's requests and responses as bytes. Commands, reads and errors use the codec of the log.

mod messages;
#[cfg(test)]
mod tests;

pub(super) use messages::{
    Answer, Batch, Call, Join, Lease, Leases, LineageId, Poll, Report, Request, Response, Watch,
};

use super::Lineage;
use bytes::Bytes;
use quorate_mvcc::{Command, Outcome, Reply, decode_outcome, encode_outcome};
use quorate_store::join::{JoinRequest, JoinResponse};
use quorate_store::{
    Certainty, Error, Event, EventKind, KeyValue, Op, OpResponse, RangeRequest, RangeResponse, Txn,
    TxnResponse, WatchBatch, WatchRequest,
};
use quorate_types::{ClusterId, LeaseId, Revision};
use std::fmt::Display;

/// A request cannot be encoded or decoded, so it has no effect.
pub(super) fn invalid(reason: impl Display) -> Error {
    Error::Invalid { reason: reason.to_string() }
}

/// A request may have taken effect.
pub(super) fn unknown(reason: impl Display) -> Error {
    Error::unavailable_with(reason.to_string(), Certainty::Unknown)
}

pub(super) fn unexpected() -> Error {
    unknown("a voter's answer does not fit the request")
}

/// A read travels as the only operation of a transaction.
pub(super) fn encode_range(request: RangeRequest) -> Result<Bytes, Error> {
    Command::Txn(Txn::ops([Op::Range(request)])).encode().map_err(invalid)
}

pub(super) fn decode_range(bytes: Bytes) -> Result<RangeRequest, Error> {
    if let Command::Txn(mut txn) = Command::decode(bytes).map_err(invalid)?
        && let Some(Op::Range(request)) = txn.success.pop()
    {
        return Ok(request);
    }
    Err(invalid("the range is missing"))
}

impl Answer {
    pub(super) fn of_outcome(outcome: &Outcome) -> Self {
        // Every error can be encoded.
        encode_outcome(outcome)
            .map_or_else(|error| Self::of_outcome(&Err(unknown(error))), Self::Outcome)
    }

    pub(super) fn of_range(response: RangeResponse) -> Self {
        let revision = response.revision;
        let responses = vec![OpResponse::Range(response)];
        Self::of_outcome(&Ok(Reply::Txn(TxnResponse { revision, succeeded: true, responses })))
    }

    pub(super) fn of_join(JoinResponse { keys, range, rows }: JoinResponse) -> Self {
        let revision = range.revision;
        let listing = |kvs| RangeResponse { revision, kvs, ..RangeResponse::default() };
        let responses = [listing(keys), range, listing(rows)].map(OpResponse::Range).into();
        Self::of_outcome(&Ok(Reply::Txn(TxnResponse { revision, succeeded: true, responses })))
    }

    pub(super) fn into_join(self) -> Result<JoinResponse, Error> {
        let Reply::Txn(txn) = self.into_outcome()? else { return Err(unexpected()) };
        match <[OpResponse; 3]>::try_from(txn.responses) {
            Ok([OpResponse::Range(keys), OpResponse::Range(range), OpResponse::Range(rows)]) => {
                Ok(JoinResponse { keys: keys.kvs, range, rows: rows.kvs })
            }
            _ => Err(unexpected()),
        }
    }

    pub(super) fn into_outcome(self) -> Outcome {
        match self {
            Self::Outcome(bytes) => decode_outcome(bytes).map_err(unknown)?,
            Self::OtherLineage(id) => Err(Error::unavailable(format!(
                "the voter belongs to another cluster or incarnation: {}",
                Lineage::from(id)
            ))),
            _ => Err(unexpected()),
        }
    }

    pub(super) fn into_range(self) -> Result<RangeResponse, Error> {
        if let Reply::Txn(mut txn) = self.into_outcome()?
            && let Some(OpResponse::Range(response)) = txn.responses.pop()
        {
            return Ok(response);
        }
        Err(unexpected())
    }

    /// What an answer means that is not the expected one.
    pub(super) fn into_error(self) -> Error {
        self.into_outcome().err().unwrap_or_else(unexpected)
    }
}

impl Join {
    pub(super) fn new(request: JoinRequest) -> Result<Self, Error> {
        let JoinRequest { keys, range, row_prefix, under_lease } = request;
        Ok(Self { keys, range: encode_range(range)?, row_prefix, under_lease })
    }

    pub(super) fn into_request(self) -> Result<JoinRequest, Error> {
        let Self { keys, range, row_prefix, under_lease } = self;
        Ok(JoinRequest { keys, range: decode_range(range)?, row_prefix, under_lease })
    }
}

impl Watch {
    pub(super) fn new(id: u64, request: &WatchRequest) -> Result<Self, Error> {
        Ok(Self {
            id,
            range: encode_range(RangeRequest::new(request.range.clone()).at(request.from))?,
            progress: request.progress,
            prev_kv: request.prev_kv,
            without_puts: request.without.contains(&EventKind::Put),
            without_deletes: request.without.contains(&EventKind::Delete),
        })
    }

    pub(super) fn into_request(self) -> Result<WatchRequest, Error> {
        let read = decode_range(self.range)?;
        let mut request = WatchRequest::new(read.range).from(read.revision);
        request.progress = self.progress;
        request.prev_kv = self.prev_kv;
        request.without.extend(self.without_puts.then_some(EventKind::Put));
        request.without.extend(self.without_deletes.then_some(EventKind::Delete));
        Ok(request)
    }
}

impl From<Lineage> for LineageId {
    fn from(lineage: Lineage) -> Self {
        Self { cluster: lineage.cluster.0, incarnation: lineage.incarnation }
    }
}

impl From<LineageId> for Lineage {
    fn from(id: LineageId) -> Self {
        Self::new(ClusterId(id.cluster), id.incarnation)
    }
}

impl From<WatchBatch> for Batch {
    fn from(batch: WatchBatch) -> Self {
        let events = batch.events.iter().map(|event| messages::Event {
            is_delete: event.kind == EventKind::Delete,
            kv: (&event.kv).into(),
            prev_kv: event.prev_kv.as_ref().map(Into::into),
        });
        Self { revision: batch.revision.0, events: events.collect() }
    }
}

impl From<Batch> for WatchBatch {
    fn from(batch: Batch) -> Self {
        let events = batch.events.into_iter().map(|event| Event {
            kind: if event.is_delete { EventKind::Delete } else { EventKind::Put },
            kv: event.kv.into(),
            prev_kv: event.prev_kv.map(Into::into),
        });
        Self::new(Revision(batch.revision), events.collect())
    }
}

impl From<&KeyValue> for messages::KeyValue {
    fn from(kv: &KeyValue) -> Self {
        Self {
            key: kv.key.clone(),
            create_revision: kv.create_revision.0,
            mod_revision: kv.mod_revision.0,
            version: kv.version,
            value: kv.value.clone(),
            lease: kv.lease.0,
        }
    }
}

impl From<messages::KeyValue> for KeyValue {
    fn from(kv: messages::KeyValue) -> Self {
        Self {
            key: kv.key,
            create_revision: Revision(kv.create_revision),
            mod_revision: Revision(kv.mod_revision),
            version: kv.version,
            value: kv.value,
            lease: LeaseId(kv.lease),
        }
    }
}
