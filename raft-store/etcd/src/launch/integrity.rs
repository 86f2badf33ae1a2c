//! Compares the history with that of the other members.

use super::LaunchError;
use quorate_member::Member;
use quorate_seams::SharedClock;
use quorate_store::Store;
use std::time::Duration;

/// Refuses to serve a history that differs from that of other members. A cluster without a leader,
/// or members that do not respond, are not a reason to refuse (etcd's rule).
pub(crate) async fn check_at_start(member: &Member, limit: Duration) -> Result<(), LaunchError> {
    if let Err(error) = member.wait_ready(limit).await {
        tracing::warn!(%error, "skipped the corruption check: there is no leader");
        return Ok(());
    }
    match member.verify().await {
        Ok(found) if !found.diverged(member.id()).is_empty() => {
            return Err(LaunchError::Inconsistent { member: member.id() });
        }
        Ok(_) => tracing::info!("initial corruption checking passed; no corruption"),
        Err(error) => tracing::warn!(%error, "corruption check failed to run"),
    }
    Ok(())
}

/// Repeats the comparison at an interval, while this member leads.
pub(crate) async fn check_forever(member: Member, clock: SharedClock, every: Duration) {
    loop {
        clock.sleep(every).await;
        if member.wait_ready(every).await.is_ok() && leads(&member) {
            check(&member).await;
        }
    }
}

/// Repeats the comparison after each compaction while this member leads, at most once an interval.
pub(crate) async fn check_compactions(member: Member, clock: SharedClock, every: Duration) {
    let mut checked = Store::status(&member).compacted;
    loop {
        clock.sleep(every).await;
        let compacted = Store::status(&member).compacted;
        if compacted != checked && leads(&member) && check(&member).await {
            checked = compacted;
        }
    }
}

/// Compares the hashes, and raises CORRUPT if they differ; `false` if the check could not run.
async fn check(member: &Member) -> bool {
    let found = match member.core().verify_or_raise().await {
        Ok(found) => found,
        Err(error) => {
            tracing::warn!(%error, "corruption check failed to run");
            return false;
        }
    };
    if found.is_whole() {
        tracing::info!(revision = found.revision.0, "successfully checked hash on whole cluster");
    }
    true
}

fn leads(member: &Member) -> bool {
    Store::status(member).leading().is_some()
}
