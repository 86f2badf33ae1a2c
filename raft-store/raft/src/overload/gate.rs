//! Limits the requests that one origin has in flight, and refuses its excess before it is sent.
//!
//! Requests beyond its [`Window`] wait here, and their time limit begins when they pass. So a large
//! burst neither fills the leader's queue nor uses up the streams of a connection. Under a lasting
//! overload, most refusals cost no message.
//!
//! Invariants: requests pass in the order of their arrival. The number and the bytes of those that
//! wait are bounded. A refusal comes after a pause, so a caller that repeats its request does not
//! spin.

use super::drain::{Drain, SAMPLES};
use super::refusals::Refusals;
use super::window::Window;
use super::{Load, RECOVERY, is_overload, overloaded};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use quorate_store::{Certainty, Error};
use std::time::Duration;
use tokio::sync::SemaphorePermit;

const MAX_WAITING: usize = 262_144;
const MAX_WAITING_BYTES: usize = (2 << 30) - 1;
/// Whatever arrives within this time is one burst, however long it takes.
const BURST_TIME: Duration = Duration::from_secs(1);
/// A longer estimated wait proves an overload.
const MAX_WAIT: Duration = Duration::from_secs(7);
/// The longest wait during an overload.
const TARGET_WAIT: Duration = Duration::from_secs(1);
/// The pause before a refusal. After one by the leader, nothing new is sent for as long.
const PAUSE: Duration = Duration::from_millis(50);

/// The kinds of requests that do not wait for each other.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// See [`super::Flow::is_system`].
    System,
    /// Commands of the application's machines.
    Commands,
    /// All other writes.
    Writes,
}

/// One origin's gate for each kind of [`Traffic`].
#[doc(hidden)]
#[derive(Debug)]
pub struct Gates {
    system: Gate,
    commands: Gate,
    writes: Gate,
}

impl Gates {
    /// Gates for this many commands in flight, as many writes, and half as many system requests.
    #[must_use]
    pub fn new(window: usize, clock: &SharedClock) -> Self {
        Self {
            system: Gate::new(window.div_ceil(2), clock),
            commands: Gate::new(window, clock),
            writes: Gate::new(window, clock),
        }
    }

    /// Sends a request of this size once there is room for it.
    ///
    /// # Errors
    /// Those of `send`, or a refusal before it was called.
    pub async fn pass<T: Send, F: Future<Output = Result<T, Error>>>(
        &self,
        traffic: Traffic,
        bytes: usize,
        send: impl FnOnce() -> F,
    ) -> Result<T, Error> {
        let gate = match traffic {
            Traffic::System => &self.system,
            Traffic::Commands => &self.commands,
            Traffic::Writes => &self.writes,
        };
        let permit = match gate.try_enter(bytes) {
            Some(permit) => permit,
            // Boxed, so that the future of most requests stays small.
            None => Box::pin(gate.enter(bytes)).await?,
        };
        let began = gate.clock.now();
        let result = send().await;
        if let Err(error) = &result
            && error.is_transient()
        {
            gate.record_failure(error);
        }
        gate.window.release(permit, gate.clock.now() - began);
        if result.as_ref().is_err_and(is_overload) {
            gate.clock.sleep(PAUSE).await;
        }
        result
    }

    /// What waits here, and what was refused here.
    #[must_use]
    pub fn load(&self) -> Load {
        self.system.load().merge(self.commands.load()).merge(self.writes.load())
    }
}

#[derive(Debug)]
struct Gate {
    window: Window,
    clock: SharedClock,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    waiting: usize,
    waiting_bytes: usize,
    drain: Drain,
    /// When the request arrived that has last stopped waiting. Those that wait are no older.
    oldest: Monotonic,
    overloaded_until: Monotonic,
    /// The last transient failure of a request that has passed, and when it came.
    failure: Option<(Monotonic, Error)>,
    refusals: Refusals,
}

/// Counts as waiting until it is dropped.
struct Waiter<'g> {
    gate: &'g Gate,
    bytes: usize,
    since: Monotonic,
    has_passed: bool,
}

impl Gate {
    fn new(window: usize, clock: &SharedClock) -> Self {
        let state = State {
            waiting: 0,
            waiting_bytes: 0,
            drain: Drain::new(BURST_TIME / SAMPLES, Monotonic::default()),
            oldest: Monotonic::default(),
            overloaded_until: Monotonic::default(),
            failure: None,
            refusals: Refusals::default(),
        };
        let window = Window::new(window);
        Self { window, clock: SharedClock::clone(clock), state: Mutex::new(state) }
    }

    fn try_enter(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        let state = self.state.lock();
        if state.waiting > 0 || state.leaders_refusal(|| self.clock.now()).is_some() {
            return None;
        }
        drop(state);
        self.window.try_acquire(bytes)
    }

    async fn enter(&self, bytes: usize) -> Result<SemaphorePermit<'_>, Error> {
        let error = match self.admit(bytes) {
            Ok(waiter) => match waiter.wait().await {
                Ok(permit) => return Ok(permit),
                Err(error) => error,
            },
            Err(error) => error,
        };
        if is_overload(&error) {
            self.state.lock().refusals.record(&error, self.clock.now());
        }
        self.clock.sleep(PAUSE).await;
        Err(error)
    }

    fn admit(&self, bytes: usize) -> Result<Waiter<'_>, Error> {
        let now = self.clock.now();
        let mut state = self.state.lock();
        if let Some(error) = state.leaders_refusal(|| now) {
            return Err(error.clone());
        }
        if state.waiting == 0 {
            state.drain = Drain::new(BURST_TIME / SAMPLES, now);
            state.oldest = now;
        }
        let waiting = state.waiting;
        let is_late = if now < state.overloaded_until {
            state.drain.on_average(waiting, now) > TARGET_WAIT
        } else {
            state.drain.at_best(waiting) > MAX_WAIT
        };
        let is_full = waiting >= MAX_WAITING || bytes > MAX_WAITING_BYTES - state.waiting_bytes;
        if is_late || is_full {
            state.overloaded_until = now + RECOVERY;
            return Err(overloaded(format_args!("{waiting} requests already wait to be sent")));
        }
        state.waiting += 1;
        state.waiting_bytes += bytes;
        Ok(Waiter { gate: self, bytes, since: now, has_passed: false })
    }

    fn record_failure(&self, error: &Error) {
        self.state.lock().failure = Some((self.clock.now(), error.clone()));
    }

    fn load(&self) -> Load {
        let state = self.state.lock();
        let delay =
            if state.waiting > 0 { self.clock.now() - state.oldest } else { Duration::ZERO };
        Load { queued: state.waiting, delay, refusals: state.refusals.total() }
    }
}

impl State {
    /// The leader's refusal, if it has just come. Reads the clock only after one.
    fn leaders_refusal(&self, now: impl FnOnce() -> Monotonic) -> Option<&Error> {
        let (at, error) = self.failure.as_ref()?;
        (is_overload(error) && now() < *at + PAUSE).then_some(error)
    }
}

impl<'g> Waiter<'g> {
    /// Waits for room. After a long wait behind requests that have failed, this one fails with them:
    /// without a leader, each window would otherwise use up a time limit of its own.
    async fn wait(mut self) -> Result<SemaphorePermit<'g>, Error> {
        let gate = self.gate;
        let permit = gate.window.acquire(self.bytes).await;
        let permit = permit.map_err(|closed| Error::unavailable(closed.to_string()))?;
        self.has_passed = true;
        let now = gate.clock.now();
        let failure = match &gate.state.lock().failure {
            Some((at, error)) if now - self.since > MAX_WAIT / 2 && now - *at < RECOVERY => {
                error.clone()
            }
            _ => return Ok(permit),
        };
        Err(match failure {
            Error::Unavailable { kind, reason, .. } => {
                Error::Unavailable { kind, reason, certainty: Certainty::DefinitelyNot }
            }
            other => {
                Error::unavailable(format!("the requests before this one have failed: {other}"))
            }
        })
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let now = self.gate.clock.now();
        let mut state = self.gate.state.lock();
        state.waiting -= 1;
        state.waiting_bytes -= self.bytes;
        if self.has_passed {
            state.drain.count(now);
            state.oldest = self.since;
        } else if now - self.since > TARGET_WAIT {
            // Callers with a time limit of their own give up before the wait gets too long here.
            state.overloaded_until = now + RECOVERY;
        }
    }
}

#[cfg(test)]
mod tests;
