//! Calls of executors, drivers and network backends, which applications may implement: a panic or a missing answer
//! fails only that call.
//!
//! The caller treats it like any other error: it reports it and retries later.
//!
//! Unstable: only for Quorate's own crates.

mod executor;

pub use executor::Guarded;

use futures::future::poll_immediate;
use quorate_metrics::guard::{Call, Panicked};
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, timeout};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;

/// Why a call has no answer. Its effect is unknown.
#[derive(Debug, Error)]
pub enum Unanswered {
    #[error(transparent)]
    Panicked(Panicked),
    #[error("{0}: no answer within {1:?}")]
    TimedOut(&'static str, Duration),
}

/// Makes the calls of one node. Clones share their counts.
#[derive(Clone, Debug)]
pub struct Guard {
    clock: SharedClock,
    panics: Arc<Mutex<BTreeMap<(String, &'static str), u64>>>,
}

impl Guard {
    pub fn new(clock: SharedClock) -> Self {
        Self { clock, panics: Arc::default() }
    }

    /// The number of panics by name and method.
    pub fn panics(&self) -> BTreeMap<(String, &'static str), u64> {
        self.panics.lock().clone()
    }

    pub fn run<T>(&self, call: Call<'_>, work: impl FnOnce() -> T) -> Result<T, Unanswered> {
        call.run(work).map_err(|panicked| self.count(call, panicked))
    }

    /// Awaits a call, and drops it at the limit.
    pub async fn within<F: Future>(
        &self,
        limit: Duration,
        call: Call<'_>,
        answer: F,
    ) -> Result<F::Output, Unanswered> {
        let mut answer = pin!(call.run_async(answer));
        let answered = match poll_immediate(&mut answer).await {
            None if limit == Duration::MAX => Some(answer.await),
            None => timeout(&*self.clock, limit, answer).await,
            ready => ready,
        };
        let Some(answered) = answered else {
            tracing::warn!("{call} has not returned within {limit:?}, giving it up");
            return Err(Unanswered::TimedOut(call.method(), limit));
        };
        answered.map_err(|panicked| self.count(call, panicked))
    }

    fn count(&self, call: Call<'_>, panicked: Panicked) -> Unanswered {
        *self.panics.lock().entry((call.name().to_owned(), call.method())).or_default() += 1;
        Unanswered::Panicked(panicked)
    }
}
