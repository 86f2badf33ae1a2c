//! Runs several tasks as one: when one of them wakes another, that one runs next on the same
//! thread.
//!
//! openraft's core, its state machine and the tasks around them pass each command back and
//! forth several times. As separate tasks, they would go through the scheduler each time, which
//! often wakes another processor for them.
//!
//! Invariants: a task is polled only after it was woken; after a number of rounds, the bundle
//! yields to the other tasks of the runtime. A task with much work may move to a thread that may
//! block; it moves back once it has to wait and is not woken again within moments. A task that
//! panics stops the whole bundle.

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::task::AtomicWaker;
use futures::{FutureExt, Stream};
use quorate_seams::unstable::is_system_thread;
use quorate_seams::{Detached, JoinError, may_block, park_for, spawn_blocking, spawn_detached};
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, Wake, Waker, ready};
use std::thread::{self, Thread};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::coop::has_budget_remaining;

/// Limit of tasks in a bundle: each has a bit.
const MAX_TASKS: usize = 63;
/// Number of rounds after which the bundle yields.
const ROUNDS: usize = 64;
/// The same, from the moment when other tasks wait (see [`yield_soon`]): enough for the
/// bookkeeping after a single write was answered.
const LAST_ROUNDS: usize = 4;
/// Set beside the tasks' bits while the bundle is being polled and needs no waking.
const AWAKE: u64 = 1 << MAX_TASKS;
/// How long a task with much work stays on its blocking thread to wait for more. Under load, more
/// arrives within this time, and moving back and forth would wake other threads several times.
const LINGER: Duration = Duration::from_millis(2);

thread_local! {
    /// Collects the tasks that this thread spawns; `None` if they are spawned on the runtime.
    static SPAWNED: RefCell<Option<Vec<BoxFuture<'static, ()>>>> = const { RefCell::new(None) };
    /// Whether other tasks wait for the end of this poll; see [`yield_soon`].
    static YIELD_SOON: Cell<bool> = const { Cell::new(false) };
    /// Where the task that this thread is polling runs.
    static POLL_SITE: Cell<PollSite> = const { Cell::new(PollSite::Unbundled) };
    /// Whether that task has asked to move to a thread that may block.
    static MOVE_REQUESTED: Cell<bool> = const { Cell::new(false) };
    /// Whether it has had much work on that thread since it last waited.
    static BUSY: Cell<bool> = const { Cell::new(false) };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PollSite {
    /// It belongs to no bundle.
    Unbundled,
    /// On the async thread, with the other tasks of its bundle.
    InBundle,
    /// On a thread that may block.
    BlockingThread,
}

/// Called by a task that has just woken a task outside the bundle. The runtime leaves that one to
/// the current thread for a while, so it waits until the bundle yields.
pub(crate) fn yield_soon() {
    YIELD_SOON.set(true);
}

/// Whether the current task may wait for a disk: nothing outside its bundle would have to wait with
/// it.
pub(crate) fn may_wait_for_disk() -> bool {
    !is_system_thread() && (POLL_SITE.get() != PollSite::InBundle || !YIELD_SOON.get())
}

/// Moves the calling task to a thread that may block. It stays there until it has to wait for
/// something that does not arrive within moments, so further work needs no other thread, however
/// much there is. Returns `false`, without any effect, if the task belongs to no bundle.
pub(crate) async fn move_to_blocking_thread() -> bool {
    poll_fn(|_| match POLL_SITE.get() {
        PollSite::Unbundled => Poll::Ready(false),
        PollSite::InBundle => {
            MOVE_REQUESTED.set(true);
            Poll::Pending
        }
        PollSite::BlockingThread => {
            BUSY.set(true);
            Poll::Ready(true)
        }
    })
    .await
}

/// Runs the tasks that `start` spawns as one bundle.
pub(crate) fn bundled<T>(start: impl FnOnce() -> T) -> T {
    // Not always in the simulation: separate tasks can interleave in more ways.
    if !may_block() {
        return start();
    }
    let (started, tasks) = gather(start);
    drop(spawn_detached(Bundle::new(tasks)));
    started
}

/// Returns the stream that `start` creates, which also runs the tasks that `start` spawns: they are
/// polled together with the stream and end with it.
pub(crate) fn stream_with_tasks<S>(start: impl FnOnce() -> S) -> BoxStream<'static, S::Item>
where
    S: Stream + Send + 'static,
{
    let (items, mut tasks) = gather(start);
    let mut items = Box::pin(items);
    Box::pin(stream::poll_fn(move |cx| {
        tasks.retain_mut(|task| task.poll_unpin(cx).is_pending());
        items.as_mut().poll_next(cx)
    }))
}

/// Calls `start`; returns its result and the tasks that it spawned.
fn gather<T>(start: impl FnOnce() -> T) -> (T, Vec<Task>) {
    SPAWNED.set(Some(Vec::new()));
    let started = start();
    (started, SPAWNED.take().unwrap_or_default())
}

/// Spawns a task, which continues if the handle is dropped.
pub(crate) fn spawn<F>(future: F) -> Spawned<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    let has_room = |tasks: &Option<Vec<_>>| tasks.as_ref().is_some_and(|it| it.len() < MAX_TASKS);
    if !SPAWNED.with_borrow(has_room) {
        return Spawned::Detached(spawn_detached(future));
    }
    let (end, ended) = oneshot::channel();
    let task = async move {
        // The handle may have been dropped.
        match AssertUnwindSafe(future).catch_unwind().await {
            Ok(output) => drop(end.send(Ok(output))),
            Err(panic) => {
                drop(end.send(Err(JoinError::Panicked(message(&*panic)))));
                resume_unwind(panic);
            }
        }
    };
    SPAWNED.with_borrow_mut(|tasks| {
        if let Some(tasks) = tasks {
            tasks.push(task.boxed());
        }
    });
    Spawned::Bundled(ended)
}

fn message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    text.unwrap_or_else(|| "without a message".to_owned())
}

/// The handle of a spawned task; awaiting it returns the task's result.
pub(crate) enum Spawned<T> {
    Detached(Detached<T>),
    Bundled(oneshot::Receiver<Result<T, JoinError>>),
}

impl<T> Future for Spawned<T> {
    type Output = Result<T, JoinError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match self.get_mut() {
            Self::Detached(task) => task.poll_unpin(cx),
            Self::Bundled(ended) => ended.poll_unpin(cx).map(|ended| {
                let other = || JoinError::Panicked("a task that ran with it panicked".to_owned());
                ended.unwrap_or_else(|_| Err(other()))
            }),
        }
    }
}

/// Several tasks that run as one.
struct Bundle {
    /// `None` for tasks that have ended.
    tasks: Vec<Option<(BundledTask, Waker)>>,
    woken: Arc<Woken>,
}

type Task = BoxFuture<'static, ()>;

/// A task of a bundle.
enum BundledTask {
    Async(Task),
    /// The thread returns the task, unless it has ended there.
    Blocking(BoxFuture<'static, Option<Option<Task>>>),
}

impl BundledTask {
    fn poll(&mut self, waker: &Waker) -> Poll<()> {
        loop {
            match self {
                Self::Async(task) => {
                    let polled = poll_at(PollSite::InBundle, task, waker);
                    if !MOVE_REQUESTED.take() || polled.is_ready() {
                        return polled;
                    }
                    let task = std::mem::replace(task, std::future::pending().boxed());
                    *self = Self::Blocking(spawn_blocking(move || poll_while_woken(task)).boxed());
                }
                Self::Blocking(thread) => {
                    let left = ready!(thread.poll_unpin(&mut Context::from_waker(waker)));
                    match left {
                        // Polled again, so that it registers the waker of the bundle.
                        Some(Some(task)) => *self = Self::Async(task),
                        Some(None) => return Poll::Ready(()),
                        None => resume_unwind(Box::new("a task panicked on its own thread")),
                    }
                }
            }
        }
    }
}

fn poll_at(site: PollSite, task: &mut Task, waker: &Waker) -> Poll<()> {
    /// Restores the place, also after a panic.
    struct Restore(PollSite);
    impl Drop for Restore {
        fn drop(&mut self) {
            POLL_SITE.set(self.0);
        }
    }
    let _restore = Restore(POLL_SITE.replace(site));
    task.as_mut().poll(&mut Context::from_waker(waker))
}

/// Polls a task as long as it has work; returns it once it has to wait.
fn poll_while_woken(mut task: Task) -> Option<Task> {
    let woken =
        Arc::new(BlockingWaker { woken: AtomicBool::new(false), thread: thread::current() });
    let waker = Waker::from(Arc::clone(&woken));
    while poll_at(PollSite::BlockingThread, &mut task, &waker).is_pending() {
        let goes_on = woken.take() || BUSY.take() && woken.is_woken_soon();
        if !goes_on {
            return Some(task);
        }
    }
    None
}

/// The waker of a task on its own thread.
struct BlockingWaker {
    woken: AtomicBool,
    thread: Thread,
}

impl BlockingWaker {
    fn take(&self) -> bool {
        self.woken.swap(false, Ordering::AcqRel)
    }

    /// Waits briefly for the task to be woken; returns whether it was.
    fn is_woken_soon(&self) -> bool {
        // If it was woken while it ran, the first wait returns at once.
        (0..2).any(|_| {
            park_for(LINGER);
            self.take()
        })
    }
}

impl Wake for BlockingWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.woken.store(true, Ordering::Release);
        self.thread.unpark();
    }
}

struct Woken {
    /// A bit for each task that was woken and not polled since, and [`AWAKE`].
    bits: AtomicU64,
    bundle: AtomicWaker,
}

/// Wakes one task.
struct WakeOne {
    woken: Arc<Woken>,
    bit: u64,
}

impl Wake for WakeOne {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        // Otherwise, the bundle is being polled, or was already woken for another task.
        if self.woken.bits.fetch_or(self.bit, Ordering::AcqRel) == 0 {
            self.woken.bundle.wake();
        }
    }
}

impl Bundle {
    fn new(tasks: Vec<Task>) -> Self {
        let all = (1 << tasks.len()) - 1;
        let woken = Arc::new(Woken { bits: AtomicU64::new(all), bundle: AtomicWaker::new() });
        let with_waker = |(at, task): (usize, Task)| {
            let one = WakeOne { woken: Arc::clone(&woken), bit: 1 << at };
            Some((BundledTask::Async(task), Waker::from(Arc::new(one))))
        };
        let tasks = tasks.into_iter().enumerate().map(with_waker).collect();
        Self { tasks, woken }
    }

    /// Polls the tasks whose bits are set.
    fn round(&mut self, bits: u64) {
        for (at, slot) in self.tasks.iter_mut().enumerate() {
            if bits & 1 << at != 0
                && let Some((task, waker)) = slot
                && task.poll(waker).is_ready()
            {
                *slot = None;
            }
        }
    }
}

impl Future for Bundle {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let woken = Arc::clone(&self.woken);
        woken.bundle.register(cx.waker());
        YIELD_SOON.set(false);
        let mut last_rounds = 0;
        for _ in 0..ROUNDS {
            let bits = woken.bits.swap(AWAKE, Ordering::AcqRel) & !AWAKE;
            if bits != 0 {
                self.round(bits);
                if self.tasks.iter().all(Option::is_none) {
                    return Poll::Ready(());
                }
            } else if woken
                .bits
                .compare_exchange(AWAKE, 0, Ordering::AcqRel, Ordering::Acquire)
                .is_ok()
            {
                return Poll::Pending;
            }
            last_rounds += usize::from(YIELD_SOON.get());
            if last_rounds == LAST_ROUNDS || !has_budget_remaining() {
                break;
            }
        }
        // Tasks that were woken but not polled continue after the other tasks of the runtime.
        if woken.bits.fetch_and(!AWAKE, Ordering::AcqRel) != AWAKE {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proposals::yield_now;
    use futures::StreamExt;
    use tokio::sync::mpsc;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn tasks_wake_each_other_are_woken_from_outside_and_end_by_themselves() {
        let (ask, mut asked) = mpsc::channel::<u32>(1);
        let (pass, mut passed) = mpsc::channel::<u32>(1);
        let (answer, mut answered) = mpsc::channel::<u32>(1);
        let (first, second) = bundled(|| {
            let first = spawn(async move {
                while let Some(number) = asked.recv().await {
                    pass.send(number + 1).await.unwrap();
                }
                "first"
            });
            let second = spawn(async move {
                while let Some(number) = passed.recv().await {
                    answer.send(number * 2).await.unwrap();
                }
                "second"
            });
            (first, second)
        });
        assert!(matches!((&first, &second), (Spawned::Bundled(_), Spawned::Bundled(_))));
        for number in 0..10_000 {
            ask.send(number).await.unwrap();
            assert_eq!(answered.recv().await, Some((number + 1) * 2));
        }
        drop(ask);
        assert_eq!((first.await, second.await), (Ok("first"), Ok("second")));
        assert!(matches!(spawn(async {}), Spawned::Detached(_)), "later ones are by themselves");
    }

    #[test]
    fn a_stream_runs_its_tasks_without_a_runtime() {
        let (pass, passed) = mpsc::channel::<u32>(1);
        let numbers = stream_with_tasks(|| {
            drop(spawn(async move {
                for number in 0..100 {
                    pass.send(number).await.unwrap();
                }
            }));
            stream::unfold(passed, async |mut passed| Some((passed.recv().await?, passed)))
        });
        let all = numbers.collect::<Vec<_>>().now_or_never();
        assert_eq!(all, Some((0..100).collect()));
    }

    #[tokio::test]
    async fn a_task_that_always_has_work_leaves_room_for_others() {
        let busy: Spawned<()> = bundled(|| {
            spawn(async {
                loop {
                    yield_now().await;
                }
            })
        });
        let other = spawn_detached(async { "had its turn" });
        assert_eq!(other.await, Ok("had its turn"));
        drop(busy);
    }

    #[tokio::test]
    async fn no_task_may_block_while_an_answered_caller_waits() {
        let (ask, mut asked) = mpsc::channel::<oneshot::Sender<bool>>(1);
        let task = bundled(|| {
            spawn(async move {
                while let Some(answer) = asked.recv().await {
                    let before = may_wait_for_disk();
                    yield_soon();
                    answer.send(before && !may_wait_for_disk()).unwrap();
                }
            })
        });
        for _ in 0..3 {
            let (answer, answered) = oneshot::channel();
            ask.send(answer).await.unwrap();
            assert_eq!(answered.await, Ok(true), "each turn begins anew");
        }
        drop(ask);
        assert_eq!(task.await, Ok(()));
        yield_soon();
        assert!(may_wait_for_disk(), "this task keeps nobody waiting");
    }

    #[tokio::test]
    async fn an_answered_caller_runs_while_the_bundle_has_more_work() {
        let (answer, answered) = oneshot::channel();
        let rounds = Arc::new(AtomicU64::new(0));
        let count = Arc::clone(&rounds);
        let asks = spawn_detached(async move {
            answered.await.unwrap();
            rounds.load(Ordering::Relaxed)
        });
        // By then, the other task waits.
        tokio::task::yield_now().await;
        let busy: Spawned<()> = bundled(|| {
            spawn(async move {
                answer.send(()).unwrap();
                yield_soon();
                loop {
                    count.fetch_add(1, Ordering::Relaxed);
                    yield_now().await;
                }
            })
        });
        let rounds = asks.await.unwrap();
        assert!(rounds <= LAST_ROUNDS as u64, "{rounds} rounds before that");
        drop(busy);
    }

    #[test]
    fn a_busy_task_lingers_on_its_blocking_thread() {
        let (hand, wakers) = std::sync::mpsc::channel::<Waker>();
        let wakes = thread::spawn(move || wakers.into_iter().for_each(Waker::wake));
        let stays = |_: &usize| {
            let hand = hand.clone();
            let task = async move {
                move_to_blocking_thread().await;
                let mut waited = false;
                poll_fn(move |cx| {
                    if std::mem::replace(&mut waited, true) {
                        return Poll::Ready(());
                    }
                    hand.send(cx.waker().clone()).unwrap();
                    Poll::Pending
                })
                .await;
            };
            poll_while_woken(task.boxed()).is_none()
        };
        // On a busy machine, some are woken too late.
        let stayed = (0..100).filter(stays).count();
        drop(hand);
        wakes.join().unwrap();
        assert!(stayed > 50, "{stayed} of 100");
    }

    /// With a single runtime thread, a blocked task would deadlock the test.
    #[tokio::test]
    async fn a_task_blocks_nobody_where_it_may_block_and_comes_back_to_wait() {
        let (let_go, go_on) = std::sync::mpsc::channel();
        let (first, second) = bundled(|| {
            let first = spawn(async move {
                assert!(move_to_blocking_thread().await);
                go_on.recv().unwrap();
                yield_now().await;
                assert!(move_to_blocking_thread().await, "it had nothing to wait for");
                // Wakes nothing, so the bundle has to poll the task again by itself.
                let back = |_: &mut Context<'_>| match POLL_SITE.get() {
                    PollSite::InBundle => Poll::Ready("back"),
                    _ => Poll::Pending,
                };
                poll_fn(back).await
            });
            (first, spawn(async move { let_go.send(()).unwrap() }))
        });
        assert_eq!((first.await, second.await), (Ok("back"), Ok(())));
        assert!(!move_to_blocking_thread().await, "this task is in no bundle");
    }

    #[tokio::test]
    async fn a_panic_reaches_all_join_handles() {
        for apart in [false, true] {
            let panics = async move {
                if apart {
                    move_to_blocking_thread().await;
                }
                panic!("oh")
            };
            let (beside, panics) = bundled(|| (spawn(std::future::pending::<()>()), spawn(panics)));
            let panicked: Result<(), _> = panics.await;
            assert_eq!(panicked, Err(JoinError::Panicked("oh".to_owned())));
            assert!(matches!(beside.await, Err(JoinError::Panicked(_))));
        }
    }
}
