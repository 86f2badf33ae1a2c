//! Whether a follower still hears from its leader.
//!
//! Consensus keeps naming the last leader until it hears from another one. If the majority is lost
//! or this member is partitioned, that never happens, so without this check the member would keep
//! reporting a leader that is gone. A leader needs no such check: without a majority, it steps down.

use quorate_raft::{Leadership, Timing};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use quorate_types::{MemberId, Term};
use std::future::pending;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// Election timeouts without a message after which a leader counts as lost: after a single one it
/// may just be busy.
const LOST_AFTER_TIMEOUTS: u32 = 2;

/// Tracks when a member last heard from its leader.
#[derive(Debug)]
pub(crate) struct LeaderContact {
    own: MemberId,
    clock: SharedClock,
    leader_changes: AtomicU64,
    heard: Mutex<Monotonic>,
    has_heard: AtomicBool,
    /// When the cluster was last known to have a leader, or else when this member started.
    led: Mutex<Monotonic>,
    /// The term whose leader has been silent for too long.
    lost: watch::Sender<Option<Term>>,
}

impl LeaderContact {
    pub(crate) fn new(own: MemberId, clock: SharedClock) -> Self {
        let now = clock.now();
        Self {
            own,
            clock,
            leader_changes: AtomicU64::new(0),
            heard: Mutex::new(now),
            has_heard: AtomicBool::new(false),
            led: Mutex::new(now),
            lost: watch::Sender::new(None),
        }
    }

    /// Counts a leader that follows another one, or a time without any, as etcd does.
    pub(crate) fn count_change(&self, before: Option<MemberId>, now: Option<MemberId>) {
        self.leader_changes.fetch_add((now.is_some() && now != before).into(), Ordering::Relaxed);
        if before.is_some() {
            self.note_leader();
        }
    }

    /// Notes that the cluster has a leader now, whether or not this member hears from it.
    pub(crate) fn note_leader(&self) {
        *self.led.lock() = self.clock.now();
    }

    /// For how long a member without a leader has known of none.
    pub(crate) fn leaderless_for(&self) -> Duration {
        self.clock.now() - *self.led.lock()
    }

    #[cfg(feature = "node")]
    pub(crate) fn leader_changes(&self) -> u64 {
        self.leader_changes.load(Ordering::Relaxed)
    }

    /// Records a message from the leader.
    pub(crate) fn record_message(&self) {
        self.has_heard.store(true, Ordering::Relaxed);
        self.reset_silence();
    }

    /// Whether any leader has sent a message since this member started.
    pub(crate) fn has_heard(&self) -> bool {
        self.has_heard.load(Ordering::Relaxed)
    }

    /// Gives the leader its whole time anew.
    pub(crate) fn reset_silence(&self) {
        *self.heard.lock() = self.clock.now();
        self.lost.send_if_modified(|lost| lost.take().is_some());
    }

    /// The current leader: this member itself, or one that it still hears from.
    pub(crate) fn leader(&self, known: &Leadership) -> Option<MemberId> {
        let lost = *self.lost.borrow();
        known.leader.filter(|leader| *leader == self.own || lost != Some(known.term))
    }

    /// Changes when [`LeaderContact::leader`] may return something else for the same leadership.
    pub(crate) fn changes(&self) -> watch::Receiver<Option<Term>> {
        self.lost.subscribe()
    }

    /// Waits until the leader is lost; pending forever if it already is, or if this member leads.
    pub(crate) async fn lose(&self, known: &Leadership, timing: impl Fn() -> Timing) {
        if self.leader(known).is_none_or(|leader| leader == self.own) {
            return pending().await;
        }
        loop {
            let heard = *self.heard.lock();
            let lost_after = LOST_AFTER_TIMEOUTS * timing().election_max;
            if self.clock.now() - heard >= lost_after {
                break;
            }
            self.clock.sleep_until(heard + lost_after).await;
        }
        self.lost.send_replace(Some(known.term));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use quorate_seams::ManualClock;
    use std::sync::Arc;

    #[test]
    fn a_silent_leader_is_lost_until_it_is_heard_again() {
        let (clock, timing) = (ManualClock::new(), Timing::fast());
        let contact = LeaderContact::new(MemberId(1), Arc::clone(&clock) as _);
        let led = |leader: u64, term: u64| Leadership {
            term: Term(term),
            leader: Some(MemberId(leader)),
            ..Leadership::default()
        };
        let followed = led(2, 3);
        let mut losing = Box::pin(contact.lose(&followed, Timing::fast));
        clock.advance(timing.election_max);
        assert!(losing.as_mut().now_or_never().is_none());
        contact.record_message();
        clock.advance(timing.election_max);
        assert!(losing.as_mut().now_or_never().is_none(), "it was heard meanwhile");
        assert_eq!(contact.leader(&followed), Some(MemberId(2)));

        clock.advance(timing.election_max);
        assert!(losing.now_or_never().is_some());
        assert_eq!(contact.leader(&followed), None);
        assert_eq!(contact.leader(&led(1, 3)), Some(MemberId(1)), "itself");
        assert_eq!(contact.leader(&led(3, 4)), Some(MemberId(3)), "the next one");
        assert!(contact.lose(&followed, Timing::fast).now_or_never().is_none(), "it is lost once");
        contact.record_message();
        assert_eq!(contact.leader(&followed), Some(MemberId(2)));
    }
}
