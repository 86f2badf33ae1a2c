//! The ways in which an instance ends.
//!
//! Invariant: the tasks that hold grants end before the store does, so that an orderly stop can
//! still release them.

use super::Instance;
use crate::backend::{Backend, retry};
use crate::{Error, Result};
use futures::FutureExt;
use futures::future::join;
use quorate_embedded::{CloseOnDrop, MemberLauncher};
use quorate_placement::Registration;
use quorate_seams::{Task, spawn, timeout};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;

/// Interval of the checks that the data directory still exists, and that a full store has room.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long an instance drains after a signal. Kubernetes kills a pod after 30 seconds by default.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);

/// # Stopping
impl Instance {
    /// Runs until the process receives SIGINT (Ctrl-C) or SIGTERM, [`drain`](Self::drain)s for up
    /// to 20 seconds, and shuts down. The drain includes tasks with a [`stop_guard`](Self::stop_guard).
    /// A second signal cuts it short.
    ///
    /// # Errors
    /// The instance has [`failed`](Self::failed), or as for [`shutdown`](Self::shutdown).
    #[quorate_macros::boxed]
    pub async fn run_until_signal(&self) -> Result<()> {
        self.run_until(pending::<Result<()>>()).await
    }

    /// Like [`run_until_signal`](Self::run_until_signal), beside the application's own work, such as
    /// its HTTP server. The work goes on during the drain, and is dropped after it. If it ends by
    /// itself, the instance drains and shuts down, too.
    ///
    /// # Errors
    /// The error of `work`, or as for [`run_until_signal`](Self::run_until_signal).
    pub async fn run_until<E: Into<Error>>(
        &self,
        work: impl IntoFuture<Output = Result<(), E>>,
    ) -> Result<()> {
        self.check_owner()?;
        let work_has_ended = Notify::new();
        let mut worked = Ok(());
        let work = async {
            worked = work.await.map_err(Into::into);
            work_has_ended.notify_one();
            pending().await
        };
        let drained = tokio::select! {
            biased;
            drained = self.drain_on_signal(&work_has_ended) => drained,
            never = work => never,
        };
        let stopped = self.shutdown().await;
        drained.and(worked).and(stopped)
    }

    /// Stops the instance and all its clones, for a restart: ends the tasks of its items, releases
    /// their grants, and closes its store. A voter keeps its vote. [`drain`](Self::drain) first, so
    /// that the next owners can prepare.
    ///
    /// # Errors
    /// The store could not be closed in order; the instance has stopped nevertheless. Or it belongs
    /// to a `Cluster`, and stops only with that.
    #[quorate_macros::boxed]
    pub async fn shutdown(&self) -> Result<()> {
        self.check_owner()?;
        self.stop_in_order().await
    }

    /// Stops the instance for good: drains it, hands its vote over, and shuts it down.
    ///
    /// # Errors
    /// As for [`drain`](Self::drain), or it is the last voter. It then keeps running, drained.
    #[quorate_macros::boxed]
    pub async fn leave(&self) -> Result<()> {
        self.check_owner()?;
        self.drain().await?;
        #[cfg(feature = "raft")]
        if let Some(autopilot) = self.backend()?.autopilot() {
            autopilot.leave().await?;
        }
        self.stop_in_order().await
    }

    /// For tests: stops the instance and all its clones as a crash would. Its items get new owners
    /// when its lease has expired.
    #[quorate_macros::boxed]
    pub async fn kill(&self) {
        let backend = self.backend();
        self.abort();
        if let Ok(backend) = backend {
            backend.kill().await;
        }
    }

    /// Waits until the instance can no longer work, and returns [`Error::Failed`]: its disk is broken,
    /// its data directory is gone, its cluster was restored, or its machines are too old. End the
    /// process then. Being cut off from the others is not a failure.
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
        let clock = self.clock();
        let registered = tokio::select! {
            biased;
            registered = retry(&*clock, || self.register_unless_full()) => registered,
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

    pub(crate) async fn stop_in_order(&self) -> Result<()> {
        let _transition = self.shared.transition.lock().await;
        let Ok(backend) = self.backend() else { return Ok(()) };
        // A shutdown that is cancelled must not leave half an instance running.
        let _stop = StopOnDrop::new(self);
        self.shared.is_stopping.send_replace(true);
        for task in self.with_running(|running| std::mem::take(&mut running.tasks))? {
            task.stop().await;
        }
        if let Some(registration) = self.registration() {
            registration.shutdown().await;
        }
        backend.shut_down().await
    }

    fn abort(&self) {
        let Some(running) = self.shared.running.lock().take() else { return };
        self.shared.is_stop_requested.send_replace(true);
        self.shared.is_stopping.send_replace(true);
        if let Some(registration) = &running.registration {
            registration.kill();
        }
        // A store in memory lives on for other instances, and would still answer this one.
        for id in self.shared.memory.iter().flat_map(|launcher| launcher.ids()) {
            self.shared.endpoints.remove(id);
        }
    }

    fn check_owner(&self) -> Result<()> {
        if self.owner.is_none() {
            let reason = "belongs to a Cluster, and stops with it: call `Cluster::shutdown`";
            return Err(Error::setting("instance", reason));
        }
        Ok(())
    }

    /// Drains after a signal or after `stop`. Returns at once if the instance fails or is shut down.
    #[quorate_macros::boxed]
    async fn drain_on_signal(&self, stop: &Notify) -> Result<()> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        tokio::select! {
            biased;
            failure = self.failed() => return match failure {
                Error::Stopped => Ok(()),
                failure => Err(failure),
            },
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            () = stop.notified() => {}
        }
        tokio::select! {
            biased;
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            () = self.drain_if_possible() => {}
        }
        Ok(())
    }

    async fn drain_if_possible(&self) {
        let drain = join(self.finish_guarded_tasks(), self.drain());
        match timeout(&*self.clock(), DRAIN_TIMEOUT, drain).await {
            Some(((), Ok(()))) => {}
            Some(((), Err(error))) => tracing::warn!(%error, "stopping without a complete drain"),
            None => tracing::warn!("stopping: items or stop guards remain after {DRAIN_TIMEOUT:?}"),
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
        while dir.exists() {
            self.clock().tick(POLL_INTERVAL).await;
        }
        let reason = "was moved or removed while in use, so this process stops serving: put it back and \
                      start again, or start a new cluster";
        Error::DataDir { path: dir.clone(), reason: reason.to_owned() }
    }
}

/// What an instance has only until it stops, in the order in which that is dropped.
pub(super) struct Running {
    tasks: Vec<Task<()>>,
    pub(super) registration: Option<Registration>,
    _close: CloseOnDrop,
    pub(super) backend: Arc<dyn Backend>,
}

impl Running {
    pub(super) fn new(backend: Arc<dyn Backend>) -> Self {
        Self {
            tasks: Vec::new(),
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
