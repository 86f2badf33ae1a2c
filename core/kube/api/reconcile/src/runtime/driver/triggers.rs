//! Follows [`Reconciler::reconcile_on`](crate::Reconciler::reconcile_on), and opens it again after a failure.

use super::Driver;
use crate::{Backoff, Context, Error, Triggers};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use quorate_seams::Monotonic;
use quorate_types::ObjectKey;
use std::time::Duration;

const REOPEN: Backoff = Backoff { base: Duration::from_secs(1), limit: Duration::from_secs(30) };

/// How long a stream must have lasted for the back-off to be reset. A key does not reset it: a stream may begin with
/// all existing keys, and fail after them every time.
const RESET_AFTER: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Source {
    keys: Option<Triggers>,
    opened_at: Monotonic,
    failures: u32,
}

impl Driver {
    pub(super) fn triggers(&self) -> BoxStream<'_, ObjectKey> {
        stream::unfold(Source::default(), move |source| self.next_trigger(source)).fuse().boxed()
    }

    async fn next_trigger(&self, mut source: Source) -> Option<(ObjectKey, Source)> {
        let (reconciler, seams) = (self.reconciler.name(), self.objects.seams());
        loop {
            let next = async {
                let mut keys = match source.keys.take() {
                    Some(keys) => {
                        // A stream that is always ready must not keep the calls from running.
                        tokio::task::yield_now().await;
                        keys
                    }
                    None => {
                        source.opened_at = seams.clock.now();
                        let cx =
                            Context::new(reconciler, self.cache.snapshot(), self.objects.clone());
                        self.reconciler.reconcile_on(&cx)?
                    }
                };
                let key = keys.try_next().await?;
                // A stream that has ended is dropped here, where a panic is caught.
                source.keys = key.is_some().then_some(keys);
                Ok::<_, Error>(key)
            };
            match self.runner.guard("reconcile_on").stuck_after(Duration::MAX).run_async(next).await
            {
                Ok(Ok(key)) => return Some((key?, source)),
                Ok(Err(error)) => tracing::warn!(reconciler, %error, "reconcile_on failed"),
                Err(_) => self.runner.count_panic(),
            }
            let has_lasted = seams.clock.now() - source.opened_at >= RESET_AFTER;
            source.failures = if has_lasted { 1 } else { source.failures.saturating_add(1) };
            seams.clock.sleep(REOPEN.delay(source.failures, seams.random.next_u64())).await;
        }
    }
}
