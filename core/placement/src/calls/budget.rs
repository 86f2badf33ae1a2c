//! Bounds the calls that are under way, by their number and by the bytes of their requests and of the replies that
//! wait for their readers.

use super::{CallError, CallErrorKind};
use crate::signal::Signal;
use std::sync::Arc;

const MAX_CALLS: usize = 16_384;
const MAX_STREAMS: usize = 65_536;
const MAX_BYTES: usize = 256 << 20;

/// The calls and the streams of one direction.
pub(super) struct Budgets {
    pub(super) calls: Budget,
    pub(super) streams: Budget,
    pub(super) replies: Budget,
}

#[derive(Clone)]
pub(super) struct Budget(Arc<Inner>);

struct Inner {
    what: String,
    limit: usize,
    used: Signal<Usage>,
}

#[derive(Default)]
struct Usage {
    count: usize,
    bytes: usize,
}

/// One call's part of a budget, until it is dropped.
pub(super) struct Share {
    budget: Budget,
    bytes: usize,
}

impl Budgets {
    pub(super) fn new(direction: &str) -> Self {
        let budget = |what, limit| {
            let what = format!("{direction} {what}");
            Budget(Arc::new(Inner { what, limit, used: Signal::default() }))
        };
        Self {
            calls: budget("calls", MAX_CALLS),
            streams: budget("streams", MAX_STREAMS),
            replies: budget("unread replies", MAX_STREAMS),
        }
    }
}

impl Budget {
    pub(super) fn take(&self, bytes: usize) -> Result<Share, CallError> {
        let Inner { what, limit, used } = &*self.0;
        let mut used = used.lock();
        if used.count == *limit || used.bytes + bytes > MAX_BYTES {
            let reason = format!(
                "the instance is overloaded: it has {} {what} with {} bytes, the limits are {limit} and {MAX_BYTES}",
                used.count, used.bytes
            );
            return Err(CallError::refused(CallErrorKind::Overloaded, reason));
        }
        used.count += 1;
        used.bytes += bytes;
        Ok(Share { budget: self.clone(), bytes })
    }

    pub(super) fn count(&self) -> usize {
        self.0.used.lock().count
    }

    /// Waits until nothing is under way.
    pub(super) async fn idle(&self) {
        self.0.used.until(|used| used.count == 0).await;
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let signal = &self.budget.0.used;
        let mut used = signal.lock();
        used.count -= 1;
        used.bytes -= self.bytes;
        let is_idle = used.count == 0;
        drop(used);
        if is_idle {
            signal.notify();
        }
    }
}
