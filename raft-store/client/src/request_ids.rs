//! Fences and request ids, built from etcd's comparisons and keys. Pure.
//!
//! The request becomes up to three nested transactions: the first checks that the request id is
//! new, the second that the fences match the current term, and the third is the transaction itself,
//! each branch of which also writes the key of the request id. All comparisons see the state before
//! the outermost transaction, so the three are atomic.

use crate::keyspace::Keyspace;
use crate::{request, response};
use etcd_client as etcd;
use quorate_store::{Error, Op, OpResponse, RequestId, Txn, TxnResponse};
use quorate_types::{LeaseId, Revision, Term};

const SUCCEEDED: &str = "success";
const FAILED: &str = "failure";

/// A transaction as it is sent.
#[derive(Debug)]
pub(crate) struct WrappedTxn<'a> {
    space: &'a Keyspace,
    asked: &'a Txn,
    fences: Vec<Term>,
}

impl<'a> WrappedTxn<'a> {
    /// # Errors
    /// The transaction is not valid, or etcd cannot express it.
    pub(crate) fn new(
        space: &'a Keyspace,
        asked: &'a Txn,
        max_ops: usize,
        max_bytes: usize,
    ) -> Result<Self, Error> {
        asked.check_within(max_ops, max_bytes)?;
        let mut fences = Vec::new();
        collect(asked, &mut fences)?;
        Ok(Self { space, asked, fences })
    }

    /// The request for etcd. `request_ids_lease` is the lease of the keys that record request ids.
    pub(crate) fn message(&self, request_ids_lease: LeaseId) -> etcd::Txn {
        let request_id = self.asked.request_id;
        let inner = match request_id {
            None => request::txn(self.space, self.asked),
            Some(id) => self.remembering(id, request_ids_lease),
        };
        let fenced = self.fenced(inner);
        match request_id {
            None => fenced,
            Some(id) => unused(&self.space.request(id), fenced),
        }
    }

    fn remembering(&self, id: RequestId, request_ids_lease: LeaseId) -> etcd::Txn {
        let note = |outcome: &str| {
            let options = etcd::PutOptions::new().with_lease(request_ids_lease.0);
            etcd::TxnOp::put(self.space.request(id), outcome, Some(options))
        };
        let (compares, mut success, mut failure) = request::parts(self.space, self.asked);
        success.push(note(SUCCEEDED));
        failure.push(note(FAILED));
        etcd::Txn::new().when(compares).and_then(success).or_else(failure)
    }

    fn fenced(&self, inner: etcd::Txn) -> etcd::Txn {
        if self.fences.is_empty() {
            return inner;
        }
        let leader = self.space.leader();
        let term = |term: &Term| {
            let created = i64::try_from(term.0).unwrap_or(i64::MAX);
            etcd::Compare::create_revision(leader.clone(), etcd::CompareOp::Equal, created)
        };
        let terms: Vec<_> = self.fences.iter().map(term).collect();
        etcd::Txn::new()
            .when(terms)
            .and_then([etcd::TxnOp::txn(inner)])
            .or_else([etcd::TxnOp::get(leader, None)])
    }

    /// The outcome of the transaction.
    ///
    /// # Errors
    /// [`Error::Fenced`], or [`Error::AlreadyApplied`] for a repeat whose answer is not known.
    pub(crate) fn outcome(&self, got: &etcd::TxnResponse) -> Result<TxnResponse, Error> {
        let after = response::revision(got.header());
        let mut inner = got.clone();
        if self.asked.request_id.is_some() {
            inner = match within(&inner) {
                Ok(applied) => applied,
                Err(found) => return self.repeated(found.first()),
            };
        }
        if !self.fences.is_empty() {
            inner = match within(&inner) {
                Ok(applied) => applied,
                Err(found) => return Err(self.outdated(found.first())),
            };
        }
        Ok(response::txn(self.space, self.asked, &inner, after))
    }

    fn outdated(&self, leader: Option<&etcd::KeyValue>) -> Error {
        let current = Term(leader.map_or(0, |kv| kv.create_revision().unsigned_abs()));
        let written = self.fences.iter().find(|fence| **fence != current);
        Error::Fenced { written: written.copied().unwrap_or_default(), current }
    }

    /// The response of the first attempt, if it follows from the branch that ran.
    fn repeated(&self, record: Option<&etcd::KeyValue>) -> Result<TxnResponse, Error> {
        let Some(record) = record else {
            return Err(Error::unavailable_with(
                "the server has already applied this request, but does not return its result",
                quorate_store::Certainty::Unknown,
            ));
        };
        let revision = Revision(record.mod_revision());
        let succeeded = record.value() == SUCCEEDED.as_bytes();
        let branch = if succeeded { &self.asked.success } else { &self.asked.failure };
        let plain = |op: &Op| match op {
            Op::Put(put) if !put.prev_kv => Some(OpResponse::Put { prev_kv: None }),
            _ => None,
        };
        let responses: Option<Vec<_>> = branch.iter().map(plain).collect();
        match responses {
            Some(responses) if !responses.is_empty() => {
                Ok(TxnResponse { revision, succeeded, responses })
            }
            _ => Err(Error::AlreadyApplied { revision }),
        }
    }
}

/// The transaction, unless the request id has been used.
fn unused(key: &str, inner: etcd::Txn) -> etcd::Txn {
    etcd::Txn::new()
        .when([etcd::Compare::create_revision(key, etcd::CompareOp::Equal, 0)])
        .and_then([etcd::TxnOp::txn(inner)])
        .or_else([etcd::TxnOp::get(key, None)])
}

/// The response of the inner transaction, or the keys that were read instead.
fn within(outer: &etcd::TxnResponse) -> Result<etcd::TxnResponse, Vec<etcd::KeyValue>> {
    match outer.op_responses().pop() {
        Some(etcd::TxnOpResponse::Txn(inner)) if outer.succeeded() => Ok(inner),
        Some(etcd::TxnOpResponse::Get(found)) => Err(found.kvs().to_vec()),
        _ => Err(Vec::new()),
    }
}

/// Collects the fences of a transaction and its nested ones, which must hold in either branch.
fn collect(txn: &Txn, fences: &mut Vec<Term>) -> Result<(), Error> {
    fences.extend(txn.fence);
    txn.ops_of_both_branches().try_for_each(|op| match op {
        Op::Txn(nested) => collect(nested, fences),
        Op::Range(_) | Op::Put(_) | Op::Delete { .. } => Ok(()),
        other => {
            Err(Error::Invalid { reason: format!("etcd does not support the operation {other:?}") })
        }
    })
}
