//! The scheduler of a world: its tasks, timers and hosts, and which task is polled next.
//!
//! Invariant: no future and no waker is dropped, polled or woken under the lock, except wakers of
//! timers, which only put a task on a list.

use super::clock::HostClock;
use super::context::Entered;
use super::model::{Choice, Host, Latency, Panicked, Stuck};
use super::timer::TimerKey;
use super::waker::TaskWaker;
use crate::sync::Mutex;
use futures::future::BoxFuture;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// The future that [`super::World::block_on`] runs.
const MAIN: u64 = 0;

/// See the module; all parts of a world share it.
pub(crate) struct Scheduler {
    state: Mutex<SchedulerState>,
    woken: Mutex<Vec<u64>>,
}

/// Hashes task ids, which are sequential.
#[derive(Default)]
struct TaskHasher(u64);

impl Hasher for TaskHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u64(u64::from(*byte)));
    }

    fn write_u64(&mut self, number: u64) {
        self.0 = (self.0 ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
}

struct TaskSlot {
    host: Host,
    /// `None` while it is polled.
    future: Option<BoxFuture<'static, ()>>,
    waker: Arc<TaskWaker>,
    aborted: bool,
}

#[derive(Default)]
pub(super) struct HostState {
    pub(super) paused: bool,
    pub(super) halted: bool,
    /// Its tasks are being dropped: new ones are dropped at once.
    pub(super) dying: bool,
    /// Tasks that would run if the host did.
    held: Vec<u64>,
    pub(super) clock: HostClock,
    pub(super) latency: Latency,
    /// While its disk is stalled, the threads that wait for it.
    pub(super) stalled: Option<Vec<Waker>>,
}

pub(super) struct SchedulerState {
    pub(super) now: u64,
    /// The time that the running poll has spent on computing. Only that poll sees it on its clock.
    pub(super) spent: Duration,
    random: u64,
    next_task: u64,
    next_timer: u64,
    /// A hash map, because each poll looks up its task twice.
    tasks: HashMap<u64, TaskSlot, BuildHasherDefault<TaskHasher>>,
    ready: VecDeque<u64>,
    /// Room for the tasks that were woken by a poll.
    woken: Vec<u64>,
    pub(super) timers: BTreeMap<TimerKey, Waker>,
    hosts: BTreeMap<Host, HostState>,
    pub(super) choice: Choice,
    pub(super) slack: u64,
    pub(super) budget: u64,
    pub(super) hash: u64,
    pub(super) polls: u64,
    pub(super) panics: Vec<Panicked>,
}

/// A task that is about to be polled.
pub(super) struct ScheduledTask {
    id: u64,
    host: Host,
    future: BoxFuture<'static, ()>,
    waker: Arc<TaskWaker>,
    aborted: bool,
}

/// What happens next in the world.
pub(super) enum Next {
    Main,
    Task(ScheduledTask),
    /// Time has passed.
    TimePassed,
}

impl Scheduler {
    pub(super) fn new(seed: u64) -> Arc<Self> {
        let state = SchedulerState {
            now: 0,
            spent: Duration::ZERO,
            random: seed,
            next_task: MAIN + 1,
            next_timer: 0,
            tasks: HashMap::default(),
            ready: VecDeque::new(),
            woken: Vec::new(),
            timers: BTreeMap::new(),
            hosts: BTreeMap::new(),
            choice: Choice::default(),
            slack: 0,
            budget: u64::MAX,
            hash: seed,
            polls: 0,
            panics: Vec::new(),
        };
        Arc::new(Self { state: Mutex::new(state), woken: Mutex::default() })
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, SchedulerState> {
        self.state.lock()
    }

    pub(super) fn now(&self) -> Duration {
        Duration::from_nanos(self.lock().now)
    }

    /// The host's clock, in nanoseconds.
    pub(crate) fn local_now(&self, host: Host) -> u64 {
        self.lock().local_now(host)
    }

    /// The next number of the world's own random stream.
    pub(crate) fn draw(&self) -> u64 {
        self.lock().draw()
    }

    /// How long a piece of blocking work of the host takes.
    pub(crate) fn draw_latency(&self, host: Host) -> Duration {
        let mut state = self.lock();
        let Latency { min, max } = state.host(host).latency;
        let spread = u64::try_from((max.saturating_sub(min)).as_nanos()).unwrap_or(0);
        min + Duration::from_nanos(state.draw() % (spread + 1))
    }

    /// Takes the time that the running poll has spent on computing.
    pub(crate) fn take_spent(&self) -> Duration {
        std::mem::take(&mut self.lock().spent)
    }

    pub(crate) fn is_stalled(&self, host: Host) -> bool {
        self.lock().host(host).stalled.is_some()
    }

    /// Ready unless the host's disk is stalled.
    pub(crate) fn poll_disk(&self, host: Host, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        let Some(waiting) = &mut state.host(host).stalled else { return Poll::Ready(()) };
        waiting.push(cx.waker().clone());
        Poll::Pending
    }

    pub(super) fn hosts(&self) -> Vec<Host> {
        let state = self.lock();
        let mut hosts: Vec<Host> = state.tasks.values().map(|slot| slot.host).collect();
        hosts.sort_unstable();
        hosts.dedup();
        hosts
    }

    /// The waker of the future that is run to its end; it is woken already.
    pub(super) fn main_waker(self: &Arc<Self>) -> Arc<TaskWaker> {
        self.woken(MAIN);
        let queued = AtomicBool::new(true);
        Arc::new(TaskWaker { id: MAIN, scheduler: Arc::downgrade(self), queued })
    }

    pub(super) fn woken(&self, id: u64) {
        self.woken.lock().push(id);
    }

    pub(super) fn panicked(&self, host: Host, message: String) {
        self.lock().panics.push(Panicked { host, message });
    }

    pub(super) fn start(self: &Arc<Self>, host: Host, future: BoxFuture<'static, ()>) -> u64 {
        let mut state = self.lock();
        let id = state.next_task;
        state.next_task += 1;
        if state.host(host).dying {
            drop(state);
            drop(future);
            return id;
        }
        let (scheduler, queued) = (Arc::downgrade(self), AtomicBool::new(true));
        let waker = Arc::new(TaskWaker { id, scheduler, queued });
        state.tasks.insert(id, TaskSlot { host, future: Some(future), waker, aborted: false });
        drop(state);
        self.woken(id);
        id
    }

    pub(super) fn abort(&self, id: u64) {
        if let Some(slot) = self.lock().tasks.get_mut(&id) {
            slot.aborted = true;
        } else {
            return;
        }
        self.woken(id);
    }

    pub(super) fn has(&self, id: u64) -> bool {
        self.lock().tasks.contains_key(&id)
    }

    /// Chooses the next task, or advances time.
    pub(super) fn next(&self) -> Result<Next, Stuck> {
        let mut state = self.lock();
        {
            let mut woken = self.woken.lock();
            std::mem::swap(&mut *woken, &mut state.woken);
        }
        state.spent = Duration::ZERO;
        state.make_ready();
        while let Some(id) = state.choose() {
            if id == MAIN {
                state.count(MAIN, Host::HARNESS)?;
                return Ok(Next::Main);
            }
            if let Some(task) = state.take_task(id) {
                state.count(id, task.host)?;
                return Ok(Next::Task(task));
            }
        }
        let due = state.advance_time()?;
        drop(state);
        for waker in due {
            waker.wake();
        }
        Ok(Next::TimePassed)
    }

    pub(super) fn poll(self: &Arc<Self>, task: ScheduledTask) {
        let ScheduledTask { id, host, mut future, waker, aborted } = task;
        let _entered = Entered::new(self, host);
        if aborted {
            self.lock().tasks.remove(&id);
            return drop(future);
        }
        waker.queued.store(false, Ordering::Relaxed);
        let waker = Waker::from(waker);
        let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
        let mut state = self.lock();
        let ended = polled == Poll::Ready(());
        match state.tasks.get_mut(&id) {
            Some(slot) if !ended => slot.future = Some(future),
            _ => {
                let slot = state.tasks.remove(&id);
                drop(state);
                drop((slot, future));
            }
        }
    }
}

impl SchedulerState {
    pub(super) fn host(&mut self, host: Host) -> &mut HostState {
        self.hosts.entry(host).or_default()
    }

    pub(super) fn local_now(&mut self, host: Host) -> u64 {
        let spent = u64::try_from(self.spent.as_nanos()).unwrap_or(u64::MAX);
        let now = self.now.saturating_add(spent);
        self.host(host).clock.local(now)
    }

    pub(super) fn set_drift(&mut self, host: Host, ppm: i64) {
        let now = self.now;
        self.host(host).clock.set_drift(now, ppm);
    }

    pub(super) fn set_timer(&mut self, host: Host, local: u64, waker: &Waker) -> TimerKey {
        let slack = if self.slack == 0 { 0 } else { self.draw() % self.slack };
        let due = self.host(host).clock.world(local).max(self.now + 1).saturating_add(slack);
        self.next_timer += 1;
        let key = (due, self.next_timer);
        self.timers.insert(key, waker.clone());
        key
    }

    pub(super) fn resume(&mut self, host: Host) {
        let state = self.host(host);
        state.paused = false;
        let held = std::mem::take(&mut state.held);
        self.ready.extend(held);
    }

    pub(super) fn take_tasks(&mut self, host: Host) -> Vec<BoxFuture<'static, ()>> {
        let mut ids: Vec<u64> =
            self.tasks.iter().filter(|(_, slot)| slot.host == host).map(|(id, _)| *id).collect();
        ids.sort_unstable();
        self.host(host).held.clear();
        ids.into_iter().filter_map(|id| self.tasks.remove(&id)?.future).collect()
    }

    pub(super) fn note(&mut self, fact: u64) {
        let mixed = (self.hash.rotate_left(5) ^ fact).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.hash = mixed ^ (mixed >> 29);
    }

    /// SplitMix64, as [`crate::SeededRandom`].
    pub(super) fn draw(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.random;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    fn count(&mut self, id: u64, host: Host) -> Result<(), Stuck> {
        self.polls += 1;
        if self.polls > self.budget {
            let now = Duration::from_nanos(self.now);
            return Err(Stuck::Busy { now, polls: self.polls });
        }
        self.note(id ^ (u64::from(host.0) << 48));
        self.note(self.now);
        Ok(())
    }

    /// Puts the woken tasks into the queue by their age.
    fn make_ready(&mut self) {
        self.woken.sort_unstable();
        self.woken.dedup();
        self.ready.extend(self.woken.drain(..));
    }

    fn choose(&mut self) -> Option<u64> {
        let count = self.ready.len();
        if count <= 1 {
            return self.ready.pop_front();
        }
        let draw = self.draw();
        let any = usize::try_from(draw % count as u64).unwrap_or(0);
        let at = match self.choice {
            Choice::Fifo => 0,
            Choice::Any => any,
            Choice::Lifo if draw >> 60 == 0 => any,
            Choice::Lifo => count - 1,
        };
        self.ready.remove(at)
    }

    /// Takes a task to poll it, if it exists and its host is running.
    fn take_task(&mut self, id: u64) -> Option<ScheduledTask> {
        let slot = self.tasks.get_mut(&id)?;
        let host = self.hosts.entry(slot.host).or_default();
        if host.paused || host.halted {
            host.held.push(id);
            return None;
        }
        let future = slot.future.take()?;
        let (host, waker, aborted) = (slot.host, Arc::clone(&slot.waker), slot.aborted);
        Some(ScheduledTask { id, host, future, waker, aborted })
    }

    /// Moves time to the next timer; returns those that are due then.
    fn advance_time(&mut self) -> Result<Vec<Waker>, Stuck> {
        let now = Duration::from_nanos(self.now);
        let next = self.timers.first_key_value().map(|((due, _), _)| *due);
        // A timer at the end of time never fires.
        let Some(due) = next.filter(|due| *due < u64::MAX) else {
            return Err(Stuck::Idle { now });
        };
        self.now = self.now.max(due);
        let mut due = Vec::new();
        while let Some(first) = self.timers.first_entry()
            && first.key().0 <= self.now
        {
            due.push(first.remove());
        }
        Ok(due)
    }
}
