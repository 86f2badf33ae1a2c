//! The store's status, as this handle has seen it.

use quorate_seams::Monotonic;
use quorate_seams::sync::Mutex;
use quorate_store::Status;
use quorate_types::{MemberId, Revision, Term};
use std::sync::atomic::{AtomicI64, Ordering};
use tokio::sync::watch;

/// The latest status seen in any response. Revisions never decrease.
#[derive(Debug, Default)]
pub(crate) struct LastStatus {
    revision: AtomicI64,
    compacted: AtomicI64,
    led: watch::Sender<Status>,
    /// The boot time at which this handle's leadership may have ended; `None` unless it leads.
    leads_until: Mutex<Option<Monotonic>>,
}

impl LastStatus {
    pub(crate) fn new(member: MemberId) -> Self {
        let led = watch::Sender::new(Status { member, ..Status::default() });
        Self { led, ..Self::default() }
    }

    pub(crate) fn saw(&self, revision: Revision) {
        self.revision.fetch_max(revision.0, Ordering::AcqRel);
    }

    pub(crate) fn saw_compacted(&self, revision: Revision) {
        self.compacted.fetch_max(revision.0, Ordering::AcqRel);
    }

    pub(crate) fn revision(&self) -> Revision {
        Revision(self.revision.load(Ordering::Acquire))
    }

    /// Records the leader; the term stays if there is none.
    pub(crate) fn led_by(&self, leader: Option<(MemberId, Term)>) {
        let (revision, compacted) = (self.revision(), self.compacted());
        self.led.send_if_modified(|status| {
            let before = (status.leader, status.term);
            status.leader = leader.map(|(member, _)| member);
            status.term = leader.map_or(status.term, |(_, term)| term);
            (status.revision, status.compacted) = (revision, compacted);
            before != (status.leader, status.term)
        });
    }

    /// Records how long this handle leads unless it renews its lease.
    pub(crate) fn lead_until(&self, boot_time: Option<Monotonic>) {
        *self.leads_until.lock() = boot_time;
    }

    /// The status at a boot time. A handle whose machine slept longer than its lease no longer
    /// leads, even before a task has noticed that.
    pub(crate) fn status_at(&self, boot_time: Monotonic) -> Status {
        let until = *self.leads_until.lock();
        let status = self.status();
        match until {
            Some(until) if boot_time >= until => Status { leader: None, ..status },
            _ => status,
        }
    }

    fn compacted(&self) -> Revision {
        Revision(self.compacted.load(Ordering::Acquire))
    }

    pub(crate) fn status(&self) -> Status {
        let led = *self.led.borrow();
        Status { revision: self.revision(), compacted: self.compacted(), ..led }
    }

    pub(crate) fn follow(&self) -> watch::Receiver<Status> {
        self.led.subscribe()
    }
}
