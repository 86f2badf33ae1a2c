//! What keeps an instance running, and how it ends when it fails or crashes.

use super::Instance;
use crate::backend::{Backend, retry};
use crate::{Error, Result};
use futures::FutureExt;
use futures::future::join_all;
use quorate_embedded::{CloseOnDrop, MemberLauncher};
use quorate_placement::Registration;
use quorate_seams::{Task, spawn, spawn_blocking};
use std::future::pending;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Interval of the checks that the data directory still exists, and that a full store has room.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// # Failing
impl Instance {
    /// For tests: stops the instance and all its clones as a crash would. Its items get new owners
    /// when its lease has expired.
    #[quorate_macros::boxed]
    pub async fn kill(&self) {
        let backend = self.backend();
        let listeners = self.take_listeners();
        self.abort();
        join_all(listeners.into_iter().map(Task::stop)).await;
        if let Ok(backend) = backend {
            backend.kill().await;
        }
    }

    /// Waits until the instance can no longer work, and returns [`Error::Failed`]: its disk is broken,
    /// its data directory is gone, its cluster was restored, its machines are too old, or it lacks
    /// the cluster's encryption key. End the process then. Being cut off from the others is not a failure.
    ///
    /// After a shutdown it returns [`Error::Stopped`].
    #[quorate_macros::boxed]
    pub async fn failed(&self) -> Error {
        let failure = self.shared.failure.get_or_init(|| self.detect_failure().map(Arc::new)).await;
        match **failure {
            Error::Stopped => Error::Stopped,
            _ => Error::Failed(Arc::clone(failure)),
        }
    }

    pub(crate) async fn detect_failure(&self) -> Error {
        let Ok(backend) = self.backend() else { return Error::Stopped };
        let mut is_stopping = self.shared.is_stopping.subscribe();
        tokio::select! {
            biased;
            _ = is_stopping.wait_for(|is_stopping| *is_stopping) => Error::Stopped,
            failure = backend.failed() => failure,
            failure = self.data_dir_gone() => failure,
        }
    }

    /// The last step of a builder's start. Returns the handle that keeps the instance running.
    pub(crate) async fn run(self, mut tasks: Vec<Task<()>>) -> Result<Self> {
        let owner = Arc::new(StopOnDrop::new(&self));
        let registered = tokio::select! {
            biased;
            registered = self.prepare(&mut tasks) => match registered {
                // A failure closes the store before its cause is known.
                Err(_) if self.shared.endpoints.is_closed() => Err(self.failed().await),
                registered => registered,
            },
            failure = self.failed() => Err(failure),
        };
        if registered.is_err()
            && let Err(error) = self.stop_in_order().await
        {
            tracing::warn!(%error, "the instance did not shut down cleanly");
        }
        if !registered? {
            tracing::warn!(
                "the store is far above its quota: this instance can own no items until there is room"
            );
            tasks.push(spawn(self.clone().register_later()));
        }
        tasks.push(spawn(self.clone().release_on_failure()));
        self.with_running(|running| running.tasks = tasks)?;
        Ok(Self { owner: Some(owner), ..self })
    }

    /// Begins to encrypt the application's values, and then does as [`Self::register_unless_full`].
    #[cfg_attr(
        not(feature = "client"),
        allow(unused_variables, clippy::ptr_arg, reason = "encryption needs that feature")
    )]
    async fn prepare(&self, tasks: &mut Vec<Task<()>>) -> Result<bool> {
        let clock = self.clock();
        #[cfg(feature = "client")]
        if let Some(keys) = &self.shared.settings.encryption {
            let begin = || {
                crate::application_encryption::begin(
                    self.unguarded_store(),
                    keys.clone(),
                    self.clock(),
                )
            };
            tasks.extend(retry(&*clock, begin).await?);
        }
        retry(&*clock, || self.register_unless_full()).await
    }

    /// Keeps this instance's member from campaigning, and hands the lead on if it is elected anyway.
    #[cfg(feature = "raft")]
    pub(crate) async fn decline_leadership(self) {
        loop {
            for member in self.maintenance().running() {
                if let Some(member) = member.durable() {
                    member.core().decline_leadership().await;
                }
            }
            self.clock().tick(POLL_INTERVAL).await;
        }
    }

    /// Returns whether there was room. An instance must start without, so that it can vote and make some.
    async fn register_unless_full(&self) -> Result<bool> {
        use quorate_coordination::Error as LeaseError;
        use quorate_placement::Error::{Lease, Store};
        use quorate_store::Error::NoSpace;
        match self.register().await {
            Ok(_) => Ok(true),
            Err(Error::Placement(Store(NoSpace) | Lease(LeaseError::Store(NoSpace)))) => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn register_later(self) {
        while self.shared.failure.get().is_none()
            && let Err(error) = self.register().await
        {
            tracing::debug!(%error, "cannot register the instance yet");
            self.clock().sleep(POLL_INTERVAL).await;
        }
    }

    /// For the caller to stop them, so that their ports are free when it returns.
    pub(super) fn take_listeners(&self) -> Vec<Task<()>> {
        self.with_running(|running| std::mem::take(&mut running.listeners)).unwrap_or_default()
    }

    pub(super) fn abort(&self) {
        let Some(running) = self.shared.running.lock().take() else { return };
        self.shared.is_stop_requested.send_replace(true);
        self.shared.is_drained.send_replace(true);
        self.shared.is_stopping.send_replace(true);
        if let Some(registration) = &running.registration {
            registration.kill();
        }
        // A store in memory lives on for other instances, and would still answer this one.
        for id in self.shared.memory.iter().flat_map(|launcher| launcher.ids()) {
            self.shared.endpoints.remove(id);
        }
    }

    /// An instance that has failed may still reach the store, and would keep its items for ever.
    async fn release_on_failure(self) {
        let error = self.failed().await;
        if !matches!(error, Error::Stopped)
            && let Some(registration) = self.registration()
        {
            tracing::error!(%error, "the instance has failed, and gives up its items");
            registration.shutdown().await;
        }
    }

    /// Open files outlive their directory: writes would succeed for a while, and be lost.
    async fn data_dir_gone(&self) -> Error {
        let Some(dir) = &self.shared.settings.data_dir else { return pending().await };
        let exists = |dir: PathBuf| spawn_blocking(move || dir.exists());
        while exists(dir.clone()).await != Some(false) {
            self.clock().tick(POLL_INTERVAL).await;
        }
        let reason = "was moved or removed while in use, so this process stops serving: put it back and \
                      start again, or start a new cluster";
        Error::DataDir { path: dir.clone(), reason: reason.to_owned() }
    }
}

/// What an instance has only until it stops, in the order in which that is dropped.
pub(super) struct Running {
    pub(super) tasks: Vec<Task<()>>,
    /// The servers of probes, metrics and the page.
    pub(super) listeners: Vec<Task<()>>,
    #[cfg(feature = "workloads")]
    pub(super) workloads: Option<crate::workloads::Opening>,
    pub(super) registration: Option<Registration>,
    _close: CloseOnDrop,
    pub(super) backend: Arc<dyn Backend>,
}

impl Running {
    pub(super) fn new(backend: Arc<dyn Backend>) -> Self {
        Self {
            tasks: Vec::new(),
            listeners: Vec::new(),
            #[cfg(feature = "workloads")]
            workloads: None,
            registration: None,
            _close: CloseOnDrop(backend.endpoints()),
            backend,
        }
    }
}

/// Stops an instance as a crash would, unless it has stopped before.
#[derive(Debug)]
pub(crate) struct StopOnDrop(Instance);

impl StopOnDrop {
    pub(crate) fn new(instance: &Instance) -> Self {
        Self(Instance { shared: Arc::clone(&instance.shared), owner: None })
    }
}

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
