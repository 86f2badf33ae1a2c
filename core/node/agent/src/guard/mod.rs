//! Isolation of third-party code: a panic in an executor, a volume driver or a network backend
//! fails only that call.
//!
//! The caller treats it like any other error: it reports it and retries later. Panics are counted.

mod executor;

use crate::counters::Counters;
use futures::FutureExt;
use quorate_executor::SharedExecutor;
use quorate_seams::panic_message;
use quorate_seams::sync::Mutex;
use quorate_types::ContextError;
use std::any::Any;
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

/// The number of panics by component and call. Clones share their counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Panics(Arc<Mutex<BTreeMap<(String, &'static str), u64>>>);

impl Panics {
    /// Wraps an executor, so that its panics become errors.
    pub(crate) fn guard(
        &self,
        executor: &SharedExecutor,
        counters: &Arc<Counters>,
    ) -> SharedExecutor {
        Arc::new(executor::Guarded::new(executor.clone(), self.clone(), counters.clone()))
    }

    /// The counts so far.
    pub(crate) fn read(&self) -> BTreeMap<(String, &'static str), u64> {
        self.0.lock().clone()
    }

    /// Awaits a call. If it panics, returns the panic's message as the error.
    pub(crate) async fn during<T>(
        &self,
        whose: &str,
        call: &'static str,
        answer: impl Future<Output = T> + Send,
    ) -> Result<T, ContextError> {
        let answered = AssertUnwindSafe(answer).catch_unwind().await;
        answered.map_err(|panic| self.note(whose, call, &*panic).into())
    }

    /// Counts a panic and returns a message that describes it.
    fn note(&self, whose: &str, call: &'static str, panic: &(dyn Any + Send)) -> String {
        let said = panic_message(panic);
        tracing::error!(whose, call, said, "a call has panicked");
        *self.0.lock().entry((whose.to_owned(), call)).or_default() += 1;
        format!("{call} has panicked: {said}")
    }
}
