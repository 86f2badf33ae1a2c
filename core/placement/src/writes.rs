//! The parts of transactions, and their repetition.

use bytes::Bytes;
use quorate_coordination::retry::back_off;
use quorate_store::{
    Compare, CompareOp, CompareTarget, Error, KeyRange, Op, OpResponse, PutOp, Txn,
};
use quorate_types::{LeaseId, Revision};

/// The most operations in a batch. Larger ones would hold up the store's other writes.
pub(crate) const BATCH_OPS: usize = 512;
/// The most bytes in a batch, unless it has only one operation.
pub(crate) const BATCH_BYTES: usize = 256 * 1024;

pub(crate) fn put(key: Bytes, value: Bytes, lease: LeaseId) -> Op {
    Op::Put(PutOp { key, value, lease, ..PutOp::default() })
}

/// Writes a grant with a value that no other grant has had, which makes it a fence.
pub(crate) fn put_grant(key: Bytes, lease: LeaseId) -> Op {
    let token = [lease.0.to_be_bytes(), quorate_seams::entropy().to_be_bytes()].concat();
    put(key, token.into(), lease)
}

/// Deletes a key if it is attached to this lease.
pub(crate) fn delete_attached(key: Bytes, lease: LeaseId) -> Op {
    Op::Txn(Txn::delete(key.clone()).when(has(key, CompareTarget::Lease(lease))))
}

pub(crate) fn has(key: Bytes, target: CompareTarget) -> Compare {
    Compare { range: KeyRange::Key(key), op: CompareOp::Equal, target }
}

/// A condition on every key with a prefix.
pub(crate) fn all(prefix: Bytes, op: CompareOp, target: CompareTarget) -> Compare {
    Compare { range: KeyRange::prefix(prefix), op, target }
}

/// No key with the prefix was written at this revision or later.
pub(crate) fn all_older(prefix: Bytes, revision: Revision) -> Compare {
    all(prefix, CompareOp::Less, CompareTarget::ModRevision(revision))
}

/// Nests as many of the first transactions in one as fit. Each succeeds or fails by itself.
pub(crate) fn batch(txns: &[Txn], max_ops: usize) -> Txn {
    let mut ops = Vec::new();
    let mut bytes = 0;
    for txn in txns.iter().take(max_ops) {
        bytes += txn.payload_bytes();
        if bytes > BATCH_BYTES && !ops.is_empty() {
            break;
        }
        ops.push(Op::Txn(txn.clone()));
    }
    Txn::ops(ops)
}

/// Whether a transaction in a batch has succeeded.
pub(crate) fn has_succeeded(response: &OpResponse) -> bool {
    matches!(response, OpResponse::Txn(nested) if nested.succeeded)
}

/// Whether a smaller batch may succeed: a store can be configured with lower limits.
pub(crate) fn is_over_limit(error: &Error) -> bool {
    matches!(error, Error::TooManyOps { .. } | Error::TooLarge { .. })
}

/// Repeats a request until it succeeds. Its callers are dropped when their lease ends.
pub(crate) async fn persist<T, F>(mut request: impl FnMut() -> F) -> T
where
    F: Future<Output = Result<T, Error>>,
{
    let mut failures = 0_u32;
    loop {
        match request().await {
            Ok(response) => return response,
            Err(error) => {
                failures = failures.saturating_add(1);
                log_failure(&error, failures);
            }
        }
        back_off(failures).await;
    }
}

pub(crate) fn log_failure(error: &Error, failures: u32) {
    // A store that has ended for good was either shut down, or has logged its own failure.
    let is_expected =
        error.is_transient() || matches!(error, Error::LeaseNotFound(_) | Error::Fatal { .. });
    if !is_expected && failures.is_power_of_two() {
        tracing::warn!(%error, failures, "the store refuses a request of placement; retrying");
    } else {
        tracing::debug!(%error, failures, "a request of placement has failed; retrying");
    }
}
