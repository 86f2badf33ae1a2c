//! Makes the state durable while the member is idle, so that a crash leaves little to replay.

use crate::member_store::MemberStore;
use quorate_mvcc::Mvcc;
use quorate_raft::Consensus;
use quorate_seams::SharedClock;
use quorate_types::LogIndex;
use std::sync::Weak;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(5);
/// Periods without any entry after which the state is flushed. Each flush makes new files, so a
/// store with a write now and then must not count as idle.
const IDLE_PERIODS: u32 = 12;

impl MemberStore {
    /// The last log entry that is known to be durable in the state: a restart replays only later
    /// ones. `None` before the first, and once the member has stopped.
    #[must_use]
    pub fn durable_index(&self) -> Option<LogIndex> {
        self.inner.state().ok()?.durable_index()
    }
}

/// Runs for the life of a member. Entries that run the application's code on every member are flushed after a single
/// period without another one, because the next release may not be able to replay them.
pub(crate) async fn run(state: Weak<Mvcc>, consensus: Consensus, clock: SharedClock) {
    let mut any = LastEntry::default();
    let mut custom = LastEntry::default();
    loop {
        clock.tick(PERIOD).await;
        let Some(state) = state.upgrade() else { return };
        any.observe(state.applied().index);
        custom.observe(state.last_custom_entry());
        let durable = state.durable_index();
        drop(state);
        if any.is_due(IDLE_PERIODS, durable) || custom.is_due(1, durable) {
            consensus.make_durable().await;
        }
    }
}

/// The last entry of a kind, and for how many periods it has been the last.
#[derive(Default)]
struct LastEntry {
    index: Option<LogIndex>,
    periods: u32,
}

impl LastEntry {
    fn observe(&mut self, index: Option<LogIndex>) {
        self.periods = if index == self.index { self.periods.saturating_add(1) } else { 0 };
        self.index = index;
    }

    fn is_due(&self, periods: u32, durable: Option<LogIndex>) -> bool {
        self.periods >= periods && self.index > durable
    }
}
