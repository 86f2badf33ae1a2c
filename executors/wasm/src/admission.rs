//! Decides when a request gets an instance. Requests wait in order, for a place and for memory.
//!
//! Invariant: probes have places and memory of their own, so that open responses do not starve them.
//!
//! A request of a guest to its own task must not wait behind those that wait for it. So each depth of
//! such self-requests has its own queue and a spare place, and a request leaves the memory of one
//! instance free for each greater depth that the task has reached.

use crate::calls::MAX_DEPTH;
use crate::guest::setting;
use crate::handler::Instance;
use crate::limiter::{Claim, Limiter, TaskMemory};
use crate::reuse::IdleInstances;
use hyper::{Request, header};
use quorate_executor::TaskConfig;
use quorate_seams::SharedClock;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};
use wasmtime::error::Context as _;

/// The variable of a container that lowers the number of requests that it answers at a time.
const MAX_REQUESTS: &str = "QUORATE_MAX_REQUESTS";
/// A container has at most three probes.
const MAX_PROBES: usize = 3;
/// After this time at the head of the queue, a request makes do with less memory.
const OVERDUE_AFTER: Duration = Duration::from_secs(1);
/// After being overdue this often, it may take the memory that is kept for deeper self-requests.
const MAX_OVERDUE: usize = 5;

/// The queue of one task.
pub(crate) struct Admission {
    requests: Semaphore,
    probes: Semaphore,
    /// Without their leading slash and their query.
    probe_paths: Vec<String>,
    /// One place for each depth from 1.
    spare_places: [Semaphore; MAX_DEPTH],
    /// For each depth, held by the request that is next to get memory.
    heads: [Mutex<()>; MAX_DEPTH + 1],
    /// The greatest depth that a request has had.
    deepest: AtomicUsize,
    memory: Arc<TaskMemory>,
    pub(crate) idle: IdleInstances,
    clock: SharedClock,
}

/// Where a request runs.
pub(crate) enum Admitted {
    Reused(Box<Instance>),
    New(Limiter),
}

impl Admission {
    /// `max_requests` is the most that the node allows.
    pub(crate) fn new(
        spec: &TaskConfig,
        max_requests: usize,
        memory: Arc<TaskMemory>,
        clock: SharedClock,
    ) -> wasmtime::Result<Self> {
        let asked = setting(spec, MAX_REQUESTS)
            .map_or(Ok(NonZeroU16::MAX), str::parse::<NonZeroU16>)
            .with_context(|| format!("{MAX_REQUESTS} must be a number from 1 to 65535"))?;
        Ok(Self {
            requests: Semaphore::new(max_requests.clamp(1, asked.get().into())),
            probes: Semaphore::new(MAX_PROBES),
            probe_paths: spec.probe_paths.iter().map(|path| bare(path).to_owned()).collect(),
            spare_places: std::array::from_fn(|_| Semaphore::new(1)),
            heads: std::array::from_fn(|_| Mutex::new(())),
            deepest: AtomicUsize::new(0),
            idle: IdleInstances::new(spec, clock.clone())?,
            memory,
            clock,
        })
    }

    /// Whoever imitates a probe gets no more than the probe's own response.
    pub(crate) fn is_probe<B>(&self, request: &Request<B>) -> bool {
        let agent = request.headers().get(header::USER_AGENT);
        agent.is_some_and(|agent| agent.as_bytes().starts_with(TaskConfig::PROBE_AGENT.as_bytes()))
            && self.probe_paths.iter().any(|path| path == bare(request.uri().path()))
    }

    /// Waits until fewer than the maximum number of requests are being answered.
    pub(crate) async fn place(
        &self,
        is_probe: bool,
        depth: usize,
    ) -> wasmtime::Result<SemaphorePermit<'_>> {
        let places = if is_probe { &self.probes } else { &self.requests };
        if depth == 0 {
            return Ok(places.acquire().await?);
        }
        let place = tokio::select! {
            biased;
            place = places.acquire() => place,
            place = self.spare_places[depth - 1].acquire() => place,
        };
        Ok(place?)
    }

    /// Waits for an idle instance, or for the memory of a new one.
    pub(crate) async fn room(&self, is_probe: bool, depth: usize) -> Admitted {
        if depth > 0 {
            self.deepest.fetch_max(depth, Ordering::Relaxed);
        }
        let usual = if is_probe { Claim::Probe } else { Claim::Request };
        // If all requests queued, two that meet by chance would make each later one wait for its predecessor's thread.
        if !self.memory.is_awaited()
            && let Some(room) = self.try_room(usual, depth, is_probe)
        {
            return room;
        }
        let mut changes = self.memory.changes();
        let _head = if is_probe { None } else { Some(self.heads[depth].lock().await) };
        let mut claim = usual;
        let mut overdue = None;
        let mut times_overdue = 0;
        loop {
            let takes_all = is_probe || (claim == Claim::Overdue && times_overdue >= MAX_OVERDUE);
            if let Some(room) = self.try_room(claim, depth, takes_all) {
                return room;
            }
            let timer = overdue.get_or_insert_with(|| self.clock.sleep(OVERDUE_AFTER));
            claim = tokio::select! {
                _ = changes.changed() => usual,
                () = timer, if !is_probe => Claim::Overdue,
            };
            if claim == Claim::Overdue {
                overdue = None;
                times_overdue += 1;
            }
        }
    }

    /// With `takes_all`, no memory is left for deeper self-requests.
    fn try_room(&self, claim: Claim, depth: usize, takes_all: bool) -> Option<Admitted> {
        if let Some(instance) = self.idle.take() {
            return Some(Admitted::Reused(instance));
        }
        let deeper = self.deepest.load(Ordering::Relaxed).saturating_sub(depth);
        self.memory.reserve(claim, if takes_all { 0 } else { deeper }).map(Admitted::New)
    }

    /// Takes back an instance that has answered its request.
    pub(crate) fn finish(&self, instance: Box<Instance>, may_reuse: bool) {
        let bytes = instance.limiter().bytes();
        if may_reuse && !instance.limiter().is_probe() {
            self.idle.offer(instance);
        }
        self.memory.record_request(bytes);
    }
}

fn bare(path: &str) -> &str {
    path.split_once('?').map_or(path, |(path, _)| path).trim_start_matches('/')
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use quorate_executor::TaskId;
    use quorate_seams::ManualClock;
    use quorate_types::Uid;
    use std::pin::pin;
    use wasmtime::ResourceLimiterAsync;

    /// The queue of a task whose memory holds four instances.
    async fn admission() -> Admission {
        let id = TaskId { pod: Uid::from_random(1), name: "main".to_owned(), attempt: 0 };
        let mut spec = TaskConfig::new(id, "", "/nowhere");
        spec.resources.memory_bytes = Some(100);
        let clock: SharedClock = ManualClock::new();
        let memory = TaskMemory::new(&spec, Arc::clone(&clock));
        memory.limiter().memory_growing(0, 25, None).await.unwrap();
        memory.record_request(25);
        Admission::new(&spec, 1, memory, clock).unwrap()
    }

    #[tokio::test]
    async fn a_new_request_does_not_overtake_one_that_waits_for_memory() {
        let admission = admission().await;
        let running = [(); 4].map(|()| admission.room(false, 0).now_or_never().unwrap());
        let mut waiting = pin!(admission.room(false, 0));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(running);
        assert!(admission.room(false, 0).now_or_never().is_none());
        assert!(waiting.now_or_never().is_some());
    }

    #[tokio::test]
    async fn self_requests_pass_a_burst_that_has_filled_the_queue() {
        let admission = admission().await;
        let admit = |depth| {
            let place = admission.place(false, depth).now_or_never().unwrap().unwrap();
            (place, admission.room(false, depth).now_or_never().unwrap())
        };
        drop([0, 1, 2].map(admit));

        let _first = admit(0);
        let _second = admission.room(false, 0).now_or_never().unwrap();
        let mut third = pin!(admission.room(false, 0));
        assert!(third.as_mut().now_or_never().is_none(), "the rest is kept for self-requests");
        let _inner = admit(1);
        assert!(admission.room(false, 1).now_or_never().is_none());
        let _innermost = admit(2);
    }
}
