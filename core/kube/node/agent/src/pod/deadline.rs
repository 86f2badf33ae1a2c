//! The deadline of a pod (`activeDeadlineSeconds`).

use super::PodWorker;
use crate::lifecycle::status::{ContainerEvent, DEADLINE_EXCEEDED};
use quorate_seams::Monotonic;
use quorate_supervisor::machine::{Eviction, is_over};
use std::time::Duration;

impl PodWorker {
    /// Terminates a pod whose deadline has passed. Returns the time of the deadline if it is still
    /// ahead.
    pub(super) fn check_deadline(&mut self) -> Option<Monotonic> {
        let record = &self.history.record;
        if record.eviction.is_some() || is_over(&self.desired.plan, &self.history) {
            return None;
        }
        let seconds = self.desired.pod.as_ref()?.spec.as_ref()?.active_deadline_seconds?;
        let limit = Duration::from_secs(u64::try_from(seconds).ok()?);
        let active_ms = self.node.seams.clock.wall().as_millis().saturating_sub(record.accepted_ms);
        let active = Duration::from_millis(u64::try_from(active_ms).unwrap_or(0));
        if active < limit {
            return Some(self.now() + (limit - active));
        }
        let message = "Pod was active on the node longer than the specified deadline".to_owned();
        let (reason, grace_seconds) = (DEADLINE_EXCEEDED, record.grace_seconds);
        let event = ContainerEvent::normal("", reason, message.clone());
        self.node.events.record(record, event);
        let eviction = Eviction { reason: reason.to_owned(), message, grace_seconds };
        self.history.record.eviction = Some(eviction);
        None
    }
}
