//! Keeps instances between requests, for tasks that ask for it.
//!
//! Invariants: an instance never leaves its task, and counts towards its memory limit while it
//! waits. One that has failed or was interrupted is not kept.

use crate::guest::setting;
use crate::handler::Instance;
use crate::limiter::TaskMemory;
use quorate_executor::TaskConfig;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use std::collections::VecDeque;
use std::num::NonZeroU64;
use std::time::Duration;
use tokio::sync::Notify;
use wasmtime::error::Context as _;

/// The variable of a container that says how many requests an instance may answer.
const REQUESTS_PER_INSTANCE: &str = "QUORATE_REQUESTS_PER_INSTANCE";

/// How long an instance waits for another request. It holds a place in the node's pool.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The instances of one task that wait for a request.
pub(crate) struct IdleInstances {
    max_requests: NonZeroU64,
    /// Each with the time at which it expires, the earliest first.
    waiting: Mutex<VecDeque<(Monotonic, Box<Instance>)>>,
    added: Notify,
    clock: SharedClock,
}

impl IdleInstances {
    pub(crate) fn new(spec: &TaskConfig, clock: SharedClock) -> wasmtime::Result<Self> {
        let max_requests = setting(spec, REQUESTS_PER_INSTANCE)
            .map_or(Ok(NonZeroU64::MIN), str::parse::<NonZeroU64>)
            .with_context(|| format!("{REQUESTS_PER_INSTANCE} must be a positive number"))?;
        Ok(Self { max_requests, waiting: Mutex::default(), added: Notify::new(), clock })
    }

    /// The instance that was used last, so that those left over from a burst expire.
    pub(crate) fn take(&self) -> Option<Box<Instance>> {
        if self.max_requests == NonZeroU64::MIN {
            return None;
        }
        self.waiting.lock().pop_back().map(|(_, instance)| instance)
    }

    /// Keeps an instance if it may answer another request.
    pub(crate) fn offer(&self, mut instance: Box<Instance>) {
        if instance.requests < self.max_requests.get() && !instance.owes_a_response() {
            self.waiting.lock().push_back((self.clock.now() + IDLE_TIMEOUT, instance));
            self.added.notify_one();
        }
    }

    /// Drops instances as they expire, or when a request lacks memory. Never returns, and does not
    /// wake up without any.
    pub(crate) async fn expire(&self, memory: &TaskMemory) {
        loop {
            let next = self.waiting.lock().front().map(|(expiry, _)| *expiry);
            match next {
                Some(expiry) => tokio::select! {
                    () = self.clock.sleep_until(expiry) => {}
                    () = memory.shortage() => self.waiting.lock().clear(),
                },
                None => self.added.notified().await,
            }
            let now = self.clock.now();
            self.waiting.lock().retain(|(expiry, _)| *expiry > now);
        }
    }
}
