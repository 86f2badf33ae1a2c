//! An instance tells the cluster which versions it supports, for as long as it is alive.
//!
//! Invariant: the key has the lease in it, so a start that is refused leaves the announcement of a running namesake alone.

use crate::keys::INSTANCES;
use crate::versions::Versions;
use crate::{Error, Machines};
use quorate_coordination::Session;
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, SharedClock, Task, spawn, timeout};
use quorate_store::{Error as StoreError, KeyValue, Op, PutOp, RangeRequest, SharedStore, Txn};
use quorate_types::LeaseId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The pause after a failure.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How long the first announcement is repeated while there is no leader.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a withdrawal waits for the store. Without an answer, the lease expires instead.
const WITHDRAW_TIMEOUT: Duration = Duration::from_secs(1);

/// How long an instance that has stopped in order still holds back the versions that it lacks.
pub(crate) const RESTART_GRACE: Duration = Duration::from_secs(60);

/// Holds back the versions that this instance lacks, until it is dropped or its lease expires.
#[derive(Debug)]
#[must_use = "dropping it withdraws the announcement"]
pub struct Announcement {
    announcer: Arc<Announcer>,
    task: Mutex<Option<Task<()>>>,
}

#[derive(Debug)]
struct Announcer {
    store: SharedStore,
    clock: SharedClock,
    name: String,
    ttl: Duration,
    supported: BTreeMap<String, u32>,
    session: Mutex<Option<Session>>,
    /// The machine that has moved on without this instance, and its active version.
    refusal: watch::Sender<Option<(String, u32)>>,
}

impl Machines {
    /// Makes an instance count when a version is activated, whether or not it is a member. `name`
    /// must be unique among the running instances. One that is silent for `ttl` no longer counts,
    /// and is checked again when it returns: see [`Announcement::refused`].
    ///
    /// # Errors
    /// As [`Machines::check`] and [`crate::check_versions`], or [`Error::Incompatible`]. The instance must not continue.
    pub async fn announce(
        &self,
        store: SharedStore,
        name: &str,
        ttl: Duration,
        seams: &Seams,
    ) -> Result<Announcement, Error> {
        self.check()?;
        let announcer = Arc::new(Announcer {
            store,
            clock: Arc::clone(&seams.clock),
            name: name.to_owned(),
            ttl,
            supported: self.versions(),
            session: Mutex::default(),
            refusal: watch::Sender::new(None),
        });
        let deadline = seams.clock.now() + START_TIMEOUT;
        loop {
            let announced = async {
                announcer.checked_versions().await?;
                self.check_keys(&*announcer.store).await?;
                announcer.announce().await
            };
            match announced.await {
                // An instance must be able to start, so that somebody can make room.
                Ok(()) | Err(Error::Store(StoreError::NoSpace)) => break,
                Err(error) if may_pass(&error) && seams.clock.now() < deadline => {}
                Err(error) => return Err(error),
            }
            seams.clock.sleep(RETRY_INTERVAL).await;
        }
        let task = Mutex::new(Some(spawn(Arc::clone(&announcer).run())));
        Ok(Announcement { announcer, task })
    }
}

impl Announcement {
    /// Completes with [`Error::Unsupported`] if a version that this instance lacks was activated
    /// while it was cut off or paused. The instance must not continue.
    pub async fn refused(&self) -> Error {
        let mut refusal = self.announcer.refusal.subscribe();
        loop {
            if let Some((machine, active)) = refusal.borrow_and_update().clone() {
                let supported = self.announcer.supported.get(&machine).copied().unwrap_or(0);
                return Error::Unsupported { machine, active, supported };
            }
            // The sender is in `self`, so waiting cannot fail.
            let _ = refusal.changed().await;
        }
    }

    /// Ends the announcements that earlier processes of this name have left, so that they hold nothing back until their leases
    /// expire. Call it once the name is known to be free. A process that is alive after all announces itself again.
    #[doc(hidden)]
    pub async fn end_predecessors(&self) {
        let ended = self.announcer.end_predecessors();
        timeout(&*self.announcer.clock, WITHDRAW_TIMEOUT, ended).await;
    }

    /// As [`Announcement::withdraw`], for an instance that may return. If others support a later version, this instance
    /// still holds that version back for a minute, or until the next process of its name has started.
    #[doc(hidden)]
    pub async fn suspend(&self) {
        timeout(&*self.announcer.clock, WITHDRAW_TIMEOUT, self.announcer.await_return()).await;
        self.withdraw().await;
    }

    /// Stops counting at once, if the store can be reached.
    pub async fn withdraw(&self) {
        let task = self.task.lock().take();
        if let Some(task) = task {
            task.stop().await;
        }
        let session = self.announcer.session.lock().take();
        if let Some(session) = session {
            timeout(&*self.announcer.clock, WITHDRAW_TIMEOUT, session.close()).await;
        }
    }
}

impl Announcer {
    /// Announces again whenever the lease is lost.
    async fn run(self: Arc<Self>) {
        loop {
            let session = self.session.lock().clone();
            if let Some(session) = session {
                session.lost().await;
            }
            match self.announce().await {
                Ok(()) => {}
                Err(Error::Unsupported { machine, active, .. }) => {
                    self.refusal.send_replace(Some((machine, active)));
                    return;
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot announce the versions of state machines");
                    self.clock.sleep(RETRY_INTERVAL).await;
                }
            }
        }
    }

    async fn announce(&self) -> Result<(), Error> {
        let mut versions = self.checked_versions().await?;
        let session =
            Session::start_with_clock(Arc::clone(&self.store), self.ttl, Arc::clone(&self.clock))
                .await?;
        let put = self.put(session.lease());
        while !self.store.txn(put.clone().when(versions.none_raised())).await?.succeeded {
            versions = self.checked_versions().await?;
        }
        *self.session.lock() = Some(session);
        Ok(())
    }

    fn put(&self, lease: LeaseId) -> Txn {
        Txn::ops([Op::Put(PutOp {
            key: format!("{INSTANCES}{}/{:x}", self.name, lease.0).into(),
            value: serde_json::json!(self.supported).to_string().into(),
            lease,
            ..PutOp::default()
        })])
    }

    /// Leaves an announcement under a lease that nobody renews, if this instance holds a version back.
    async fn await_return(&self) -> Result<(), Error> {
        let others = self.store.range(RangeRequest::prefix(INSTANCES)).await?.kvs;
        let is_ahead = |other: &KeyValue| {
            let versions: BTreeMap<String, u32> =
                serde_json::from_slice(&other.value).unwrap_or_default();
            versions.iter().any(|(name, version)| self.supported.get(name) < Some(version))
        };
        if others.iter().any(is_ahead) {
            let versions = self.checked_versions().await?;
            let lease = self.store.lease_grant(LeaseId::NONE, RESTART_GRACE).await?.id;
            self.store.txn(self.put(lease).when(versions.none_raised())).await?;
        }
        Ok(())
    }

    async fn end_predecessors(&self) -> Result<(), StoreError> {
        let lease = self.session.lock().as_ref().map(Session::lease);
        let request = RangeRequest::prefix(format!("{INSTANCES}{}", self.name)).keys_only();
        let mut namesakes = self.store.range(request).await?.kvs;
        namesakes.retain(|kv| instance_name(kv) == self.name.as_bytes());
        let Some(own) = namesakes.iter().find(|kv| Some(kv.lease) == lease) else { return Ok(()) };
        for earlier in &namesakes {
            if earlier.create_revision < own.create_revision {
                self.store.lease_revoke(earlier.lease).await?;
            }
        }
        Ok(())
    }

    async fn checked_versions(&self) -> Result<Versions, Error> {
        let versions = Versions::read(&*self.store).await?;
        versions.check(&self.supported)?;
        Ok(versions)
    }
}

/// Whose announcement this is. A key that release 0.4.0 has left, until its lease expires, does not end in the lease.
pub(crate) fn instance_name(kv: &KeyValue) -> &[u8] {
    let rest = &kv.key[INSTANCES.len()..];
    rest.strip_suffix(format!("/{:x}", kv.lease.0).as_bytes()).unwrap_or(rest)
}

/// Whether another attempt, with a new lease, may succeed.
fn may_pass(error: &Error) -> bool {
    error.is_transient() || matches!(error, Error::Store(StoreError::LeaseNotFound(_)))
}
