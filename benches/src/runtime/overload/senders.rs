//! Five processes that send the load which they are given, and the sum of their counts.

use super::message::{Counts, Load};
use super::process::SHARDS;
use crate::Outcome;
use crate::runtime::harness::{Cluster, POLL_INTERVAL, WAIT_LIMIT, poll, this_program};
use futures::future::try_join_all;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::time::timeout;

pub(super) const PROCESSES: usize = 5;
/// How long no grant may have changed in a cluster that has settled.
const CALM: Duration = Duration::from_secs(5);

pub(super) struct Senders(Cluster);

impl Senders {
    /// Returns once the shards have owners, and stay with them.
    pub(super) async fn start(dir: &Path) -> Outcome<Self> {
        let mut senders = Self(Cluster::on_loopback("overload-process", PROCESSES, dir)?);
        for slot in 0..PROCESSES {
            senders.0.spawn(slot, &mut this_program()?)?;
        }
        let mut acquired = 0;
        let mut changed = Instant::now();
        let is_settled = |counts: &Counts| {
            if counts.acquired != acquired {
                acquired = counts.acquired;
                changed = Instant::now();
            }
            counts.acquired - counts.released == SHARDS as usize && changed.elapsed() >= CALM
        };
        senders.wait("the shards do not settle", is_settled).await?;
        Ok(senders)
    }

    pub(super) async fn set_load(&mut self, load: Load) -> Outcome<()> {
        self.ask(Some(load)).await.map(drop)
    }

    pub(super) async fn counts(&mut self) -> Outcome<Counts> {
        self.ask(None).await
    }

    pub(super) async fn wait(
        &mut self,
        fault: &str,
        mut holds: impl FnMut(&Counts) -> bool,
    ) -> Outcome<()> {
        poll(fault, POLL_INTERVAL, async || Ok(holds(&self.counts().await?).then_some(()))).await
    }

    async fn ask(&mut self, load: Option<Load>) -> Outcome<Counts> {
        let answers =
            try_join_all(self.0.processes.values_mut().map(|process| process.ask::<Counts>(&load)));
        let all = timeout(WAIT_LIMIT, answers).await.map_err(|_| "a process does not answer")??;
        Ok(all.into_iter().fold(Counts::default(), Counts::merge))
    }
}
