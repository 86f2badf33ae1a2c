//! What the agent knows of its node's lease: the last renewal, and when the next one is due.

use crate::LeaseState;
use quorate_seams::Monotonic;
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;

/// A renewal that takes longer has waited for more than the distance.
const MAX_REQUEST_TIME: Duration = Duration::from_secs(2);

/// A renewal that the control plane has stored, somewhere between these two points of
/// [`Clock::boot_time`](quorate_seams::Clock::boot_time).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Renewal {
    pub(crate) sent: Monotonic,
    pub(crate) confirmed: Monotonic,
    /// Increases when the Lease is another object than before, as after a restore.
    pub(crate) generation: u64,
}

/// The node's lease.
#[derive(Debug, Default)]
pub(crate) struct NodeLease {
    renewal: watch::Sender<Option<Renewal>>,
    /// The intervals between renewals that pods with failover need.
    intervals: watch::Sender<BTreeMap<Uid, Duration>>,
}

impl NodeLease {
    pub(crate) fn renewed(&self, renewal: Renewal) {
        self.renewal.send_replace(Some(renewal));
    }

    /// The time limit of a request to the control plane, from that for a local network. It grows with the time that the
    /// last renewal took.
    pub(crate) fn time_limit(&self, near: Duration) -> Duration {
        let took = self.renewal.borrow().map(|renewal| renewal.confirmed - renewal.sent);
        near + 3 * took.unwrap_or_default().min(MAX_REQUEST_TIME)
    }

    /// The renewals from now on.
    pub(crate) fn renewals(&self) -> watch::Receiver<Option<Renewal>> {
        self.renewal.subscribe()
    }

    /// The state of a lease of this duration at a boot time.
    pub(crate) fn state(&self, duration: Duration, now: Monotonic) -> LeaseState {
        match *self.renewal.borrow() {
            None => LeaseState::Never,
            Some(renewal) if renewal.sent + duration <= now => LeaseState::Lost,
            Some(_) => LeaseState::Held,
        }
    }

    /// Asks for a heartbeat now.
    pub(crate) fn request_heartbeat(&self) {
        self.intervals.send_modify(|_| {});
    }

    /// Asks for a renewal now, and then at this interval for as long as the pod needs it.
    pub(crate) fn request_interval(&self, pod: Uid, interval: Duration) {
        self.intervals.send_modify(|intervals| {
            intervals.insert(pod, interval);
        });
    }

    /// Ends a request. This causes no renewal.
    pub(crate) fn release_interval(&self, pod: &Uid) {
        self.intervals.send_if_modified(|intervals| {
            intervals.remove(pod);
            false
        });
    }

    /// The requested intervals. They count as changed with each new request.
    pub(crate) fn intervals(&self) -> watch::Receiver<BTreeMap<Uid, Duration>> {
        self.intervals.subscribe()
    }
}
