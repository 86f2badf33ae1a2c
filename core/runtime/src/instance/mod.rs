//! A running instance.

mod calls;
mod labels;
mod lifecycle;
mod metrics;
mod placement;
mod profile;
#[cfg(feature = "raft")]
mod settings;
mod signals;
mod stall;
mod state;
#[cfg(feature = "raft")]
mod status;
mod stop;
mod stop_guard;
#[cfg(feature = "workloads")]
mod workloads;

pub(crate) use lifecycle::StopOnDrop;
pub use profile::Profile;
#[cfg(feature = "raft")]
pub(crate) use status::WeakInstance;
pub use stop_guard::StopGuard;

use crate::assembly::StoreSettings;
use crate::backend::Backend;
use crate::{Error, Result};
use futures::future::BoxFuture;
use lifecycle::Running;
use quorate_coordination::unstable::Turns;
use quorate_embedded::{FailoverStore, MemoryLauncher};
use quorate_machine::Machines;
use quorate_placement::unstable::Inventory;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use quorate_store::SharedStore;
use quorate_types::ClusterId;
use std::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use tokio::sync::{OnceCell, watch};

/// This process's part in a cluster. It works alike whether or not it votes, and is cheap to clone.
///
/// [`shutdown`](Self::shutdown) stops it in order. Dropping the last clone stops it as a crash
/// would: clients, mirrors and placements do not keep it running.
///
/// ```
/// # #[tokio::main] async fn main() -> quorate_runtime::Result<()> {
/// let instance = quorate_runtime::Instance::in_memory().start().await?;
/// instance.map::<u64>("/limits/").insert("acme", &100).await?;
/// instance.shutdown().await
/// # }
/// ```
#[derive(Clone)]
pub struct Instance {
    pub(crate) shared: Arc<Shared>,
    /// `None` in handles that do not keep the instance running: those of its own tasks, and all
    /// that a `Cluster` gives out.
    owner: Option<Arc<StopOnDrop>>,
}

pub(crate) struct Shared {
    pub(crate) settings: StoreSettings,
    profile: Profile,
    inventory: Inventory,
    machines: Machines,
    cluster_id: ClusterId,
    store: SharedStore,
    endpoints: Arc<FailoverStore>,
    /// For the updates of all its maps.
    turns: Turns,
    /// Starts further instances on the same store, if that is in memory.
    pub(crate) memory: Option<Arc<MemoryLauncher>>,
    /// What instances without a port offer each other. Those beside each other in memory share it.
    #[cfg(feature = "jobs")]
    pub(crate) local_services: OnceLock<quorate_embedded::remote::Services>,
    /// `None` once the instance has stopped.
    running: Mutex<Option<Running>>,
    is_stopping: watch::Sender<bool>,
    /// See [`stall`].
    is_stalled: watch::Sender<bool>,
    /// Its receivers are the [`StopGuard`]s.
    is_stop_requested: watch::Sender<bool>,
    stop_began: OnceLock<Monotonic>,
    /// Whether a stop has moved the items, or has given up on that.
    is_drained: watch::Sender<bool>,
    /// Whether the application's work ends by itself after that.
    awaits_work: AtomicBool,
    /// Each session holds a receiver until its lease is revoked.
    are_sessions_ending: watch::Sender<bool>,
    /// A failure is reported once, but many may wait for it.
    failure: OnceCell<Arc<Error>>,
    /// Held while the instance registers for placement, and while it shuts down.
    transition: tokio::sync::Mutex<()>,
    pub(crate) before_backup: OnceLock<BeforeBackup>,
    #[cfg(feature = "raft")]
    pub(crate) backups: quorate_embedded::BackupMetrics,
    /// Set if other processes may belong to the cluster.
    #[cfg(feature = "raft")]
    comparison: OnceLock<Arc<crate::comparison::Comparison>>,
    #[cfg(feature = "raft")]
    monitor: crate::status::Monitor,
}

type BeforeBackup =
    Box<dyn Fn(SharedStore) -> BoxFuture<'static, Result<(), quorate_store::Error>> + Send + Sync>;

/// # Identity and role
impl Instance {
    /// Its name, by which owners and [`instances`](Self::instances) are known.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.shared.profile.info.name
    }

    /// The `host:port` at which other instances reach it. If the builder had port 0, this has the
    /// port that was chosen.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.shared.profile.info.address
    }

    /// The id of its cluster, which a restore changes; 0 in memory.
    #[must_use]
    pub fn cluster_id(&self) -> ClusterId {
        self.shared.cluster_id
    }

    /// Whether it votes in Raft at the moment. Voters and standbys have the data on their disks.
    #[must_use]
    pub fn is_voter(&self) -> bool {
        self.backend().is_ok_and(|backend| backend.is_voter())
    }

    /// Whether it runs a member that has caught up, as a voter or a standby.
    #[doc(hidden)]
    #[must_use]
    pub fn has_data(&self) -> bool {
        self.backend().is_ok_and(|backend| !backend.members().is_empty())
    }

    /// The addresses of the voters, as far as it knows; none in memory.
    #[must_use]
    pub fn voters(&self) -> Vec<String> {
        self.backend().map(|backend| backend.voters()).unwrap_or_default()
    }

    /// Whether it leads. That can end at any moment: see [`while_leading`](Self::while_leading).
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.shared.store.status().leading().is_some()
    }

    /// Its clock. Code that waits with it also runs in a simulation.
    #[must_use]
    pub fn clock(&self) -> SharedClock {
        self.shared.settings.seams.clock.clone()
    }

    /// Replaces the secret without a restart. To rotate it, give every instance the new secret
    /// [`and`](crate::Secret::and) the old one, and then the new one alone.
    ///
    /// # Errors
    /// The instance has stopped, runs in memory, or belongs to a `Cluster`.
    #[cfg(feature = "raft")]
    pub fn set_secret(&self, secret: &crate::Secret) -> Result<()> {
        let backend = self.backend()?;
        let Some(autopilot) = backend.autopilot() else {
            let reason = "cannot be replaced on an instance that is in memory or part of a Cluster";
            return Err(Error::setting("secret", reason));
        };
        Ok(autopilot.set_secret(secret)?)
    }

    /// Returns a handle that does not keep the instance running.
    pub(crate) fn new(
        backend: Arc<dyn Backend>,
        settings: StoreSettings,
        profile: Profile,
        memory: Option<Arc<MemoryLauncher>>,
    ) -> Self {
        let shared = Shared {
            #[cfg(feature = "raft")]
            monitor: profile.monitor.clone().unwrap_or_default(),
            machines: settings.configured_machines(),
            settings,
            inventory: Inventory::new(&profile.info, &profile.devices),
            profile,
            cluster_id: backend.cluster_id(),
            store: backend.store(),
            endpoints: backend.endpoints(),
            turns: Turns::default(),
            memory,
            #[cfg(feature = "jobs")]
            local_services: OnceLock::new(),
            running: Mutex::new(Some(Running::new(backend))),
            is_stopping: watch::Sender::new(false),
            is_stalled: watch::Sender::new(false),
            is_stop_requested: watch::Sender::new(false),
            stop_began: OnceLock::new(),
            is_drained: watch::Sender::new(false),
            awaits_work: AtomicBool::new(false),
            are_sessions_ending: watch::Sender::new(false),
            failure: OnceCell::new(),
            transition: tokio::sync::Mutex::default(),
            before_backup: OnceLock::new(),
            #[cfg(feature = "raft")]
            backups: Default::default(),
            #[cfg(feature = "raft")]
            comparison: OnceLock::new(),
        };
        let instance = Self { shared: Arc::new(shared), owner: None };
        #[cfg(feature = "raft")]
        instance.shared.monitor.attach_instance(&instance);
        instance
    }

    /// Tells its cluster from the others in this process, also in memory.
    pub(crate) fn cluster_key(&self) -> ClusterId {
        let Shared { cluster_id, memory, .. } = &*self.shared;
        if cluster_id.0 != 0 {
            return *cluster_id;
        }
        let address = memory.as_ref().map_or(Arc::as_ptr(&self.shared).addr(), |it| it.store_id());
        ClusterId(address as u64)
    }

    /// The ledger of its resources. It works before the instance has registered.
    pub(crate) fn inventory(&self) -> &Inventory {
        &self.shared.inventory
    }

    pub(crate) fn backend(&self) -> Result<Arc<dyn Backend>> {
        self.with_running(|running| Arc::clone(&running.backend))
    }

    fn with_running<T>(&self, access: impl FnOnce(&mut Running) -> T) -> Result<T> {
        self.shared.running.lock().as_mut().map(access).ok_or(Error::Stopped)
    }
}

#[cfg(feature = "jobs")]
impl Instance {
    /// A handle that does not keep the instance running.
    pub(crate) fn without_ownership(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), owner: None }
    }

    /// Its record, with the latest labels and capacity.
    pub(crate) fn info(&self) -> crate::InstanceInfo {
        self.registration().map_or_else(|| self.shared.profile.info.clone(), |it| it.info())
    }

    pub(crate) fn local_services(&self) -> quorate_embedded::remote::Services {
        self.shared.local_services.get_or_init(Default::default).clone()
    }

    pub(crate) fn stopped(&self) -> BoxFuture<'static, ()> {
        let mut is_stopping = self.shared.is_stopping.subscribe();
        Box::pin(async move { drop(is_stopping.wait_for(|is_stopping| *is_stopping).await) })
    }
}

impl fmt::Debug for Instance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Instance")
            .field("name", &self.name())
            .field("address", &self.address())
            .finish_non_exhaustive()
    }
}
