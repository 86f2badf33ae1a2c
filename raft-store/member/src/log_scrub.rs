//! Looks for damage in the raft log of a running member, and heals it.
//!
//! Such a member has its vote in memory and the effect of its entries in its state. So it flushes
//! the state, and purges the log past the damaged segment. That needs no other member.

use quorate_log::{Error, RaftLog, ScrubPosition, Scrubbed};
use quorate_raft::Consensus;
use quorate_seams::{SharedClock, spawn_blocking};
use std::time::Duration;

const TICK: Duration = Duration::from_secs(1);
/// Bytes that are verified in a tick.
const STEP_BYTES: u64 = 2 << 20;
/// Ticks of rest after a pass, for each tick that the pass took.
const REST_FACTOR: u32 = 5;
const MAX_REST_TICKS: u32 = 600;
/// Ticks before another attempt, after a failure that is no damage.
const RETRY_TICKS: u32 = 60;

#[derive(Debug)]
pub(crate) struct LogScrub {
    pub(crate) log: RaftLog,
    pub(crate) consensus: Consensus,
    pub(crate) clock: SharedClock,
}

impl LogScrub {
    /// Runs for the life of a member, and ends it if the log can no longer be written.
    pub(crate) async fn run(self) {
        let mut rest = 0;
        loop {
            rest = match self.pass_after(rest).await {
                Ok(ticks) => ticks.saturating_mul(REST_FACTOR).min(MAX_REST_TICKS),
                Err(Error::Closed) => return,
                Err(error @ Error::Poisoned { .. }) => {
                    return self.consensus.fail(error.to_string());
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot verify the raft log");
                    RETRY_TICKS
                }
            };
        }
    }

    /// Rests for so many ticks, and verifies the whole log. Returns the ticks that this took.
    async fn pass_after(&self, rest: u32) -> Result<u32, Error> {
        for _ in 0..rest {
            self.tick().await?;
        }
        let mut position = ScrubPosition::default();
        let mut ticks = 0;
        loop {
            self.tick().await?;
            ticks += 1;
            match self.blocking(move |log| log.scrub(position, STEP_BYTES)).await? {
                Scrubbed::UpTo(next) => position = next,
                Scrubbed::Damaged { segment, error } => {
                    tracing::warn!(
                        "{error}; flushing the state, so that this file is no longer needed"
                    );
                    self.heal(segment).await?;
                    tracing::warn!(
                        "the damaged file of the log is deleted, and nothing is lost; check the disk"
                    );
                }
                _ => return Ok(ticks),
            }
        }
    }

    async fn heal(&self, segment: u64) -> Result<(), Error> {
        while let Some(last) = self.blocking(move |log| log.abandon(segment)).await? {
            self.consensus.purge_log(last).await;
            self.tick().await?;
        }
        Ok(())
    }

    /// Waits for the next tick, and syncs the log's metainfo.
    async fn tick(&self) -> Result<(), Error> {
        self.clock.tick(TICK).await;
        if self.log.has_unsynced_metainfo() {
            self.blocking(RaftLog::sync_metainfo).await?;
        }
        Ok(())
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&RaftLog) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let log = self.log.clone();
        spawn_blocking(move || work(&log)).await.unwrap_or_else(|| {
            self.consensus.fail("verifying the raft log panicked".to_owned());
            Err(Error::Closed)
        })
    }
}
