//! An instance that finds its cluster by seeds, and is a Raft member only while it votes or stands by.

use super::{Backend, retry};
use crate::assembly::StoreSettings;
use crate::status::Monitor;
use crate::{Error, Result};
use futures::future::join;
use quorate_coordination::unstable::Presence;
use quorate_embedded::{Autopilot, AutopilotSettings, DirLock, FailoverStore, RunningMember};
use quorate_encryption::Participant;
use quorate_machine::Announcement;
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, Task, timeout};
use quorate_store::SharedStore;
use quorate_types::{ClusterId, Revision};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long a shutdown tries to withdraw the announcements, which otherwise expire.
const WITHDRAW_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Networked {
    /// Whether the instance has said that it will not return.
    has_left: AtomicBool,
    joined: Joined,
    /// Its encryption keys and its settings, as the others see them.
    presence: Arc<Presence>,
    _renewal: Task<()>,
    autopilot: Autopilot,
    clock: SharedClock,
    succession: Option<u64>,
    /// Declared last, so that the directory stays locked until everything else has stopped.
    lock: Mutex<Option<DirLock>>,
}

/// What needs a working store to start.
struct Joined {
    store: SharedStore,
    /// The versions of machines that this instance supports.
    announcement: Announcement,
    keys: Arc<Participant>,
    /// Follows the keys of the cluster, and encrypts stored values with them.
    _upkeep: Task<()>,
}

impl Networked {
    pub(crate) async fn start(
        mut own: AutopilotSettings,
        dir: &Path,
        settings: &StoreSettings,
        lease: Duration,
        monitor: &Monitor,
    ) -> Result<Self> {
        let mut lock = settings.open_data_dir()?;
        // The processes of a simulation are not those of the machine.
        let is_real = settings.platform.is_none();
        let succession = if is_real { lock.as_mut().and_then(DirLock::succession) } else { None };
        let lock = Mutex::new(lock);
        let clock = settings.seams.clock.clone();
        // A start that fails after it has been given a vote could cost the cluster its majority.
        own.defers_vote = true;
        let members = settings.member_settings(dir).short_lease_extension();
        let opened = |observer| monitor.attach_observer(observer);
        let autopilot = Autopilot::start_with_observer(own, members, &opened).await?;
        let (presence, renewal) =
            Presence::start(autopilot.store(), autopilot.name(), lease, clock.clone());
        let joined = tokio::select! {
            biased;
            joined = retry(&*clock, || Joined::start(&autopilot, &presence, settings, lease)) => match joined {
                // A failure closes the store before its cause is known.
                Err(_) if autopilot.store().is_closed() => Err(autopilot.failed().await.into()),
                joined => joined,
            },
            failure = autopilot.failed() => Err(failure.into()),
        };
        if joined.is_err() {
            timeout(&*clock, WITHDRAW_TIMEOUT, presence.withdraw()).await;
            if let Err(error) = autopilot.shutdown().await {
                tracing::warn!(%error, "the instance did not shut down cleanly");
            }
        }
        Ok(Self {
            has_left: AtomicBool::new(false),
            joined: joined?,
            presence,
            _renewal: renewal,
            autopilot,
            clock,
            succession,
            lock,
        })
    }

    /// Call it once no running instance can have this one's name.
    pub(crate) async fn end_predecessors(&self) {
        self.joined.announcement.end_predecessors().await;
    }

    pub(crate) fn presence(&self) -> Arc<Presence> {
        Arc::clone(&self.presence)
    }
}

impl Joined {
    async fn start(
        autopilot: &Autopilot,
        presence: &Arc<Presence>,
        settings: &StoreSettings,
        lease: Duration,
    ) -> Result<Self> {
        let StoreSettings { machines, seams, .. } = settings;
        let own = settings.encryption.clone().map(Arc::new);
        let keys = Participant::new(autopilot.store(), own, Some(Arc::clone(presence)), seams);
        let (store, upkeep) = quorate_encryption::start_as(&keys, autopilot.store()).await?;
        let announcement = machines.announce(store.clone(), autopilot.name(), lease, seams).await?;
        autopilot.allow_vote();
        Ok(Self { store, announcement, keys, _upkeep: upkeep })
    }
}

#[async_impl]
impl Backend for Networked {
    fn endpoints(&self) -> Arc<FailoverStore> {
        self.autopilot.store()
    }

    fn store(&self) -> SharedStore {
        self.joined.store.clone()
    }

    fn members(&self) -> Vec<Arc<dyn RunningMember>> {
        self.autopilot.member().into_iter().collect()
    }

    fn cluster_id(&self) -> ClusterId {
        self.autopilot.cluster_id()
    }

    fn restored_at(&self) -> Option<Revision> {
        self.autopilot.restored_at()
    }

    fn succession(&self) -> Option<u64> {
        self.succession
    }

    fn is_voter(&self) -> bool {
        self.autopilot.is_voter()
    }

    fn voters(&self) -> Vec<String> {
        self.autopilot.voters()
    }

    fn autopilot(&self) -> Option<&Autopilot> {
        Some(&self.autopilot)
    }

    async fn failed(&self) -> Error {
        tokio::select! {
            biased;
            failure = self.autopilot.failed() => failure.into(),
            refusal = self.joined.announcement.refused() => refusal.into(),
            refusal = self.joined.keys.refused() => refusal.into(),
        }
    }

    async fn leave(&self) -> Result<()> {
        self.has_left.store(true, Ordering::Relaxed);
        Ok(self.autopilot.leave().await?)
    }

    fn begin_stop(&self) {
        self.autopilot.begin_stop();
    }

    async fn vote_moved(&self) {
        self.autopilot.vote_moved().await;
    }

    async fn leader_lost(&self) {
        self.autopilot.leader_lost().await;
    }

    async fn withdraw(&self) {
        let announcement = &self.joined.announcement;
        let withdrawal = async {
            if self.has_left.load(Ordering::Relaxed) {
                announcement.withdraw().await;
            } else {
                announcement.suspend().await;
            }
        };
        timeout(&*self.clock, WITHDRAW_TIMEOUT, join(withdrawal, self.presence.withdraw())).await;
    }

    async fn await_release(&self, limit: Duration) {
        self.autopilot.await_release(limit).await;
    }

    async fn shut_down(&self) -> Result<()> {
        let stopped = self.autopilot.shutdown().await;
        *self.lock.lock() = None;
        Ok(stopped?)
    }

    async fn kill(&self) {
        self.autopilot.kill().await;
        *self.lock.lock() = None;
    }
}
