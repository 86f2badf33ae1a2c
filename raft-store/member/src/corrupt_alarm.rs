//! Raises etcd's CORRUPT alarm for members whose data differs.

use crate::integrity::Integrity;
use crate::member_store::MemberStore;
use quorate_mvcc::{Alarm, AlarmKind};
use quorate_store::Error;
use quorate_types::{MemberId, Revision};

/// Stands for the whole cluster if no majority agrees (etcd's rule).
const WHOLE_CLUSTER: MemberId = MemberId(0);

impl MemberStore {
    /// As [`MemberStore::verify`], and raises [`AlarmKind::Corrupt`] for each member whose hash
    /// differs from that of the majority, or for member 0 if hashes differ and no majority agrees.
    ///
    /// # Errors
    /// As [`MemberStore::verify`] and [`MemberStore::raise`].
    #[quorate_macros::boxed]
    pub async fn verify_or_raise(&self) -> Result<Integrity, Error> {
        let voters: Vec<MemberId> = self.consensus().voters().into_keys().collect();
        let found = self.verify().await?;
        let suspects = found.suspects(&voters);
        if suspects.is_empty() {
            return Ok(found);
        }
        // A compaction during the check explains a difference, but not the same one twice.
        let again = self.verify().await?;
        if again.suspects(&voters) != suspects || !again.compactions().eq(found.compactions()) {
            return Ok(again);
        }
        for member in suspects {
            tracing::error!(member = %format!("{:x}", member.0), "found hash mismatch with a member");
            let alarm = Alarm { member, kind: AlarmKind::Corrupt };
            if !self.raised_alarms().contains(&alarm) {
                self.raise(alarm).await?;
            }
        }
        Ok(again)
    }
}

impl Integrity {
    fn suspects(&self, voters: &[MemberId]) -> Vec<MemberId> {
        let mut hashes = self.hashes.values().flatten().map(|it| (it.hash, it.compacted));
        let first = hashes.next();
        if hashes.all(|hash| Some(hash) == first) {
            return Vec::new();
        }
        let differs = |id: &MemberId| {
            self.beside_majority(*id, voters).is_some_and(|[own, common]| own != common)
        };
        let minority: Vec<MemberId> = self.hashes.keys().copied().filter(differs).collect();
        if minority.is_empty() { vec![WHOLE_CLUSTER] } else { minority }
    }

    fn compactions(&self) -> impl Iterator<Item = Option<Revision>> {
        self.hashes.values().map(|hash| Some(hash.as_ref().ok()?.compacted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_mvcc::HashKv;

    #[test]
    fn the_minority_is_suspected_or_else_the_whole_cluster() {
        let suspects = |hashes: [Option<u32>; 3]| {
            let revision = Revision(9);
            let voters = [1, 2, 3].map(MemberId);
            let answer =
                |hash| HashKv { hash, revision, compacted: Revision(4), current: revision };
            let answers = hashes.map(|hash| hash.map(answer).ok_or_else(|| "down".to_owned()));
            Integrity { revision, hashes: voters.into_iter().zip(answers).collect() }
                .suspects(&voters)
        };
        assert_eq!(suspects([Some(7), Some(7), None]), []);
        assert_eq!(suspects([Some(7), None, None]), []);
        assert_eq!(suspects([Some(8), Some(7), Some(7)]), [MemberId(1)]);
        assert_eq!(suspects([Some(8), Some(7), None]), [WHOLE_CLUSTER]);
    }
}
