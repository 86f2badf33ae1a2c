//! Where a read runs, by what it costs.
//!
//! Invariant: the async threads, which Raft needs, only answer reads that the index shows to be
//! short. All others go through the budget of readers.

use crate::member_store::Inner;
use quorate_mvcc::{Mvcc, ReadBudget};
use quorate_store::{Error, KeyRange, Op, RangeRequest, Txn, Unavailability};
use std::sync::Arc;

/// A short read visits at most this many keys, and loads at most this many bytes or a single value.
const SHORT_KEYS: usize = 128;
const SHORT_BYTES: usize = 256 * 1024;

/// A request that only reads.
pub(crate) trait Read: Send + 'static {
    /// The bytes that it loads; `None` if it visits more keys than these.
    fn cost(&self, state: &Mvcc, most_keys: usize) -> Option<usize>;

    fn is_short(&self, state: &Mvcc) -> bool {
        self.cost(state, SHORT_KEYS).is_some_and(|bytes| bytes <= SHORT_BYTES)
    }
}

impl Read for RangeRequest {
    fn cost(&self, state: &Mvcc, most_keys: usize) -> Option<usize> {
        state.range_cost(self, most_keys)
    }
}

impl Read for Txn {
    fn cost(&self, state: &Mvcc, most_keys: usize) -> Option<usize> {
        let each = most_keys / (self.compares.len() + self.ops_of_both_branches().count()).max(1);
        let compares =
            self.compares.iter().map(|it| RangeRequest::new(it.range.clone()).cost(state, each));
        let ops = self.ops_of_both_branches().map(|op| match op {
            Op::Range(request) => request.cost(state, each),
            Op::Txn(nested) => nested.cost(state, each),
            _ => Some(0),
        });
        compares.chain(ops).sum()
    }
}

/// Whether a request needs no look at its cost.
pub(crate) fn is_single(request: &RangeRequest) -> bool {
    matches!(request.range, KeyRange::Key(_))
}

pub(crate) fn panicked() -> Error {
    Error::Fatal { reason: "a read panicked".to_owned() }
}

type Answer<R, T> = fn(&Mvcc, R) -> Result<T, Error>;

impl Inner {
    /// Answers a request from what this member has applied.
    pub(crate) async fn read_applied<R: Read, T: Send + 'static>(
        &self,
        request: R,
        answer: Answer<R, T>,
    ) -> Result<T, Error> {
        let state = self.state()?;
        if request.is_short(&state) {
            return answer(&state, request);
        }
        drop(state);
        // Boxed, so that the future of a short read stays small.
        Box::pin(self.read_long(request, answer)).await
    }

    async fn read_long<R: Read, T: Send + 'static>(
        &self,
        request: R,
        answer: Answer<R, T>,
    ) -> Result<T, Error> {
        let small = self.read_blocking(0, move |state| {
            Ok(match request.cost(state, usize::MAX).unwrap_or(usize::MAX) {
                ..=ReadBudget::SMALL_BYTES => Ok(answer(state, request)?),
                bytes => Err((request, bytes)),
            })
        });
        match small.await? {
            Ok(answered) => Ok(answered),
            Err((request, bytes)) => {
                self.read_blocking(bytes, move |state| answer(state, request)).await
            }
        }
    }

    /// Reads this many bytes on a blocking thread. Does not keep the state open while it waits.
    pub(crate) async fn read_blocking<T: Send + 'static>(
        &self,
        bytes: usize,
        read: impl FnOnce(&Mvcc) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let state = Arc::downgrade(&self.state()?);
        let read = move || {
            let state = state.upgrade().ok_or_else(|| Unavailability::Stopped.error())?;
            read(&state)
        };
        self.budget.read(bytes, read).await.ok_or_else(panicked)?
    }
}
