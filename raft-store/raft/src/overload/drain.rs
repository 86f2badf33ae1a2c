//! Measures how fast commands leave a queue. Pure.
//!
//! A measurement begins when the queue stops being empty, so slow commands of the past say nothing
//! about a new burst.

use quorate_seams::Monotonic;
use std::collections::VecDeque;
use std::time::Duration;

/// The number of samples that are kept.
pub(super) const SAMPLES: u32 = 8;

#[derive(Debug)]
pub(super) struct Drain {
    /// The shortest duration of a sample.
    period: Duration,
    samples: VecDeque<Sample>,
    /// When the open sample has begun, and the commands that have left since.
    since: Monotonic,
    commands: usize,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    took: Duration,
    commands: usize,
}

impl Sample {
    fn time_for(self, commands: usize) -> Duration {
        self.took.mul_f64(commands as f64 / self.commands.max(1) as f64)
    }
}

impl Drain {
    pub(super) fn new(period: Duration, now: Monotonic) -> Self {
        Self { period, samples: VecDeque::new(), since: now, commands: 0 }
    }

    /// Records that a command has left.
    pub(super) fn count(&mut self, now: Monotonic) {
        self.commands += 1;
        let took = now - self.since;
        if took < self.period {
            return;
        }
        if self.is_complete() {
            self.samples.pop_front();
        }
        self.samples.push_back(Sample { took, commands: self.commands });
        self.since = now;
        self.commands = 0;
    }

    /// The time that so many commands take at the best recent rate, which a stall or a few slow
    /// commands do not lower. Zero until there are enough samples.
    pub(super) fn at_best(&self, commands: usize) -> Duration {
        if !self.is_complete() {
            return Duration::ZERO;
        }
        self.samples.iter().map(|sample| sample.time_for(commands)).min().unwrap_or_default()
    }

    /// The time that so many commands take at the average recent rate.
    pub(super) fn on_average(&self, commands: usize, now: Monotonic) -> Duration {
        let mut all = Sample { took: now - self.since, commands: self.commands };
        for sample in &self.samples {
            all.took += sample.took;
            all.commands += sample.commands;
        }
        all.time_for(commands)
    }

    fn is_complete(&self) -> bool {
        self.samples.len() == SAMPLES as usize
    }
}
