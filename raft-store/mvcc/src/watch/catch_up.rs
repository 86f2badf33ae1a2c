//! The queue of watchers that have fallen behind the ring, and the task that reads for them.
//!
//! Invariants: one thread reads at a time, however many watchers wait. Clients take turns. A large
//! revision is handed out only when the budget has room for it; others are served meanwhile.

use super::history::{History, Turn};
use super::part::Part;
use super::watchers::Due;
use crate::published::Watched;
use crate::{Charge, ReadBudget};
use futures::channel::{mpsc, oneshot};
use futures::future::{Either, select};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, timeout};
use quorate_store::{Error as Refusal, WatchRequest};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Most jobs that are handed to a thread at once.
const JOBS: usize = 64;
/// After this time without a job, the caches are freed.
const IDLE: Duration = Duration::from_secs(10);

/// What was read for the first watchers of a job, at least for one.
pub(super) type Parts = Vec<Result<Part, Refusal>>;

#[derive(Debug, Default)]
pub(crate) struct CatchUp {
    pub(crate) budget: ReadBudget,
    history: Mutex<History>,
    /// Whether `history` may be that of a state that was replaced.
    is_stale: AtomicBool,
    queue: Mutex<Option<mpsc::UnboundedSender<Job>>>,
}

/// One turn of a set of watchers. Each set has at most one.
#[derive(Debug)]
struct Job {
    state: Weak<dyn Watched>,
    watchers: Vec<(WatchRequest, Due)>,
    answer: oneshot::Sender<Parts>,
    /// The room that it has waited for.
    room: Option<Charge>,
}

impl CatchUp {
    /// Call this when readers see a new state. Does not wait for a read.
    pub(super) fn invalidate(&self) {
        self.is_stale.store(true, Ordering::SeqCst);
    }

    /// Has the history read for some watchers. There is no answer if the member stops.
    pub(super) fn submit(
        &self,
        state: Weak<dyn Watched>,
        watchers: Vec<(WatchRequest, Due)>,
    ) -> oneshot::Receiver<Parts> {
        let (answer, answered) = oneshot::channel();
        let job = Job { state, watchers, answer, room: None };
        let queue = self.queue.lock().clone();
        match queue {
            Some(queue) => drop(queue.unbounded_send(job)),
            // Without the task, nobody could wait for room.
            None => drop(self.run(Job { room: Some(self.budget.charge(0)), ..job })),
        }
        answered
    }

    /// Returns the task that runs all jobs from now on.
    pub(crate) fn serve(self: Arc<Self>, clock: SharedClock) -> impl Future<Output = ()> + Send {
        let (queue, jobs) = mpsc::unbounded();
        *self.queue.lock() = Some(queue);
        async move {
            let (mut jobs, mut waiting) = (jobs.ready_chunks(JOBS), FuturesUnordered::new());
            let mut is_idle = true;
            loop {
                let next = if !waiting.is_empty() {
                    match select(waiting.next(), jobs.next()).await {
                        Either::Left((job, _)) => Some(Vec::from_iter(job)),
                        Either::Right((next, _)) => next,
                    }
                } else if is_idle {
                    jobs.next().await
                } else {
                    timeout(&*clock, IDLE, jobs.next()).await.unwrap_or(Some(Vec::new()))
                };
                let Some(next) = next else { return };
                is_idle = next.is_empty();
                let this = Arc::clone(&self);
                let large = self.budget.read(0, move || this.run_all(next)).await;
                for (job, bytes) in large.unwrap_or_default() {
                    let room = self.budget.reserve(bytes);
                    waiting.push(room.map(move |room| Job { room: Some(room), ..job }));
                }
            }
        }
    }

    fn run_all(&self, jobs: Vec<Job>) -> Vec<(Job, usize)> {
        if jobs.is_empty() {
            *self.history.lock() = History::default();
        }
        jobs.into_iter().filter_map(|job| self.run(job)).collect()
    }

    /// Answers a job, or returns it with the bytes that it has to wait for.
    fn run(&self, job: Job) -> Option<(Job, usize)> {
        let state = job.state.upgrade().filter(|_| !job.answer.is_canceled())?;
        let mut history = self.history.lock_or_reset();
        if self.is_stale.swap(false, Ordering::SeqCst) {
            *history = History::default();
        }
        let (now, mut turn) = (state.published(), Turn::default());
        let parts = job
            .watchers
            .iter()
            .map_while(|(request, due)| history.read(&now, request, *due, &mut turn).transpose());
        let parts = Parts::from_iter(parts);
        let needs_room = turn.bytes > ReadBudget::SMALL_BYTES && job.room.is_none();
        if needs_room && !self.budget.has_room(turn.bytes) {
            return Some((job, turn.bytes));
        }
        // The set may be gone by now.
        drop(job.answer.send(parts));
        None
    }
}
