//! How many pods are parked, and how many have entered each queue. Kept up to date, so that reading it costs no scan.

use crate::metrics::{Incoming, Lengths, QueueName};

#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Only the entries of parked pods are used; all other pods are active.
    parked: Lengths,
    pub(super) incoming: Incoming,
}

impl Tally {
    /// Counts pods that an event has put into a queue.
    pub(super) fn enter(&mut self, queue: QueueName, event: &'static str, pods: usize) {
        if queue != QueueName::Active {
            self.parked[queue as usize] += pods;
        }
        *self.incoming.entry((queue, event)).or_default() += pods;
    }

    pub(super) fn leave(&mut self, queue: QueueName, pods: usize) {
        let length = &mut self.parked[queue as usize];
        *length = length.saturating_sub(pods);
    }

    /// The lengths of the queues, which have this many pods in all.
    pub(super) fn lengths(&self, pods: usize) -> Lengths {
        let mut lengths = self.parked;
        lengths[QueueName::Active as usize] = pods.saturating_sub(self.parked.iter().sum());
        lengths
    }
}
