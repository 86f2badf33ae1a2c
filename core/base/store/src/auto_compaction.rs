//! Auto compaction: removes history that is older than a time, or all but a number of revisions.
//!
//! Runs on every member. The rules are etcd's, and pure; only the loop waits and sends requests.
//!
//! Invariant: only the leader compacts, so that a history is compacted once however many members run this.

use crate::{Error, Store};
use quorate_seams::{Monotonic, SharedClock};
use quorate_types::Revision;
use std::collections::VecDeque;
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);
/// Interval between two checks of the number of revisions.
const REVISION_INTERVAL: Duration = Duration::from_secs(300);
/// Revisions noted per compaction interval.
const SAMPLES_PER_INTERVAL: u32 = 10;

/// Which history is compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AutoCompaction {
    /// None.
    Off,
    /// History that is older than this time. Compactions are as far apart as this time, but at most
    /// an hour: with a time of up to an hour, up to twice as much history is kept.
    Periodic(Duration),
    /// All but this many revisions, checked every five minutes.
    Revision(i64),
}

/// When to compact, and to which revision.
#[derive(Debug)]
struct Periodic {
    /// Interval between two compactions: the period, but at most an hour.
    interval: Duration,
    /// Time before the next compaction: at first the whole period.
    wait: Duration,
    last: Monotonic,
    noted: VecDeque<Revision>,
    notes: usize,
}

impl Periodic {
    fn new(period: Duration, now: Monotonic) -> Self {
        let interval = period.min(HOUR);
        let notes = period.as_nanos() / (interval / SAMPLES_PER_INTERVAL).as_nanos().max(1) + 1;
        let notes = usize::try_from(notes).unwrap_or(usize::MAX);
        Self { interval, wait: period, last: now, noted: VecDeque::new(), notes }
    }

    fn pause(&self) -> Duration {
        self.interval / SAMPLES_PER_INTERVAL
    }

    /// Notes the present revision. If a compaction is due, returns the revision of one period ago.
    fn step(&mut self, now: Monotonic, revision: Revision) -> Option<Revision> {
        self.noted.push_back(revision);
        if self.noted.len() > self.notes {
            self.noted.pop_front();
        }
        if now - self.last < self.wait {
            return None;
        }
        self.wait = self.interval;
        self.noted.front().copied()
    }

    fn done(&mut self, now: Monotonic) {
        self.last = now;
    }
}

/// Compacts the history of a store for as long as it is polled.
pub async fn auto_compact<S: Store + ?Sized>(store: &S, clock: &SharedClock, rule: AutoCompaction) {
    match rule {
        AutoCompaction::Off => {}
        AutoCompaction::Periodic(period) => periodic(store, clock, period).await,
        AutoCompaction::Revision(keep) => by_revision(store, clock, keep).await,
    }
}

async fn periodic<S: Store + ?Sized>(store: &S, clock: &SharedClock, period: Duration) {
    let mut state = Periodic::new(period, clock.now());
    loop {
        let now = store.status();
        if let Some(revision) = state.step(clock.now(), now.revision)
            && now.leading().is_some()
            && compact_to(store, revision).await
        {
            state.done(clock.now());
        }
        clock.sleep(state.pause()).await;
    }
}

async fn by_revision<S: Store + ?Sized>(store: &S, clock: &SharedClock, keep: i64) {
    let mut last = Revision::NONE;
    loop {
        clock.sleep(REVISION_INTERVAL).await;
        let now = store.status();
        let revision = Revision(now.revision.0.saturating_sub(keep));
        if now.leading().is_some() && revision > last && compact_to(store, revision).await {
            last = revision;
        }
    }
}

/// Whether history before the revision is gone now.
async fn compact_to<S: Store + ?Sized>(store: &S, revision: Revision) -> bool {
    if revision <= store.status().compacted {
        return true;
    }
    match store.compact(revision).await {
        Ok(()) => {
            tracing::info!(revision = revision.0, "completed auto compaction");
            true
        }
        Err(Error::Compacted { .. }) => true,
        Err(error) => {
            tracing::warn!(revision = revision.0, %error, "failed auto compaction");
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemoryStore, Txn};
    use quorate_seams::ManualClock;
    use quorate_types::Term;

    /// Notes one more revision with each step; returns each compaction with its minute.
    fn run(period: Duration, steps: i64) -> Vec<(u64, i64)> {
        let mut now = Monotonic(Duration::ZERO);
        let mut state = Periodic::new(period, now);
        let mut compacted = Vec::new();
        for revision in 1..=steps {
            if let Some(to) = state.step(now, Revision(revision)) {
                compacted.push((now.0.as_secs() / 60, to.0));
                state.done(now);
            }
            now = now + state.pause();
        }
        compacted
    }

    #[test]
    fn a_short_period_is_also_the_interval() {
        // Ten notes in five minutes are one every half minute.
        assert_eq!(run(Duration::from_secs(300), 31), [(5, 1), (10, 11), (15, 21)]);
    }

    #[test]
    fn a_long_period_is_kept_and_compacted_every_hour() {
        // One note every six minutes. The first compaction, after two hours, goes to the first note.
        assert_eq!(run(2 * HOUR, 41), [(120, 1), (180, 11), (240, 21)]);
    }

    #[tokio::test]
    async fn only_the_leader_compacts_a_store() {
        let clock = ManualClock::new();
        let shared: SharedClock = clock.clone();
        let store = MemoryStore::new(shared.clone());
        for number in 0..20 {
            store.txn(Txn::put("key", number.to_string())).await.unwrap();
        }
        let rule = AutoCompaction::Revision(5);
        for (leader, compacted) in [(None, 0), (Some(MemoryStore::MEMBER), 16)] {
            store.set_leadership(leader, Term(1));
            let compacting = auto_compact(&*store, &shared, rule);
            let looks = async {
                for _ in 0..3 {
                    tokio::task::yield_now().await;
                    clock.advance(REVISION_INTERVAL);
                }
                tokio::task::yield_now().await;
            };
            tokio::select! { biased; () = compacting => {}, () = looks => {} }
            assert_eq!(store.status().compacted, Revision(compacted), "{leader:?}");
        }
    }
}
