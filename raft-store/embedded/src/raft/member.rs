//! A member that keeps its data on disk and replicates it with Raft.

use crate::layout::is_released;
use crate::{Error, MemberSettings, MemberTiming, RunningMember};
use futures::future::join;
use quorate_macros::async_impl;
use quorate_member::{Member, MemberOptions, Retention, Timing, WhenFull};
use quorate_seams::sync::Mutex;
use quorate_seams::{Task, spawn, spawn_detached};
use quorate_store::{SharedStore, auto_compact};
use quorate_types::MemberId;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;

/// Interval at which a member compares its hash with those of the others.
const HASH_INTERVAL: Duration = Duration::from_secs(3600);

/// The member of the replicated store; an error if the store is kept in memory, and so cannot be `what`.
pub fn raft_member<'a>(
    running: &'a Arc<dyn RunningMember>,
    what: &str,
) -> Result<&'a Member, Error> {
    running.durable().ok_or_else(|| Error::Member {
        member: running.store().status().member,
        reason: format!("keeps all data in memory and cannot be {what}: set data_dir"),
        source: None,
    })
}

pub(super) fn raft_timing(timing: MemberTiming) -> Timing {
    Timing::with_election_timeout(timing.heartbeat, timing.election)
}

/// As [`Error::member`], for a member that does not start.
fn not_started(id: MemberId, error: quorate_member::Error) -> Error {
    let listening = match &error {
        quorate_member::Error::Listen { addr, source } => Some((addr.to_string(), source)),
        quorate_member::Error::ListenUrl(error) => Some((error.url.to_string(), &error.source)),
        _ => None,
    };
    match listening.filter(|(_, source)| source.kind() == ErrorKind::AddrNotAvailable) {
        Some((address, _)) => {
            let reason = format!(
                "cannot listen on {address}, which is not an address of this machine: if its address has \
                 changed, start the member with the new one in its peers, and the others follow it there"
            );
            Error::Member { member: id, reason, source: Some(error.into()) }
        }
        None => Error::member(id, error),
    }
}

/// A member of the replicated store.
#[derive(Debug)]
pub(crate) struct DurableMember {
    pub(crate) member: Member,
    settings: MemberSettings,
    /// Raises the versions of state machines, once the member is ready.
    versions: Mutex<Option<Task<()>>>,
    _maintenance: Task<()>,
}

impl DurableMember {
    /// Starts a member that compacts its history, checks its hash, and recovers automatically when it is full.
    pub(crate) async fn start(
        options: MemberOptions,
        settings: &MemberSettings,
    ) -> Result<Self, Error> {
        let MemberSettings { timing, limits: history, seams, machines, .. } = settings;
        let id = options.id;
        let options = machines.install(options.timing(raft_timing(*timing)).quota(history.quota));
        // A store with a small quota keeps a shorter Raft log.
        let usual = Retention::default();
        let retention = Retention {
            snapshot_bytes: usual.snapshot_bytes.min(history.quota / 4),
            keep_bytes: usual.keep_bytes.min(history.quota / 2),
        };
        let options = options.when_full(WhenFull::Recover).retention(retention);
        // If it is not, starting the member fails with the reason.
        is_released(&options.data_dir, &*seams.clock).await;
        let member = Member::start(options, seams.clone()).await;
        let member = member.map_err(|error| not_started(id, error))?;
        if settings.has_short_lease_extension {
            member.core().shorten_lease_extension();
        }
        let (core, clock) = (member.core().clone(), seams.clock.clone());
        let kept = history.kept;
        let maintenance = spawn(async move {
            join(auto_compact(&core, &clock, kept), core.check_hashes(HASH_INTERVAL)).await;
        });
        let (settings, versions) = (settings.clone(), Mutex::default());
        Ok(Self { member, settings, versions, _maintenance: maintenance })
    }

    /// Tells the other members which versions of state machines this one supports. It must be ready.
    pub(crate) async fn publish_machines(&self) -> Result<(), Error> {
        let MemberSettings { machines, seams, .. } = &self.settings;
        let task = machines.publish(self.member.core(), seams).await?;
        *self.versions.lock() = Some(task);
        Ok(())
    }

    /// Shuts down without handing leadership over.
    pub(crate) async fn close(&self) -> Result<(), Error> {
        drop(self.versions.lock().take());
        self.member.close().await.map_err(|error| Error::member(self.member.id(), error))
    }
}

/// Stops a member that was neither shut down nor killed. Its directory stays locked until nothing uses it any more, so
/// that the next start can wait for that.
impl Drop for DurableMember {
    fn drop(&mut self) {
        // Without a runtime, nothing runs any more.
        if Handle::try_current().is_ok() {
            let member = self.member.clone();
            drop(spawn_detached(async move { member.kill().await }));
        }
    }
}

#[async_impl]
impl RunningMember for DurableMember {
    fn store(&self) -> SharedStore {
        self.member.store()
    }

    fn reserve(&self) -> SharedStore {
        self.member.core().with_reserve()
    }

    fn durable(&self) -> Option<&Member> {
        Some(&self.member)
    }

    async fn ready(&self, limit: Duration) -> Result<(), Error> {
        let ready = self.member.wait_ready(limit).await;
        ready.map_err(|error| Error::member(self.member.id(), error))?;
        self.publish_machines().await
    }

    async fn failed(&self) -> Error {
        match self.member.ended().await {
            Err(error) => Error::member(self.member.id(), error),
            Ok(()) => std::future::pending().await,
        }
    }

    async fn shut_down(&self) -> Result<(), Error> {
        drop(self.versions.lock().take());
        self.member.shutdown().await.map_err(|error| Error::member(self.member.id(), error))
    }

    async fn kill(&self) {
        drop(self.versions.lock().take());
        self.member.kill().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_election_and_a_short_extension_add_less_than_two_seconds_to_a_lease() {
        let Timing { election_min, election_max, .. } = raft_timing(MemberTiming::default());
        assert_eq!(2 * election_max + election_min / 5, Duration::from_millis(1880));
    }
}
