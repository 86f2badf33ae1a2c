//! The cluster version, see [`quorate_mvcc::Mvcc::version`]: raised by the leader, and checked
//! before anything is written that only newer members can read.
//!
//! Invariant: it rises above [`OLDEST_VERSION`] only when all members, including learners, respond
//! and support the new version. Members that do not support the oldest version are refused, so a
//! leader commits that one without asking. Where processes other than the members count too, the caller decides
//! instead: see [`MemberStore::begin_cluster_version`].

use crate::member_store::MemberStore;
use bytes::Bytes;
use quorate_mvcc::{Mvcc, OLDEST_VERSION, begin_version};
use quorate_raft::{Attempt, Consensus};
use quorate_seams::SharedClock;
use quorate_store::Error;
use quorate_types::MemberId;
use std::sync::Weak;
use std::time::Duration;

impl MemberStore {
    /// The newest format version that all members can read, as far as this one has applied the log;
    /// 0 once it has stopped. It rises automatically as soon as the last member runs a newer
    /// release, and never falls: members of the previous release are refused from then on.
    #[must_use]
    pub fn cluster_version(&self) -> u8 {
        self.inner.state().map_or(0, |state| state.version())
    }

    /// If this member leads, raises the cluster's version as far as the members allow, without
    /// waiting for the next periodic check.
    #[quorate_macros::boxed]
    pub async fn update_cluster_version(&self) {
        let version = self.cluster_version();
        if version < self.inner.automatic_version && self.consensus().is_leading() {
            raise(self.consensus(), version).await;
        }
    }

    /// Commits a version that the caller knows all members to support. Returns whether the cluster has that version now.
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn begin_cluster_version(&self, version: u8) -> bool {
        self.cluster_version() >= version || begin(self.consensus(), version).await
    }
}

/// Raises the cluster's version if all members support a newer one. Returns whether it did.
async fn raise(consensus: &Consensus, version: u8) -> bool {
    let common = if version < OLDEST_VERSION {
        Some(OLDEST_VERSION)
    } else {
        consensus.common_version().await
    };
    let Some(common) = common.filter(|common| *common > version) else { return false };
    begin(consensus, common).await
}

async fn begin(consensus: &Consensus, version: u8) -> bool {
    // This waits for the replay of the log. If that fails, the earlier release must still start.
    let Some(term) = consensus.confirm_leadership().await else { return false };
    let begun = consensus.propose_in_term(begin_version(version), term).await;
    let is_raised = matches!(begun, Attempt::Done(Ok(_)));
    if is_raised {
        tracing::info!("the cluster version is now {version}");
    }
    is_raised
}

/// Refuses a command that some member may not be able to read: that member would stop at it.
pub(crate) fn check(
    command: Bytes,
    cluster: impl FnOnce() -> Result<u8, Error>,
) -> Result<Bytes, Error> {
    let needed = command.first().copied().unwrap_or_default();
    if needed > OLDEST_VERSION {
        let version = cluster()?;
        if needed > version {
            return Err(Error::unavailable(format!(
                "this request needs cluster version {needed}, but the cluster stays at version \
                 {version} until all members run the newer release"
            )));
        }
    }
    Ok(command)
}

/// The leader's task that raises the cluster version.
pub(crate) struct VersionMonitor {
    pub(crate) member: MemberId,
    pub(crate) consensus: Consensus,
    pub(crate) clock: SharedClock,
    /// Interval between checks of the other members' versions.
    pub(crate) every: Duration,
    /// The highest version that this member commits by itself.
    pub(crate) target: u8,
}

impl VersionMonitor {
    /// Runs until the cluster has the target version.
    pub(crate) async fn run(self, state: Weak<Mvcc>) {
        let mut leadership = self.consensus.leadership();
        while let Some(version) = state.upgrade().map(|state| state.version())
            && version < self.target
        {
            let leads = leadership.borrow_and_update().leader == Some(self.member);
            if leads && raise(&self.consensus, version).await {
                continue;
            }
            tokio::select! {
                biased;
                () = self.clock.sleep(self.every) => {}
                changed = leadership.changed() => {
                    if changed.is_err() {
                        return;
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_commands_wait_for_the_cluster_version() {
        let command = |version| Bytes::from(vec![version, 1, 2]);
        let never = || -> Result<u8, Error> { panic!("every member reads it") };
        for version in 1..=OLDEST_VERSION {
            assert_eq!(check(command(version), never), Ok(command(version)));
        }
        let refused = check(command(7), || Ok(6)).unwrap_err();
        assert!(refused.is_transient() && refused.to_string().contains("version 7"), "{refused}");
        assert_eq!(check(command(7), || Ok(7)), Ok(command(7)));
    }
}
