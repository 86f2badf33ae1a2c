//! Runs an instance beside the application's work, until a signal asks it to stop.

use super::Instance;
use crate::{Error, InstanceBuilder, Result};
use std::future::pending;
use std::sync::atomic::Ordering;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

/// Returns whether a service manager has got the message.
fn notify(state: &str) -> bool {
    let sent = quorate_seams::unstable::notify_service_manager(state);
    sent.inspect_err(|error| tracing::warn!(%error, "cannot tell systemd about this instance"))
        .unwrap_or(false)
}

/// SIGINT and SIGTERM. From the creation of the first, they no longer end the process by themselves.
struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    fn listen() -> Result<Self> {
        let interrupt = signal(SignalKind::interrupt())?;
        let terminate = signal(SignalKind::terminate())?;
        Ok(Self { interrupt, terminate })
    }

    async fn next(&mut self) {
        tokio::select! {
            biased;
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

impl InstanceBuilder {
    /// [`start`](Self::start)s the instance, and runs `work` with it as
    /// [`run_until`](Instance::run_until) does. A signal also ends the wait for the other instances,
    /// even in process 1 of a container; `work` is then never called.
    ///
    /// ```no_run
    /// # #[tokio::main] async fn main() -> quorate_runtime::Result<()> {
    /// quorate_runtime::Instance::from_env()?.run(async |instance| {
    ///     let _task = instance.while_leading(async |term| println!("leading in term {term}"));
    ///     instance.shutdown_signal().await;
    ///     Ok(())
    /// }).await
    /// # }
    /// ```
    ///
    /// # Errors
    /// As for [`start`](Self::start) and [`run_until`](Instance::run_until).
    pub async fn run(self, work: impl AsyncFnOnce(Instance) -> Result<()>) -> Result<()> {
        let mut signals = Signals::listen()?;
        let Some(instance) = self.start_unless_signalled(&mut signals).await? else {
            return Ok(());
        };
        instance.run_beside(work(instance.clone()), signals).await
    }

    #[quorate_macros::boxed]
    async fn start_unless_signalled(self, signals: &mut Signals) -> Result<Option<Instance>> {
        tokio::select! {
            biased;
            started = self.start() => started.map(Some),
            () = signals.next() => {
                tracing::info!("a signal ends the start of this instance");
                Ok(None)
            }
        }
    }
}

/// # Running
impl Instance {
    /// Runs until the process receives SIGINT (Ctrl-C) or SIGTERM, and stops in order: a voter hands
    /// its vote over, the instance [`drain`](Self::drain)s for up to the
    /// [`drain_timeout`](InstanceBuilder::drain_timeout), and it [shuts down](Self::shutdown). The
    /// drain includes tasks with a [`stop_guard`](Self::stop_guard). A second signal ends the stop at
    /// once, as a crash would.
    ///
    /// Under systemd with `Type=notify`, it reports when the instance is ready, and when it stops.
    ///
    /// From the first call on, these signals no longer end the process by themselves.
    ///
    /// # Errors
    /// The instance has [`failed`](Self::failed), or as for [`shutdown`](Self::shutdown).
    #[quorate_macros::boxed]
    pub async fn run_until_signal(&self) -> Result<()> {
        self.check_owner()?;
        self.supervise(Signals::listen()?, None).await
    }

    /// Like [`run_until_signal`](Self::run_until_signal), beside the application's own work, such as
    /// its HTTP server. The work goes on during the drain, and is dropped after it, unless it uses
    /// the [`shutdown_signal`](Self::shutdown_signal). If it ends by itself, the instance drains and
    /// shuts down, too.
    ///
    /// # Errors
    /// The error of `work`, or as for [`run_until_signal`](Self::run_until_signal).
    pub async fn run_until<E: Into<Error>>(
        &self,
        work: impl IntoFuture<Output = Result<(), E>>,
    ) -> Result<()> {
        self.check_owner()?;
        self.run_beside(async { work.await.map_err(Into::into) }, Signals::listen()?).await
    }

    /// Resolves when the instance stops and its items have moved, so that your server can close.
    /// After this call, [`run_until`](Self::run_until) waits for its work to end: for the rest of the
    /// [`drain_timeout`](InstanceBuilder::drain_timeout), and at least two seconds. The instance still
    /// executes commands meanwhile.
    ///
    /// With axum: `axum::serve(listener, routes).with_graceful_shutdown(instance.shutdown_signal())`.
    pub fn shutdown_signal(&self) -> impl Future<Output = ()> + Send + use<> {
        self.shared.awaits_work.store(true, Ordering::Relaxed);
        let mut is_drained = self.shared.is_drained.subscribe();
        // An error means that the instance is gone.
        async move { drop(is_drained.wait_for(|is_drained| *is_drained).await) }
    }

    async fn run_beside(
        &self,
        work: impl Future<Output = Result<()>>,
        signals: Signals,
    ) -> Result<()> {
        let is_over = watch::Sender::new(false);
        let mut worked = Ok(());
        let work = async {
            let mut is_unwanted = is_over.subscribe();
            let unwanted = async { drop(is_unwanted.wait_for(|is_over| *is_over).await) };
            tokio::select! {
                biased;
                () = unwanted => {}
                result = work => worked = result,
            }
            is_over.send_replace(true);
            drop(is_unwanted);
            pending().await
        };
        let stopped = tokio::select! {
            biased;
            never = work => never,
            stopped = self.supervise(signals, Some(&is_over)) => stopped,
        };
        match stopped {
            // The work has probably failed because the instance has.
            Err(failure @ Error::Failed(_)) => Err(failure),
            stopped => worked.and(stopped),
        }
    }

    /// Tells systemd what the instance waits for, and when it is ready. Never returns.
    async fn announce_readiness<T>(&self) -> T {
        #[cfg(feature = "raft")]
        while let Some(reason) = self.monitor().subject().unreadiness()
            && notify(&format!("STATUS=Not ready: {reason}"))
        {
            self.clock().sleep(std::time::Duration::from_millis(250)).await;
        }
        notify("READY=1\nSTATUS=Running");
        pending().await
    }

    /// Stops after a signal, a failure, or the end of the work. Either side can set `is_work_over`, and the work holds a
    /// receiver of it until it has been dropped.
    #[quorate_macros::boxed]
    async fn supervise(
        &self,
        mut signals: Signals,
        is_work_over: Option<&watch::Sender<bool>>,
    ) -> Result<()> {
        let work_ends = async || match is_work_over {
            Some(is_over) => is_over.closed().await,
            None => pending().await,
        };
        let mut failure = None;
        let mut is_signalled = false;
        tokio::select! {
            biased;
            error = self.failed() => failure = Some(error),
            () = signals.next() => is_signalled = true,
            () = work_ends() => {}
            never = self.announce_readiness() => never,
        }
        notify("STOPPING=1\nSTATUS=Stopping");
        let stop = async {
            let finish_work = async {
                if is_work_over.is_some() && self.shared.awaits_work.load(Ordering::Relaxed) {
                    work_ends().await;
                }
            };
            match failure {
                None => self.prepare_stop(finish_work).await,
                // It may be the work that is shutting the instance down.
                Some(Error::Stopped) => drop(self.shared.transition.lock().await),
                Some(_) => {}
            }
            if let Some(is_over) = is_work_over {
                is_over.send_replace(true);
                is_over.closed().await;
            }
            self.stop_in_order().await
        };
        let second_signal = async {
            if !is_signalled {
                signals.next().await;
            }
            signals.next().await;
        };
        let stopped = tokio::select! {
            biased;
            () = second_signal => {
                tracing::warn!("a second signal ends the stop: what this instance still owns waits for its lease");
                self.abort();
                Ok(())
            }
            stopped = stop => stopped,
        };
        match failure {
            None | Some(Error::Stopped) => stopped,
            Some(failure) => Err(failure),
        }
    }
}
