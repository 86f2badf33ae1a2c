//! Maintenance of members that keep their state on disk.

use super::{Maintenance, StoreSize};
use crate::Result;
use quorate_embedded::raft_member;
use quorate_member::{Alarm, Integrity, Member, Metrics};

impl Maintenance<'_> {
    /// The size and quota of the store on this instance's disk; none unless it votes.
    ///
    /// # Errors
    /// The state cannot be read.
    pub async fn sizes(&self) -> Result<Vec<StoreSize>> {
        let mut sizes = Vec::new();
        for running in self.running() {
            let Some(member) = running.durable() else { continue };
            sizes.push(StoreSize {
                member: member.id(),
                bytes: member.size().await?,
                quota: member.quota_bytes(),
                full: running.is_full(),
            });
        }
        Ok(sizes)
    }

    /// Frees the space of deleted rows and compacted history on this instance's disk. Reads and
    /// writes continue.
    ///
    /// # Errors
    /// The state cannot be written.
    pub async fn defragment(&self) -> Result<()> {
        for running in self.running() {
            if let Some(member) = running.durable() {
                member.defragment().await?;
            }
        }
        Ok(())
    }

    /// Compares the data of all voters. Each reads its whole history for this.
    ///
    /// # Errors
    /// This instance does not vote, or no leader answers.
    pub async fn verify(&self) -> Result<Integrity> {
        let running = self.any()?;
        let member = raft_member(&running, "compared")?;
        Ok(member.verify().await.map_err(|error| member.core().explain(error))?)
    }

    /// Whether this instance hears from a leader that a majority follows. Without that, nothing can
    /// be written.
    #[must_use]
    pub fn has_majority(&self) -> bool {
        let running = self.running();
        if running.is_empty() {
            return self.instance.unguarded_store().status().leader.is_some();
        }
        running.iter().any(|one| one.durable().is_none_or(|member| member.core().has_majority()))
    }

    /// The alarms of all voters, such as a full store; none unless this instance votes.
    #[must_use]
    pub fn alarms(&self) -> Vec<Alarm> {
        let running = self.running();
        let members = running.iter().filter_map(|running| running.durable());
        let mut alarms: Vec<_> = members.flat_map(Member::raised_alarms).collect();
        alarms.sort_unstable();
        alarms.dedup();
        alarms
    }

    /// The metrics of the members in this process, and of scheduled backups.
    #[doc(hidden)]
    pub async fn metrics(&self) -> Result<String> {
        let mut metrics = Vec::new();
        for running in self.running() {
            if let Some(member) = running.durable() {
                metrics.push(member.metrics().await?);
            }
        }
        Ok(Metrics::to_text_of(&metrics) + &self.backup_metrics())
    }

    /// The metrics of scheduled backups, while this instance takes them.
    #[doc(hidden)]
    #[must_use]
    pub fn backup_metrics(&self) -> String {
        if !self.takes_backups() {
            return String::new();
        }
        self.instance.shared.backups.to_text(self.instance.clock().wall())
    }
}
