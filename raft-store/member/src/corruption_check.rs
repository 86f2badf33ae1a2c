//! Compares a member's hash with those of the others from time to time, and ends the member if a
//! majority has another one.

use crate::integrity::Integrity;
use crate::member_store::MemberStore;
use quorate_seams::spawn_blocking;
use quorate_types::{MemberId, Revision};
use std::time::Duration;

/// The time until the first check, and at first between two that give no result.
const RETRY: Duration = Duration::from_secs(10);

impl MemberStore {
    /// Checks this member's hash soon, and then at an interval, for as long as it is polled. If a
    /// majority of the voters has another one, a [`crate::Member`] ends, and takes the state of
    /// another member at its next start. Every member reads its whole history for each check.
    pub async fn check_hashes(&self, interval: Duration) {
        let (clock, first) = (&self.inner.seams.clock, RETRY.min(interval));
        let (mut pause, mut retry) = (first, first);
        loop {
            clock.sleep(pause).await;
            (pause, retry) = match self.check_hash().await {
                Some(()) => (interval, first),
                None => (retry, retry.saturating_mul(2).min(interval)),
            };
        }
    }

    /// `None` if the check gives no result.
    async fn check_hash(&self) -> Option<()> {
        if self.members().len() == 1 {
            return Some(());
        }
        let voters: Vec<MemberId> = self.consensus().voters().into_keys().collect();
        let found = self.verify().await.ok()?;
        let Some([own, common]) = found.beside_majority(self.id(), &voters) else {
            if !found.diverged(self.id()).is_empty() {
                tracing::error!(
                    "the members have different data at revision {}, and no majority agrees: if \
                     all of them run, force a new cluster on one, or restore a backup",
                    found.revision
                );
            }
            return None;
        };
        if own == common {
            return Some(());
        }
        // A compaction during the check explains a difference, but not the same one twice.
        let again = self.verify().await.ok()?.beside_majority(self.id(), &voters)?;
        if again[0] == again[1] || again.map(|(_, compacted)| compacted) != [own.1, common.1] {
            return None;
        }
        let reason = format!("the majority has another hash at revision {}", found.revision);
        let state = self.inner.state().ok()?;
        let error = spawn_blocking(move || state.mark_diverged(&reason)).await?;
        self.consensus().fail(error.to_string());
        Some(())
    }
}

impl Integrity {
    /// The hash and compacted revision of a member, and those that most voters have.
    pub(crate) fn beside_majority(
        &self,
        own: MemberId,
        voters: &[MemberId],
    ) -> Option<[(u32, Revision); 2]> {
        let of = |id: &MemberId| {
            let hash = self.hashes.get(id)?.as_ref().ok()?;
            Some((hash.hash, hash.compacted))
        };
        let all = || voters.iter().filter_map(of);
        let common = all().find(|one| 2 * all().filter(|it| it == one).count() > voters.len());
        Some([of(&own)?, common?])
    }
}
