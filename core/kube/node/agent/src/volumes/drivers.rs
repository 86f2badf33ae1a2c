//! Volumes of drivers: staged for the node, published for a pod, and removed again. A driver is part of the application,
//! a plugin behind a socket, or the built-in one for NFS.
//!
//! Invariants: a node makes only one call at a time for a volume, and to a driver of the application. It publishes a
//! volume again only after a restart of the agent, or if its driver asks for that.

mod attachment;
mod csi_driver;
mod csi_node;
mod nfs;
mod node_info;
mod operations;
mod publish;
mod records;
mod republish;
mod source;
mod unpublish;

pub(super) use publish::Wanted;
pub(crate) use records::unmount_of_plugins;
pub(crate) use source::DriverVolume;

use crate::base::error::BoxError;
use crate::context::NodeContext;
use crate::csi::{NodeGetInfoResponse, Result as Answer, VolumeDriver};
use quorate_seams::sync::Mutex;
use quorate_types::{ContextError, ErrorContext};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard, watch};

/// Timeout of a call to a driver, as with a kubelet.
const CALL_TIMEOUT: Duration = Duration::from_secs(120);

/// The drivers of a node.
#[derive(Debug)]
pub(crate) struct Drivers {
    node: Arc<NodeContext>,
    /// The CSI drivers by name.
    all: watch::Sender<BTreeMap<String, Arc<Driver>>>,
    nfs: Arc<Driver>,
    /// The directories of the volumes that this agent has staged.
    staged: Mutex<BTreeSet<PathBuf>>,
    /// The volumes that it has published, by their directories.
    published: Mutex<BTreeMap<PathBuf, Wanted>>,
    operations: operations::Queue,
    /// The attached volumes that may be mounted, by their directories.
    in_use: watch::Sender<BTreeMap<PathBuf, String>>,
    /// Held while these are written to the Node object.
    reporting: AsyncMutex<()>,
    /// The locks of drivers and volumes for which calls are being made.
    turns: Mutex<BTreeMap<String, Weak<AsyncMutex<()>>>>,
    /// The plugins that have registered and gone since the agent started.
    gone: Mutex<BTreeSet<String>>,
    is_stopping: watch::Sender<bool>,
}

#[derive(Debug)]
struct Driver {
    driver: Arc<dyn VolumeDriver>,
    /// The driver's information about the node.
    info: OnceLock<NodeGetInfoResponse>,
    plugin: Option<Plugin>,
}

/// What is special about a driver behind a socket.
#[derive(Clone, Debug)]
pub(crate) struct Plugin {
    /// The kubelet's directory. The driver's container sees no other.
    pub(crate) root: PathBuf,
    /// Whether it applies a pod's `fsGroup` itself.
    pub(crate) sets_group: bool,
}

impl Drivers {
    pub(crate) fn new(node: Arc<NodeContext>, all: Vec<Arc<dyn VolumeDriver>>) -> Self {
        let own = |driver| Arc::new(Driver { driver, info: OnceLock::new(), plugin: None });
        let all =
            watch::Sender::new(all.into_iter().map(|it| (it.name().to_owned(), own(it))).collect());
        let nfs = own(Arc::new(nfs::Nfs(node.seams.clock.clone())));
        let in_use = watch::Sender::new(records::attached(&node.options.dir));
        let operations = operations::Queue::default();
        // An earlier agent may have ended before it could unstage them.
        for volume in records::staged(&node.options.dir) {
            operations.push(operations::Operation::Unstage(volume));
        }
        Self {
            node,
            all,
            nfs,
            in_use,
            operations,
            staged: Mutex::default(),
            published: Mutex::default(),
            reporting: AsyncMutex::default(),
            turns: Mutex::default(),
            gone: Mutex::default(),
            is_stopping: watch::Sender::new(false),
        }
    }

    /// Adds a plugin, or replaces one of its name.
    #[cfg(feature = "plugins")]
    pub(crate) async fn register(
        &self,
        driver: Arc<dyn VolumeDriver>,
        plugin: Plugin,
    ) -> Result<(), BoxError> {
        let name = driver.name().to_owned();
        if self.get(&name).is_ok_and(|known| known.plugin.is_none()) {
            return Err(format!("the node's program has a driver {name} itself").into());
        }
        let info = driver.node_get_info().await?.into();
        self.gone.lock().remove(&name);
        let driver = Arc::new(Driver { driver, info, plugin: Some(plugin) });
        self.all.send_modify(|all| drop(all.insert(name, driver)));
        Ok(())
    }

    /// Removes a plugin, unless another one has replaced it.
    #[cfg(feature = "plugins")]
    pub(crate) fn deregister(&self, driver: &Arc<dyn VolumeDriver>) {
        if self.get(driver.name()).is_ok_and(|known| Arc::ptr_eq(&known.driver, driver)) {
            self.gone.lock().insert(driver.name().to_owned());
            self.all.send_modify(|all| drop(all.remove(driver.name())));
        }
    }

    /// Abandons all calls, so that a driver that hangs does not keep the agent from stopping.
    pub(crate) fn stop(&self) {
        self.is_stopping.send_replace(true);
    }

    fn get(&self, name: &str) -> Result<Arc<Driver>, ContextError> {
        let all = self.all.borrow();
        all.get(name).or((name == nfs::NAME).then_some(&self.nfs)).cloned().ok_or_else(|| {
            let here: Vec<&String> = all.keys().collect();
            format!(
                "driver {name} is not on this node, which has {here:?}: run its node plugin here, or add it to the \
                 node's program (volume_driver)"
            ).into()
        })
    }

    /// Waits until calls for a volume may be made.
    async fn turn(&self, driver: &Driver, handle: &str) -> OwnedMutexGuard<()> {
        let name = driver.driver.name();
        let is_concurrent = driver.plugin.is_some() || name == nfs::NAME;
        let key = format!("{name}^{}", if is_concurrent { handle } else { "" });
        let turn = {
            let mut turns = self.turns.lock();
            turns.retain(|_, turn| turn.strong_count() > 0);
            let turn = turns.get(&key).and_then(Weak::upgrade).unwrap_or_default();
            turns.insert(key, Arc::downgrade(&turn));
            turn
        };
        turn.lock_owned().await
    }

    /// Awaits the response to a call, with a timeout.
    async fn answer<T: Send>(
        &self,
        driver: &Driver,
        call: &'static str,
        answer: impl Future<Output = Answer<T>> + Send,
    ) -> Result<T, BoxError> {
        let (name, clock) = (driver.driver.name(), &*self.node.seams.clock);
        let (began, mut is_stopping) = (clock.now(), self.is_stopping.subscribe());
        let guarded = quorate_metrics::guard::Call::new("volume driver", name, call);
        let answer = tokio::select! {
            biased;
            answer = self.node.guard.within(CALL_TIMEOUT, guarded, answer) => answer,
            _ = is_stopping.wait_for(|is| *is) => return Err("the agent is stopping".into()),
        };
        let has_failed = !matches!(answer, Ok(Ok(_)));
        self.node.counters.storage.observe(
            (name.to_owned(), call),
            clock.now() - began,
            has_failed,
        );
        let answer = answer.with_context(|| format!("driver {name}"))?;
        Ok(answer.with_context(|| format!("driver {name}: {call}"))?)
    }
}
