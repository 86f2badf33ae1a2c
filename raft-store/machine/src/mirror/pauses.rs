//! Notices that the process of a mirror has been paused. The mirror's watch cannot: it has heard nothing of the pause, and
//! still names the leader from before.

use quorate_coordination::retry::retry;
use quorate_seams::{Backoff, Monotonic, SharedClock, timeout};
use quorate_store::{Error, ProgressRequester, RangeRequest, SharedStore};
use quorate_types::Revision;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// As long as a store may be without a leader before its mirrors are stale.
const MAX_PAUSE: Duration = Duration::from_secs(4);
/// The pauses between requests for progress. One may be lost, or reach a member that has not applied the revision yet.
pub(super) const PROGRESS_INTERVAL: Backoff =
    Backoff { base: Duration::from_millis(5), limit: Duration::from_secs(1) };

pub(super) struct PauseDetector {
    clock: SharedClock,
    /// When the mirror was last known to follow the store, in milliseconds of the clock's boot time.
    confirmed: AtomicU64,
}

impl PauseDetector {
    pub(super) fn new(clock: SharedClock) -> Self {
        Self { confirmed: millis(clock.boot_time()).into(), clock }
    }

    /// Whether the process has been paused, and the mirror has not caught up since.
    pub(super) fn is_behind(&self) -> bool {
        self.is_behind_at(self.clock.boot_time())
    }

    /// Runs until it is dropped. It calls `notify` when it has noticed a pause, and when the mirror has caught up.
    pub(super) async fn run(
        &self,
        store: &SharedStore,
        progress: &ProgressRequester,
        mut reached: watch::Receiver<Revision>,
        notify: impl Fn(),
    ) {
        loop {
            self.clock.tick(CHECK_INTERVAL).await;
            let now = self.clock.boot_time();
            if !self.is_behind_at(now) {
                self.confirmed.store(millis(now), Ordering::Relaxed);
                continue;
            }
            notify();
            if self.catch_up(store, progress, &mut reached).await.is_ok() {
                self.confirmed.store(millis(now), Ordering::Release);
                notify();
            }
        }
    }

    async fn catch_up(
        &self,
        store: &SharedStore,
        progress: &ProgressRequester,
        reached: &mut watch::Receiver<Revision>,
    ) -> Result<(), Error> {
        let latest = retry(|| store.range(RangeRequest::key("/").count_only())).await?.revision;
        let mut requests = 0_u32;
        while *reached.borrow() < latest {
            progress.request();
            requests = requests.saturating_add(1);
            let arrives = async { drop(reached.wait_for(|it| *it >= latest).await) };
            timeout(&*self.clock, PROGRESS_INTERVAL.delay(requests, 0), arrives).await;
        }
        Ok(())
    }

    fn is_behind_at(&self, now: Monotonic) -> bool {
        now.0 > Duration::from_millis(self.confirmed.load(Ordering::Acquire)) + MAX_PAUSE
    }
}

fn millis(time: Monotonic) -> u64 {
    u64::try_from(time.0.as_millis()).unwrap_or(u64::MAX)
}
