//! A fixed set of members in this process: those of a `Cluster`, or one in memory.

use super::Backend;
use super::local_leader::LocalLeaderStore;
use crate::assembly::StoreSettings;
use crate::{Error, Result};
use futures::StreamExt;
use futures::future::{join_all, try_join_all};
use futures::stream::FuturesUnordered;
use quorate_embedded::{FailoverStore, MemberLauncher, Members, RunningMember};
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use quorate_seams::{RuntimeClock, timeout};
use quorate_store::SharedStore;
use quorate_types::{ClusterId, MemberId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long a member may take to find a leader and catch up with it.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the members together may take to stop. Each waits for the command that it is applying.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// The members that a launcher has started.
#[derive(Debug)]
pub struct LocalMembers {
    launcher: Arc<dyn MemberLauncher>,
    running: Mutex<Members>,
    endpoints: Arc<FailoverStore>,
    store: Arc<LocalLeaderStore>,
}

impl LocalMembers {
    /// Starts all members, or none: if one cannot start, the others are stopped in order.
    pub(crate) async fn start(
        launcher: Arc<dyn MemberLauncher>,
        settings: &StoreSettings,
    ) -> Result<Self> {
        // As an etcd client does: five seconds and two elections.
        let retry_timeout = Duration::from_secs(5) + 4 * settings.timing.election;
        let endpoints = FailoverStore::new(settings.seams.clone(), retry_timeout);
        let store = Arc::new(LocalLeaderStore::new(endpoints.clone()));
        let members = Self { launcher, running: Mutex::default(), endpoints, store };
        members.launch(members.launcher.ids()).await?;
        Ok(members)
    }

    /// The members that run now.
    pub fn running(&self) -> Members {
        self.running.lock().clone()
    }

    /// A store that sends requests to any of them that answers.
    pub fn endpoints(&self) -> Arc<FailoverStore> {
        self.endpoints.clone()
    }

    /// Starts a stopped member, and waits until it has caught up.
    #[quorate_macros::boxed]
    pub async fn restart_member(&self, id: MemberId) -> Result<Arc<dyn RunningMember>> {
        if self.running.lock().contains_key(&id) {
            return Err(member_error(id, "is already running"));
        }
        self.launch(vec![id]).await?;
        self.running().remove(&id).ok_or(Error::Stopped)
    }

    /// Stops a member as a crash would.
    pub async fn kill_member(&self, id: MemberId) -> Result<()> {
        self.remove(id)?.kill().await;
        Ok(())
    }

    /// Stops a member in order.
    pub async fn stop_member(&self, id: MemberId) -> Result<()> {
        Ok(self.remove(id)?.shut_down().await?)
    }

    async fn launch(&self, ids: Vec<MemberId>) -> Result<()> {
        let mut started = Members::new();
        let starting = ids.into_iter().map(|id| (id, self.launcher.start(id))).collect();
        let mut outcome = start_all(starting, &mut started).await;
        if outcome.is_ok() {
            let ready = try_join_all(started.values().map(|member| member.ready(READY_TIMEOUT)));
            outcome = ready.await.map(drop);
        }
        if let Err(error) = outcome {
            if let Err(error) = stop_all(started).await {
                tracing::warn!(%error, "a member did not shut down cleanly");
            }
            return Err(error.into());
        }
        for (id, member) in &started {
            self.endpoints.insert(*id, &**member);
        }
        self.running.lock().extend(started);
        self.store.refresh();
        Ok(())
    }

    fn remove(&self, id: MemberId) -> Result<Arc<dyn RunningMember>> {
        let member = self.running.lock().remove(&id);
        let member = member.ok_or_else(|| member_error(id, "is not running in this process"))?;
        self.endpoints.remove(id);
        self.store.refresh();
        Ok(member)
    }

    /// The addresses of all voters, by id; none if no member on disk runs.
    fn durable_voters(&self) -> BTreeMap<MemberId, String> {
        #[cfg(feature = "raft")]
        if let Some(member) = self.members().iter().find_map(|member| member.durable()) {
            let members = member.members().into_iter();
            let voters = members.filter(|member| member.role == quorate_member::Role::Voter);
            return voters.map(|voter| (voter.id, voter.addr)).collect();
        }
        BTreeMap::new()
    }
}

#[async_impl]
impl Backend for LocalMembers {
    fn endpoints(&self) -> Arc<FailoverStore> {
        self.endpoints.clone()
    }

    fn store(&self) -> SharedStore {
        self.store.clone()
    }

    fn members(&self) -> Vec<Arc<dyn RunningMember>> {
        self.running.lock().values().cloned().collect()
    }

    fn cluster_id(&self) -> ClusterId {
        #[cfg(feature = "raft")]
        if let Some(member) = self.members().iter().find_map(|member| member.durable()) {
            return member.cluster();
        }
        ClusterId(0)
    }

    #[cfg(feature = "raft")]
    fn restored_at(&self) -> Option<quorate_types::Revision> {
        self.launcher.restored_at()
    }

    #[cfg(feature = "raft")]
    fn epoch_offset(&self) -> i64 {
        self.launcher.epoch_offset()
    }

    fn is_voter(&self) -> bool {
        let voters = self.durable_voters();
        voters.keys().any(|id| self.endpoints.contains(*id))
    }

    fn voters(&self) -> Vec<String> {
        self.durable_voters().into_values().collect()
    }

    async fn failed(&self) -> Error {
        let members = self.members();
        let mut working: FuturesUnordered<_> =
            members.iter().map(|member| member.failed()).collect();
        while let Some(failure) = working.next().await {
            if working.len() <= members.len() / 2 {
                return failure.into();
            }
        }
        std::future::pending().await
    }

    async fn shut_down(&self) -> Result<()> {
        let members = std::mem::take(&mut *self.running.lock());
        stop_all(members).await
    }

    async fn kill(&self) {
        let members = std::mem::take(&mut *self.running.lock());
        for member in members.into_values() {
            member.kill().await;
        }
    }
}

/// Waits until every future has ended, and keeps what has started even if something else failed.
pub async fn start_all<K: Ord, T, E, F: Future<Output = Result<T, E>>>(
    starting: Vec<(K, F)>,
    started: &mut BTreeMap<K, T>,
) -> Result<(), E> {
    let (keys, starting): (Vec<K>, Vec<F>) = starting.into_iter().unzip();
    let results = join_all(starting).await;
    let mut outcome = Ok(());
    for (key, result) in keys.into_iter().zip(results) {
        match result {
            Ok(value) => drop(started.insert(key, value)),
            Err(error) => outcome = outcome.and(Err(error)),
        }
    }
    outcome
}

/// Stops one member after the other, and goes on after a failure.
async fn stop_all(members: Members) -> Result<()> {
    let clock = RuntimeClock::shared();
    let deadline = clock.now() + STOP_TIMEOUT;
    let late = format!("has not stopped within {STOP_TIMEOUT:?}, see the log");
    let mut outcome = Ok(());
    for (id, member) in members {
        let stopped = match timeout(&*clock, deadline - clock.now(), member.shut_down()).await {
            Some(stopped) => stopped.map_err(Error::from),
            None => Err(member_error(id, &late)),
        };
        outcome = outcome.and(stopped);
    }
    outcome
}

fn member_error(member: MemberId, reason: &str) -> Error {
    quorate_embedded::Error::Member { member, reason: reason.to_owned(), source: None }.into()
}
