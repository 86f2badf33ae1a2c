//! Threads for long work, such as decoding and compression: few, always the same, and with a lower priority than
//! short work.
//!
//! They run beside the threads that answer requests. [`CpuPool`](crate::protocol::flow_control::cpu_pool::CpuPool) limits the jobs so that each
//! finds a free thread.
//!
//! Fixed threads also save memory: an allocator keeps what one thread has allocated and another has freed until the
//! first allocates again. With many threads that each work now and then, long texts would add up.

use quorate_seams::Thread;
use quorate_seams::sync::Mutex;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use tokio::sync::mpsc::error::SendError;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

const NAME: &str = "long-work";
/// Leaves these threads a tenth of a processor if short work keeps all of them busy.
#[cfg(target_os = "linux")]
const NICE: i32 = 10;

type Job = Box<dyn FnOnce() + Send>;

/// The threads, which end when this value is dropped.
#[derive(Debug)]
pub(crate) struct Workers {
    most: usize,
    /// Started with the first job, or with a later one if the system could not start threads before.
    jobs: Mutex<Option<UnboundedSender<Job>>>,
}

impl Workers {
    /// At most this many threads.
    pub(crate) fn new(most: usize) -> Self {
        Self { most, jobs: Mutex::default() }
    }

    /// Runs a function and waits for its result; `None` if it panicked.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let (answer, answered) = oneshot::channel();
        let job: Job = Box::new(move || {
            // The caller may be gone by now.
            if !answer.is_closed() {
                drop(answer.send(work()));
            }
        });
        if let Some(job) = self.give(job) {
            // Runs here, which delays the other tasks of this thread until the work is done.
            do_safely(job);
        }
        answered.await.ok()
    }

    /// Passes a job to the threads. Returns it if there are none and none can be started.
    fn give(&self, job: Job) -> Option<Job> {
        let mut jobs = self.jobs.lock();
        let is_first = jobs.is_none();
        let SendError(job) = match &*jobs {
            Some(jobs) => jobs.send(job).err()?,
            None => SendError(job),
        };
        let SendError(job) = jobs.insert(start(self.most, is_first)).send(job).err()?;
        Some(job)
    }
}

/// Starts as many threads as the system allows. Without any, the returned channel is closed.
fn start(most: usize, is_first: bool) -> UnboundedSender<Job> {
    let (jobs, given) = unbounded_channel();
    let given = Arc::new(tokio::sync::Mutex::new(given));
    for _ in 0..most {
        if let Err(error) = Thread::start(NAME, work(Arc::clone(&given))) {
            // Every later job tries again; only the first failure is logged.
            if is_first {
                tracing::warn!(%error, "cannot start a worker thread");
            }
            break;
        }
    }
    jobs
}

fn do_safely(job: Job) {
    // After a panic, the caller's channel closes without a result.
    drop(catch_unwind(AssertUnwindSafe(job)));
}

async fn work(given: Arc<tokio::sync::Mutex<UnboundedReceiver<Job>>>) {
    give_way();
    loop {
        let job = given.lock().await.recv().await;
        let Some(job) = job else { return };
        do_safely(job);
    }
}

/// Lowers the priority of this thread. On other systems, that would affect the whole process.
#[cfg(target_os = "linux")]
fn give_way() {
    // In a simulation, everything shares this thread.
    if std::thread::current().name() == Some(NAME) {
        // If this fails, short work waits a little longer.
        let _ = rustix::process::nice(NICE);
        quorate_seams::start_blocking_from_runtime();
    }
}

#[cfg(not(target_os = "linux"))]
fn give_way() {}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::thread;
    use tokio::runtime::Handle;

    #[tokio::test]
    async fn long_work_stays_on_the_fixed_worker_threads() {
        let workers = Workers::new(2);
        let panics = (0..4).map(|_| workers.run(|| panic!("as it should")));
        let panicked: Vec<Option<()>> = futures::future::join_all(panics).await;
        assert_eq!(panicked, [None; 4]);
        let work = (0..100).map(|_| workers.run(|| thread::current().id()));
        let ids: Option<Vec<_>> = futures::future::join_all(work).await.into_iter().collect();
        let ids: BTreeSet<String> =
            ids.expect("all have ended").iter().map(|id| format!("{id:?}")).collect();
        assert!((1..=2).contains(&ids.len()), "{ids:?}");
        assert!(!ids.contains(&format!("{:?}", thread::current().id())));
    }

    #[cfg(target_os = "linux")]
    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_thread_that_long_work_starts_has_the_usual_priority() {
        let priority = || rustix::process::getpriority_process(None).ok();
        let (workers, runtime) = (Workers::new(1), Handle::current());
        let both = workers.run(move || {
            let _inside = runtime.enter();
            (priority(), quorate_seams::start_blocking(priority))
        });
        let (own, started) = both.await.expect("nothing panics");
        assert_eq!(started.await, Ok(priority()));
        assert_ne!(own, priority());
    }

    #[tokio::test]
    async fn without_a_thread_the_work_is_done_all_the_same() {
        let workers = Workers::new(0);
        assert_eq!(workers.run(|| 7).await, Some(7));
        assert_eq!(workers.run(|| -> u32 { panic!("as it should") }).await, None);
        assert_eq!(workers.run(|| 8).await, Some(8));
    }
}
