//! Decides which waiting command runs next on the leader, and which ones are refused. Pure.
//!
//! The flow that has had the least of the leader's time goes next (start-time fair queueing). A flow
//! takes any command until it is overloaded: one of its commands has waited too long, or its last
//! one is certain to. It then loses the commands that would be late, and takes new ones only while
//! they would wait for a small part of the time limit.
//!
//! Invariants: the commands of one flow leave in the order of their arrival. A command is taken only
//! while there is time to finish it. The number and the bytes of all commands are bounded.

use super::drain::{Drain, SAMPLES};
use super::{Flow, RECOVERY, overloaded};
use quorate_seams::Monotonic;
use quorate_store::Error;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// What a command costs the leader at least, and how many of its bytes cost as much again.
const BASE_COST: Duration = Duration::from_micros(1);
const BYTES_PER_COST: usize = 256;
/// How much longer than the time left the estimated wait must be to prove an overload.
const ESTIMATE_TOLERANCE: f64 = 1.25;

/// Limits of a queue. While they are reached, only flows below an equal share of them may grow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Capacity {
    pub(crate) commands: usize,
    pub(crate) bytes: usize,
}

impl Default for Capacity {
    /// Four times what a [`super::gate`] lets through.
    fn default() -> Self {
        Self { commands: 131_072, bytes: 256 * 1024 * 1024 }
    }
}

/// What the queue needs to know of a command.
pub(crate) trait Item {
    fn bytes(&self) -> usize;
    fn deadline(&self) -> Monotonic;
    /// Whether its caller has given up.
    fn is_abandoned(&self) -> bool;
}

/// The parts of the time limit of a request that the decisions depend on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget(pub(crate) Duration);

impl Budget {
    /// The longest wait in an overloaded flow.
    fn target(self) -> Duration {
        self.0 / 4
    }

    /// An estimate needs the samples of a third of the time limit.
    fn sample_period(self) -> Duration {
        self.0 / (3 * SAMPLES)
    }

    /// The time that is left for an answer to reach its caller.
    fn reply(self) -> Duration {
        self.0 / 64
    }

    /// How often [`FairQueue::sweep`] has to be called.
    pub(crate) fn sweep_interval(self) -> Duration {
        self.reply() / 2
    }
}

#[derive(Debug)]
pub(crate) struct FairQueue<T> {
    capacity: Capacity,
    budget: Budget,
    /// None of them is empty.
    flows: BTreeMap<Flow, FlowQueue<T>>,
    commands: usize,
    bytes: usize,
    /// Of all flows together.
    drain: Drain,
    /// The service of the flow that was last chosen. New flows begin there.
    service: Duration,
    /// How long the last entries took from leaving the queue to their answers.
    finishes: [Duration; 4],
    /// What has left without running, and is not answered yet.
    refused: Vec<(T, Error)>,
}

#[derive(Debug)]
struct FlowQueue<T> {
    waiting: VecDeque<Waiting<T>>,
    bytes: usize,
    /// The leader's time that it has had, by its weight.
    service: Duration,
    drain: Drain,
    overloaded_until: Monotonic,
}

#[derive(Debug)]
struct Waiting<T> {
    item: T,
    since: Monotonic,
}

impl<T: Item> Waiting<T> {
    /// How much longer it can wait, if it takes `finish` to answer it. A command that has arrived
    /// with little time may use half of that.
    fn time_left(&self, finish: Duration, now: Monotonic) -> Duration {
        let deadline = self.item.deadline();
        (deadline - now).saturating_sub(finish.min((deadline - self.since) / 2))
    }
}

impl<T: Item> FairQueue<T> {
    pub(crate) fn new(capacity: Capacity, budget: Budget) -> Self {
        Self {
            capacity,
            budget,
            flows: BTreeMap::new(),
            commands: 0,
            bytes: 0,
            drain: Drain::new(budget.sample_period(), Monotonic::default()),
            service: Duration::ZERO,
            finishes: Default::default(),
            refused: Vec::new(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.commands
    }

    /// How long the oldest command has waited.
    pub(crate) fn delay(&self, now: Monotonic) -> Duration {
        let firsts = self.flows.values().filter_map(|queue| queue.waiting.front());
        firsts.map(|first| now - first.since).max().unwrap_or_default()
    }

    /// The commands that were refused since the last call, each with its error.
    pub(crate) fn take_refused(&mut self) -> Vec<(T, Error)> {
        std::mem::take(&mut self.refused)
    }

    /// Queues a command, or refuses it.
    pub(crate) fn push(&mut self, flow: Flow, item: T, now: Monotonic) {
        if let Some(error) = self.refusal(flow, now) {
            self.refused.push((item, error));
            return;
        }
        let period = self.budget.sample_period();
        if self.commands == 0 {
            self.drain = Drain::new(period, now);
        }
        let queue = self.flows.entry(flow).or_insert_with(|| FlowQueue {
            waiting: VecDeque::new(),
            bytes: 0,
            service: self.service,
            drain: Drain::new(period, now),
            overloaded_until: Monotonic::default(),
        });
        self.commands += 1;
        self.bytes += item.bytes();
        queue.bytes += item.bytes();
        queue.waiting.push_back(Waiting { item, since: now });
    }

    /// Why a flow takes no command now. An empty one always does.
    fn refusal(&mut self, flow: Flow, now: Monotonic) -> Option<Error> {
        let flows = self.flows.len();
        let queue = self.flows.get_mut(&flow)?;
        let waiting = queue.waiting.len();
        let exceeds = |all, own, limit| all >= limit && own >= limit / flows;
        if exceeds(self.commands, waiting, self.capacity.commands)
            || exceeds(self.bytes, queue.bytes, self.capacity.bytes)
        {
            return Some(overloaded("the leader's queue is full"));
        }
        if now >= queue.overloaded_until {
            return None;
        }
        let wait = queue.drain.on_average(waiting, now);
        if wait <= self.budget.target() {
            return None;
        }
        queue.overloaded_until = now + RECOVERY;
        Some(too_long(waiting, wait))
    }

    /// The command that runs next, and its flow.
    pub(crate) fn pop(&mut self, now: Monotonic) -> Option<(Flow, T)> {
        loop {
            let (&flow, queue) = self.flows.iter().min_by_key(|(_, queue)| queue.service)?;
            self.service = queue.service;
            self.expire(flow, now);
            let Some(queue) = self.flows.get_mut(&flow) else { continue };
            queue.drain.count(now);
            self.drain.count(now);
            let item = self.remove(flow, VecDeque::pop_front)?.item;
            let costs = u32::try_from(1 + item.bytes() / BYTES_PER_COST).unwrap_or(u32::MAX);
            self.charge(flow, BASE_COST * costs);
            return Some((flow, item));
        }
    }

    /// Records that the leader has spent this time on a command of a flow.
    pub(crate) fn charge(&mut self, flow: Flow, cost: Duration) {
        let weight = if flow.is_system {
            self.flows.keys().filter(|other| !other.is_system).count().max(1)
        } else {
            1
        };
        if let Some(queue) = self.flows.get_mut(&flow) {
            queue.service += cost / u32::try_from(weight).unwrap_or(u32::MAX);
        }
    }

    /// Records how long an entry took from leaving the queue to its answers.
    pub(crate) fn finished(&mut self, took: Duration) {
        self.finishes.rotate_right(1);
        self.finishes[0] = took;
    }

    /// Refuses the commands that are late, or are going to be.
    pub(crate) fn sweep(&mut self, now: Monotonic) {
        let flows: Vec<Flow> = self.flows.keys().copied().collect();
        for flow in flows {
            self.expire(flow, now);
            self.shed(flow, now);
        }
    }

    /// The time that a command of a flow needs after it has left the queue.
    fn finish(&self, queue: &FlowQueue<T>, now: Monotonic) -> Duration {
        let measured = self.finishes.into_iter().min().unwrap_or_default();
        let least = if now < queue.overloaded_until { self.budget.0 / 8 } else { Duration::ZERO };
        least.max(measured + self.budget.reply())
    }

    /// Removes the first commands of a flow while it is too late for them, or nobody waits for them.
    fn expire(&mut self, flow: Flow, now: Monotonic) {
        while let Some(queue) = self.flows.get(&flow)
            && let Some(first) = queue.waiting.front()
        {
            let is_abandoned = first.item.is_abandoned();
            if !is_abandoned && !first.time_left(self.finish(queue, now), now).is_zero() {
                return;
            }
            let waited = now - first.since;
            // Callers with a shorter time limit of their own give up before anything is late here.
            if waited > self.budget.target() {
                self.mark_overloaded(flow, now);
            }
            let first = self.remove(flow, VecDeque::pop_front);
            if !is_abandoned && let Some(first) = first {
                let cause = format_args!("the request has waited {waited:.1?} on the leader");
                self.refused.push((first.item, overloaded(cause)));
            }
        }
    }

    /// Refuses the last commands of a flow while they would be late.
    fn shed(&mut self, flow: Flow, now: Monotonic) {
        while let Some(queue) = self.flows.get(&flow)
            && let Some(last) = queue.waiting.back()
        {
            let ahead = queue.waiting.len() - 1;
            let left = last.time_left(self.finish(queue, now), now);
            let (wait, limit) = if now < queue.overloaded_until {
                (queue.drain.on_average(ahead, now), left)
            } else {
                // A flow gets faster when others run empty, so it waits for all commands at most.
                let wait = queue.drain.at_best(ahead).min(self.drain.at_best(self.commands));
                (wait, left.mul_f64(ESTIMATE_TOLERANCE))
            };
            if wait <= limit {
                return;
            }
            self.mark_overloaded(flow, now);
            let last = self.remove(flow, VecDeque::pop_back);
            self.refused.extend(last.map(|last| (last.item, too_long(ahead, wait))));
        }
    }

    fn mark_overloaded(&mut self, flow: Flow, now: Monotonic) {
        if let Some(queue) = self.flows.get_mut(&flow) {
            queue.overloaded_until = now + RECOVERY;
        }
    }

    /// Takes a command from one end of a flow.
    fn remove(
        &mut self,
        flow: Flow,
        end: fn(&mut VecDeque<Waiting<T>>) -> Option<Waiting<T>>,
    ) -> Option<Waiting<T>> {
        let queue = self.flows.get_mut(&flow)?;
        let removed = end(&mut queue.waiting)?;
        self.commands -= 1;
        self.bytes -= removed.item.bytes();
        queue.bytes -= removed.item.bytes();
        if queue.waiting.is_empty() {
            self.flows.remove(&flow);
        }
        Some(removed)
    }

    /// Removes all commands.
    pub(crate) fn clear(&mut self) -> Vec<T> {
        self.commands = 0;
        self.bytes = 0;
        let flows = std::mem::take(&mut self.flows).into_values();
        flows.flat_map(|queue| queue.waiting).map(|waiting| waiting.item).collect()
    }
}

fn too_long(ahead: usize, wait: Duration) -> Error {
    overloaded(format_args!(
        "the request would wait about {wait:.1?} on the leader, behind {ahead} of the same sender"
    ))
}

#[cfg(test)]
mod tests;
