//! An executor whose panics become errors.

use super::Panics;
use crate::counters::Counters;
use futures::stream::{BoxStream, StreamExt, empty};
use quorate_executor::{
    Capabilities, Error, Event, ExecSession, ExecSpec, Executor, Found, Health, Observed,
    PodResources, Pull, Resources, SharedExecutor, Started, Stop, TaskExtras, TaskId, TaskSpec,
    Usage,
};
use quorate_macros::async_impl;
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::future::{pending, ready};
use std::os::fd::OwnedFd;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Forwards every call. If one panics, its effect is unknown, so it fails with
/// [`Error::Unreachable`].
#[derive(Debug)]
pub(super) struct Guarded {
    executor: SharedExecutor,
    /// The executor's kind and capabilities are constant. They are read only once, because their
    /// methods cannot return an error.
    kind: &'static str,
    capabilities: Capabilities,
    panics: Panics,
    counters: Arc<Counters>,
}

impl Guarded {
    pub(super) fn new(executor: SharedExecutor, panics: Panics, counters: Arc<Counters>) -> Self {
        let (kind, capabilities) = (executor.kind(), executor.capabilities());
        Self { executor, kind, capabilities, panics, counters }
    }

    async fn ask<T>(
        &self,
        call: &'static str,
        answer: impl Future<Output = Result<T, Error>> + Send,
    ) -> Result<T, Error> {
        let (Counters { clock, runtime, .. }, began) = (&*self.counters, self.counters.clock.now());
        let answered = self.panics.during(self.kind, call, answer).await;
        if let Some(operation) = operation_type(call) {
            runtime.observe(operation, clock.now() - began, !matches!(answered, Ok(Ok(_))));
        }
        answered.unwrap_or_else(|panic| {
            Err(Error::Unreachable { executor: self.kind, reason: panic.to_string() })
        })
    }

    /// Wraps a session, so that it ends with an error if its executor panics.
    fn session(&self, call: &'static str, session: ExecSession) -> ExecSession {
        let (kind, panics) = (self.kind, self.panics.clone());
        let events = AssertUnwindSafe(session.events).catch_unwind().map(move |event| {
            event.unwrap_or_else(|panic| {
                let reason = panics.note(kind, call, &*panic);
                Err(Error::Unreachable { executor: kind, reason })
            })
        });
        ExecSession { events: events.boxed(), ..session }
    }
}

/// A kubelet's name for a call that changes something.
fn operation_type(call: &str) -> Option<&'static str> {
    Some(match call {
        "pull" => "pull_image",
        "open_sandbox" => "run_podsandbox",
        "create" => "create_container",
        "start" => "start_container",
        "resize" => "update_container",
        "exec" => "exec",
        "attach" => "attach",
        "stop" => "stop_container",
        "remove" => "remove_container",
        "remove_pod" => "remove_podsandbox",
        _ => return None,
    })
}

#[async_impl]
impl Executor for Guarded {
    fn kind(&self) -> &'static str {
        self.kind
    }

    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn health(&self) -> Health {
        let health = self.panics.during(self.kind, "health", self.executor.health()).await;
        health.unwrap_or_else(|panic| Health::Unhealthy(panic.to_string()))
    }

    async fn prepare(&self, image: &str) -> Result<(), Error> {
        self.ask("prepare", self.executor.prepare(image)).await
    }

    async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error> {
        self.ask("pull", self.executor.pull(image, how)).await
    }

    async fn image_id(&self, image: &str) -> Result<Option<String>, Error> {
        self.ask("image_id", self.executor.image_id(image)).await
    }

    async fn compiling(&self, image: &str) {
        let begun = self.panics.during(self.kind, "compiling", self.executor.compiling(image));
        if begun.await.is_err() {
            pending::<()>().await;
        }
    }

    async fn limit_pod(&self, pod: &Uid, resources: PodResources) -> Result<(), Error> {
        self.ask("limit_pod", self.executor.limit_pod(pod, resources)).await
    }

    async fn create(&self, spec: &TaskSpec) -> Result<(), Error> {
        self.ask("create", self.executor.create(spec)).await
    }

    async fn create_with(&self, spec: &TaskSpec, extras: &TaskExtras) -> Result<(), Error> {
        self.ask("create", self.executor.create_with(spec, extras)).await
    }

    async fn open_sandbox(&self, pod: &Uid, host_name: Option<&str>) -> Result<OwnedFd, Error> {
        self.ask("open_sandbox", self.executor.open_sandbox(pod, host_name)).await
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        self.ask("start", self.executor.start(task)).await
    }

    async fn start_until(&self, task: &TaskId, deadline: Duration) -> Result<Started, Error> {
        self.ask("start", self.executor.start_until(task, deadline)).await
    }

    async fn extend_deadline(&self, pod: &Uid, deadline: Duration) -> Result<(), Error> {
        self.ask("extend_deadline", self.executor.extend_deadline(pod, deadline)).await
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        let observed = self.panics.during(self.kind, "observe", self.executor.observe(task)).await;
        observed.unwrap_or_else(|panic| Observed::Unreachable(panic.to_string()))
    }

    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        self.ask("stop", self.executor.stop(task, how)).await
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        self.ask("remove", self.executor.remove(task)).await
    }

    async fn remove_pod(&self, pod: &Uid) -> Result<(), Error> {
        self.ask("remove_pod", self.executor.remove_pod(pod)).await
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        self.ask("adopt", self.executor.adopt()).await
    }

    async fn close(&self) {
        // A panic must not keep other executors from being closed.
        let _ = self.panics.during(self.kind, "close", self.executor.close()).await;
    }

    async fn images(&self) -> Result<BTreeMap<String, u64>, Error> {
        self.ask("images", self.executor.images()).await
    }

    async fn image_filesystem(&self) -> Result<Option<PathBuf>, Error> {
        self.ask("image_filesystem", self.executor.image_filesystem()).await
    }

    async fn free_image_space(&self, bytes: u64) -> Result<(), Error> {
        self.ask("free_image_space", self.executor.free_image_space(bytes)).await
    }

    async fn remove_unused_images(&self) -> Result<(), Error> {
        self.ask("remove_unused_images", self.executor.remove_unused_images()).await
    }

    /// The stream ends after a panic; the supervisor then subscribes again.
    fn events(&self) -> BoxStream<'static, Event> {
        let (kind, panics) = (self.kind, self.panics.clone());
        let events = match catch_unwind(AssertUnwindSafe(|| self.executor.events())) {
            Ok(events) => events,
            Err(panic) => {
                panics.note(kind, "events", &*panic);
                return empty().boxed();
            }
        };
        let guarded = AssertUnwindSafe(events).catch_unwind().filter_map(move |event| {
            let event = event.map_err(|panic| panics.note(kind, "events", &*panic));
            ready(event.ok())
        });
        guarded.boxed()
    }

    async fn exec(&self, task: &TaskId, exec: &ExecSpec) -> Result<ExecSession, Error> {
        let session = self.ask("exec", self.executor.exec(task, exec)).await?;
        Ok(self.session("exec", session))
    }

    async fn exec_with_timeout(
        &self,
        task: &TaskId,
        exec: &ExecSpec,
        timeout: Duration,
    ) -> Result<ExecSession, Error> {
        let session =
            self.ask("exec", self.executor.exec_with_timeout(task, exec, timeout)).await?;
        Ok(self.session("exec", session))
    }

    async fn attach(&self, task: &TaskId, stdin: bool) -> Result<ExecSession, Error> {
        let session = self.ask("attach", self.executor.attach(task, stdin)).await?;
        Ok(self.session("attach", session))
    }

    async fn resize(
        &self,
        task: &TaskId,
        limits: Resources,
        extras: &TaskExtras,
    ) -> Result<(), Error> {
        self.ask("resize", self.executor.resize(task, limits, extras)).await
    }

    async fn usage(&self, task: &TaskId) -> Result<Usage, Error> {
        self.ask("usage", self.executor.usage(task)).await
    }

    async fn shared_memory(&self, pod: &Uid) -> Result<u64, Error> {
        self.ask("shared_memory", self.executor.shared_memory(pod)).await
    }

    async fn written(&self, task: &TaskId) -> Result<u64, Error> {
        self.ask("written", self.executor.written(task)).await
    }
}
