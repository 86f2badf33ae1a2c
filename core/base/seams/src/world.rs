//! A deterministic simulation in one thread: virtual time, scheduling by a seed, hosts that crash
//! and pause.
//!
//! Code that uses those of this crate runs in the simulation unchanged while [`World::block_on`] runs on its thread.
//!
//! Model: every task belongs to a [`Host`] and so do its children. The seed decides which of the
//! runnable tasks is polled next; polling takes no time. When no task is runnable, time advances to
//! the next timer. Blocking work runs inline and takes time by the host's [`Latency`]. Crashing a
//! host drops its tasks, pausing it leaves them unpolled while time goes on. Clocks of hosts drift
//! apart and their wall clocks jump.
//!
//! Invariants: the same seed and the same program lead to the same [`World::event_hash`]; tasks
//! woken by one poll are ordered by their age, so that the order in which they were woken does not
//! matter.
//!
//! ```
//! use quorate_seams::{Host, World};
//! use std::time::Duration;
//! let world = World::new(7);
//! let clock = world.clock(Host(1));
//! let slept = world.block_on(async { clock.sleep(Duration::from_secs(3600)).await });
//! assert_eq!(slept, Ok(()));
//! assert!(world.now() >= Duration::from_secs(3600));
//! ```

mod clock;
mod context;
mod join;
mod model;
mod scheduler;
mod timer;
mod waker;

pub use model::{Choice, Host, Latency, Panicked, Stuck};

pub(crate) use context::{Current, current, is_inside};
pub(crate) use join::WorldHandle;
pub(crate) use timer::WorldSleep;

use crate::clock::SharedClock;
use crate::random::{SeededRandom, SharedRandom};
use context::Entered;
use scheduler::{Next, Scheduler};
use std::fmt;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// One simulated world. Dropping it drops its remaining tasks.
pub struct World {
    scheduler: Arc<Scheduler>,
    seed: u64,
}

impl World {
    /// The world of a seed, at virtual time zero.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { scheduler: Scheduler::new(seed), seed }
    }

    /// Runs a future on [`Host::HARNESS`] until it is ready, and meanwhile all tasks.
    ///
    /// # Errors
    /// Nothing can run any more and no timer is set, or the budget of polls is used up.
    pub fn block_on<F: Future>(&self, future: F) -> Result<F::Output, Stuck> {
        let _entered = Entered::new(&self.scheduler, Host::HARNESS);
        let mut future = pin!(future);
        let main = self.scheduler.main_waker();
        let waker = Waker::from(Arc::clone(&main));
        let mut context = Context::from_waker(&waker);
        loop {
            match self.scheduler.next()? {
                Next::Main => {
                    main.queued.store(false, Ordering::Relaxed);
                    if let Poll::Ready(output) = future.as_mut().poll(&mut context) {
                        return Ok(output);
                    }
                }
                Next::Task(task) => self.scheduler.poll(task),
                Next::TimePassed => {}
            }
        }
    }

    /// Starts a task on a host; it runs until it ends or the host crashes.
    pub fn spawn_on<F>(&self, host: Host, future: F) -> crate::task::Detached<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        self.control().spawn_on(host, future)
    }

    /// A handle for code inside the world that crashes, pauses and starts hosts.
    #[must_use]
    pub fn control(&self) -> Control {
        Control { scheduler: Arc::clone(&self.scheduler) }
    }

    /// The clock of a host.
    #[must_use]
    pub fn clock(&self, host: Host) -> SharedClock {
        self.control().clock(host)
    }

    /// A stream of random numbers that is determined by seed and name.
    #[must_use]
    pub fn random(&self, name: &str) -> SharedRandom {
        let fold = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        let name = name.bytes().fold(0xcbf2_9ce4_8422_2325, fold);
        Arc::new(SeededRandom::new(self.seed.rotate_left(32) ^ name))
    }

    /// Virtual time since the start of the world.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.scheduler.now()
    }

    /// A hash over every poll so far and every [`Control::note`].
    #[must_use]
    pub fn event_hash(&self) -> u64 {
        self.scheduler.lock().hash
    }

    /// Polls so far.
    #[must_use]
    pub fn polls(&self) -> u64 {
        self.scheduler.lock().polls
    }
}

/// Controls a world from inside; clones control the same one.
#[derive(Clone)]
pub struct Control {
    scheduler: Arc<Scheduler>,
}

impl Control {
    /// Starts a task on a host.
    pub fn spawn_on<F>(&self, host: Host, future: F) -> crate::task::Detached<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let current = Current { scheduler: Arc::clone(&self.scheduler), host };
        crate::task::spawn_in_world(&current, future)
    }

    /// The clock of a host.
    #[must_use]
    pub fn clock(&self, host: Host) -> SharedClock {
        Arc::new(clock::WorldClock::new(&self.scheduler, host))
    }

    /// Drops every task of the host. Must not be called by a task of that host; [`Control::halt`] may.
    pub fn crash(&self, host: Host) {
        let futures = self.scheduler.lock().take_tasks(host);
        self.act_as_dying(host, || drop(futures));
        let mut state = self.scheduler.lock();
        let host = state.host(host);
        (host.halted, host.paused) = (false, false);
    }

    /// Runs `work` as code of the host while it crashes: tasks that it starts never run.
    pub fn act_as_dying<T>(&self, host: Host, work: impl FnOnce() -> T) -> T {
        let _entered = Entered::new(&self.scheduler, host);
        self.scheduler.lock().host(host).dying = true;
        let done = work();
        self.scheduler.lock().host(host).dying = false;
        done
    }

    /// Stops polling the host's tasks for good; [`Control::crash`] ends them.
    pub fn halt(&self, host: Host) {
        self.scheduler.lock().host(host).halted = true;
    }

    /// Stops polling the host's tasks while time goes on.
    pub fn pause(&self, host: Host) {
        self.scheduler.lock().host(host).paused = true;
    }

    /// Polls the host's tasks again.
    pub fn resume(&self, host: Host) {
        self.scheduler.lock().resume(host);
    }

    /// How long blocking work of the host takes from now on.
    pub fn set_latency(&self, host: Host, latency: Latency) {
        self.scheduler.lock().host(host).latency = latency;
    }

    /// Stalls the host's disk: its [`Thread`](crate::Thread)s stand still, and no work runs inline
    /// in their place. Its tasks and its other blocking work go on. A crash does not end this.
    #[doc(hidden)]
    pub fn stall_disk(&self, host: Host) {
        self.scheduler.lock().host(host).stalled.get_or_insert_default();
    }

    /// Ends [`Control::stall_disk`].
    #[doc(hidden)]
    pub fn resume_disk(&self, host: Host) {
        let waiting = self.scheduler.lock().host(host).stalled.take();
        waiting.into_iter().flatten().for_each(Waker::wake);
    }

    /// Lets the blocking work that calls this compute for a while: its own clock advances at once,
    /// and its result comes that much later.
    #[doc(hidden)]
    pub fn spend(&self, time: Duration) {
        self.scheduler.lock().spent += time;
    }

    /// How much faster than the world's the host's clock runs from now on, in parts per million.
    pub fn set_drift(&self, host: Host, ppm: i64) {
        self.scheduler.lock().set_drift(host, ppm);
    }

    /// Moves the host's wall clock, by seconds.
    pub fn jump_wall(&self, host: Host, seconds: i64) {
        self.scheduler.lock().host(host).clock.jump_wall(seconds);
    }

    /// How the next task is chosen from now on.
    pub fn set_choice(&self, choice: Choice) {
        self.scheduler.lock().choice = choice;
    }

    /// The most by which a timer may fire late.
    pub fn set_timer_slack(&self, slack: Duration) {
        self.scheduler.lock().slack = u64::try_from(slack.as_nanos()).unwrap_or(u64::MAX);
    }

    /// Limits the polls of the world, so that a run that makes no progress ends.
    pub fn set_budget(&self, polls: u64) {
        self.scheduler.lock().budget = polls;
    }

    /// Virtual time since the start of the world.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.scheduler.now()
    }

    /// Mixes a fact into the event hash.
    pub fn note(&self, fact: u64) {
        self.scheduler.lock().note(fact);
    }

    /// The panics of tasks so far; each is reported once.
    #[must_use]
    pub fn take_panics(&self) -> Vec<Panicked> {
        std::mem::take(&mut self.scheduler.lock().panics)
    }
}

impl Drop for World {
    fn drop(&mut self) {
        for host in self.scheduler.hosts() {
            self.control().crash(host);
        }
    }
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("World").field("seed", &self.seed).field("now", &self.now()).finish()
    }
}

impl fmt::Debug for Control {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Control").field("now", &self.now()).finish()
    }
}

#[cfg(test)]
mod tests;
