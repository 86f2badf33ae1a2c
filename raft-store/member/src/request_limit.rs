//! The maximum size of a request to this member.
//!
//! Invariant: the log entry of an accepted request always fits into one message to another member.

use crate::member_store::{Inner, MemberStore};
use quorate_store::{Error, Txn};
use quorate_types::limits::{MAX_REQUEST_BYTES, MAX_TXN_OPS};
use std::sync::atomic::{AtomicUsize, Ordering};

/// Half of the largest message between members.
const MAX_BYTES: usize = 32 * 1024 * 1024;

/// Size limit for a request in bytes.
#[derive(Debug)]
pub(crate) struct RequestLimit(AtomicUsize);

impl Default for RequestLimit {
    fn default() -> Self {
        Self(AtomicUsize::new(MAX_REQUEST_BYTES))
    }
}

impl MemberStore {
    /// Accepts requests of up to `bytes` from now on, at most 32 MiB. The limit starts at
    /// [`MAX_REQUEST_BYTES`] and is never lowered. Other members need no such setting, but all must
    /// run a version that has this method: an older one refuses entries that the others apply.
    pub fn set_max_request_bytes(&self, bytes: usize) {
        self.inner.request_limit.0.fetch_max(bytes.min(MAX_BYTES), Ordering::Relaxed);
    }
}

impl Inner {
    /// Refuses a transaction that is invalid, or too large for this member.
    pub(crate) fn check(&self, txn: &Txn) -> Result<(), Error> {
        txn.check_within(MAX_TXN_OPS, self.request_limit.0.load(Ordering::Relaxed))
    }

    /// Refuses a request that is too large for this member.
    pub(crate) fn check_bytes(&self, bytes: usize) -> Result<(), Error> {
        let limit = self.request_limit.0.load(Ordering::Relaxed);
        if bytes > limit { Err(Error::TooLarge { bytes, limit }) } else { Ok(()) }
    }
}
