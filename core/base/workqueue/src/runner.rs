//! Makes one call of a reconciler: guarded, timed, traced and counted.

use crate::metrics::Counters;
use crate::{RuntimeMetrics, span};
use quorate_metrics::guard::{Call, Panicked};
use quorate_seams::{Seams, timeout};
use std::error::Error;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tracing::Instrument;

/// How many keys a reconciler processes at the same time by default.
const DEFAULT_WORKERS: usize = 8;

/// When to reconcile the key again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// When something changes.
    Done,
    /// After this time, or when something changes.
    After(Duration),
}

/// What the calls of one reconciler share. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Runner {
    pub(crate) name: &'static str,
    pub(crate) workers: usize,
    /// Whether the application has set their number, which then holds for calls that hang as well.
    pub(crate) is_limit_strict: bool,
    pub(crate) counters: Arc<Counters>,
    pub(crate) seams: Seams,
}

impl Runner {
    /// Adds a reconciler to the metrics. `workers` is its limit of concurrent calls, if the application has set one.
    #[must_use]
    pub fn new(
        name: &'static str,
        workers: Option<usize>,
        metrics: &RuntimeMetrics,
        seams: &Seams,
    ) -> Self {
        let is_limit_strict = workers.is_some();
        let workers = workers.unwrap_or(DEFAULT_WORKERS).max(1);
        let counters = metrics.counters(name, &seams.clock);
        counters.workers.store(workers, Ordering::Relaxed);
        Self { name, workers, is_limit_strict, counters, seams: seams.clone() }
    }

    /// The guard for a method of the reconciler.
    pub fn guard(&self, method: &'static str) -> Call<'static> {
        Call::new("reconciler", self.name, method)
    }

    /// Counts a panic outside of [`Runner::run`].
    pub fn count_panic(&self) {
        self.counters.panicked();
    }

    /// Awaits a call, and also returns how long it has computed, without its waits. `failed` makes an error of a panic.
    pub async fn run<E>(
        &self,
        key: &str,
        call: impl Future<Output = Result<Next, E>>,
        failed: fn(Panicked) -> E,
    ) -> (Result<Next, E>, Duration) {
        let clock = &self.seams.clock;
        let span = span::reconcile(self.name, key);
        let begun = clock.now();
        let _working = self.counters.begin(begun);
        let mut spent = Duration::ZERO;
        let mut guarded = pin!(self.guard("reconcile").on(key).run_async(call));
        let timed = poll_fn(|cx| {
            let begun = clock.now();
            let polled = guarded.as_mut().poll(cx);
            spent += clock.now() - begun;
            polled
        });
        let result = timed.instrument(span.clone()).await.unwrap_or_else(|panicked| {
            self.count_panic();
            Err(failed(panicked))
        });
        self.counters.end(&result, clock.now() - begun);
        span::record_outcome(&span, &result);
        (result, spent)
    }

    /// Awaits a call for a limited time.
    ///
    /// # Errors
    /// The time has passed, and the call was dropped.
    pub async fn within<F: Future>(
        &self,
        limit: Option<Duration>,
        call: F,
    ) -> Result<F::Output, Box<dyn Error + Send + Sync>> {
        let Some(limit) = limit else { return Ok(call.await) };
        timeout(&*self.seams.clock, limit, call).await.ok_or_else(|| {
            self.counters.timed_out();
            format!("timed out after {limit:?}").into()
        })
    }
}
