//! An executor whose panics and missing answers become errors.

use super::{Guard, Unanswered};
use crate::meter::Meter;
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{BoxStream, Stream, StreamExt, empty, poll_fn};
use quorate_executor::{
    Capabilities, Error, Event, ExecConfig, ExecSession, Executor, Found, Health, Observed,
    PodResources, Pull, SharedExecutor, Started, Stop, TaskConfig, TaskId, TaskResources, Usage,
};
use quorate_macros::async_impl;
use quorate_metrics::guard::Call;
use quorate_seams::Monotonic;
use quorate_seams::sync::Mutex;
use quorate_seams::unstable::Spawner;
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::future::{pending, ready};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

/// For how long a call of [`Guarded::ask_in_round`] is not repeated after it has timed out.
const REST: Duration = Duration::from_secs(600);

/// After what time a call is named in the log, and after what time it is given up.
fn limits(method: &str) -> [Duration; 2] {
    let seconds = Duration::from_secs;
    match method {
        "compiling" => [Duration::MAX; 2],
        "pull" | "copy_volume" | "compile" => [seconds(600), Duration::MAX],
        // These may copy, compile or delete a whole image.
        "create" | "remove" | "remove_pod" => [seconds(10), seconds(600)],
        "usage" | "shared_memory" | "close" => [seconds(10); 2],
        // A kubelet's `runtimeRequestTimeout`.
        _ => [seconds(10), seconds(120)],
    }
}

/// Forwards every call. The effect of one without an answer is unknown, so it fails with [`Error::Unreachable`].
#[derive(Debug)]
pub struct Guarded {
    executor: SharedExecutor,
    /// The executor's kind and capabilities are constant. They are read only once, because their
    /// methods cannot return an error.
    kind: &'static str,
    capabilities: Capabilities,
    guard: Guard,
    meter: Option<Arc<dyn Meter>>,
    /// Until when, by method and object.
    resting: Mutex<BTreeMap<(&'static str, String), Monotonic>>,
}

impl Guarded {
    pub fn wrap(
        executor: &SharedExecutor,
        guard: &Guard,
        meter: Option<Arc<dyn Meter>>,
    ) -> SharedExecutor {
        Arc::new(Self {
            executor: executor.clone(),
            kind: executor.kind(),
            capabilities: executor.capabilities(),
            guard: guard.clone(),
            meter,
            resting: Mutex::default(),
        })
    }

    async fn call<T>(
        &self,
        method: &'static str,
        object: &str,
        answer: BoxFuture<'_, T>,
    ) -> Result<T, Unanswered> {
        let [stuck_after, limit] = limits(method);
        let call = Call::new("executor", self.kind, method).on(object).stuck_after(stuck_after);
        if self.capabilities.survives_agent {
            return self.guard.within(limit, call, answer).await;
        }
        // The tasks of this executor run in this process, where they must not hold up checks and deadlines.
        let application = Spawner::application();
        self.guard.within(limit, call, application.around(answer).boxed()).await
    }

    async fn ask<T>(
        &self,
        method: &'static str,
        object: &str,
        answer: BoxFuture<'_, Result<T, Error>>,
    ) -> Result<T, Error> {
        let clock = &self.guard.clock;
        let began = clock.now();
        let answered = self.call(method, object, answer).await;
        if let Some((meter, operation)) = self.meter.as_ref().zip(operation_type(method)) {
            meter.called(operation, clock.now() - began, !matches!(answered, Ok(Ok(_))));
        }
        flatten(self.kind, answered)
    }

    /// For calls that the node makes for one pod or executor after the other: one that hangs must not delay every round.
    async fn ask_in_round<T>(
        &self,
        method: &'static str,
        object: &str,
        answer: BoxFuture<'_, Result<T, Error>>,
    ) -> Result<T, Error> {
        let key = (method, object.to_owned());
        let clock = &self.guard.clock;
        self.resting.lock().retain(|_, until| clock.now() < *until);
        if self.resting.lock().contains_key(&key) {
            return flatten(self.kind, Err(Unanswered::TimedOut(method, limits(method)[1])));
        }
        let answered = self.call(method, object, answer).await;
        if let Err(Unanswered::TimedOut(..)) = answered {
            self.resting.lock().insert(key, clock.now() + REST);
        }
        flatten(self.kind, answered)
    }

    /// Wraps a stream, so that it ends with an error if it panics.
    fn stream<T>(
        &self,
        method: &'static str,
        stream: BoxStream<'static, T>,
    ) -> impl Stream<Item = Result<T, Unanswered>> + use<T> {
        let (call, guard) = (Call::new("executor", self.kind, method), self.guard.clone());
        let mut stream = Some(stream);
        poll_fn(move |cx| {
            let Some(items) = &mut stream else { return Poll::Ready(None) };
            match guard.run(call, || items.poll_next_unpin(cx)) {
                Ok(polled) => polled.map(|item| item.map(Ok)),
                Err(panicked) => {
                    stream = None;
                    Poll::Ready(Some(Err(panicked)))
                }
            }
        })
    }

    fn session(&self, method: &'static str, session: ExecSession) -> ExecSession {
        let kind = self.kind;
        let events = self.stream(method, session.events).map(move |event| flatten(kind, event));
        ExecSession { events: events.boxed(), ..session }
    }
}

fn flatten<T>(
    executor: &'static str,
    answered: Result<Result<T, Error>, Unanswered>,
) -> Result<T, Error> {
    answered.unwrap_or_else(|why| Err(Error::Unreachable { executor, reason: why.to_string() }))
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
        let health = self.call("health", "", self.executor.health()).await;
        health.unwrap_or_else(|why| Health::Unhealthy(why.to_string()))
    }

    async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error> {
        self.ask("pull", image, self.executor.pull(image, how)).await
    }

    async fn image_id(&self, image: &str) -> Result<Option<String>, Error> {
        self.ask("image_id", image, self.executor.image_id(image)).await
    }

    async fn check_access(&self, image: &str, how: &Pull) -> Result<(), Error> {
        self.ask("pull", image, self.executor.check_access(image, how)).await
    }

    async fn pull_volume(&self, image: &str, how: &Pull) -> Result<String, Error> {
        self.ask("pull", image, self.executor.pull_volume(image, how)).await
    }

    async fn copy_volume(&self, image: &str, digest: &str, dir: &Path) -> Result<(), Error> {
        self.ask("copy_volume", image, self.executor.copy_volume(image, digest, dir)).await
    }

    async fn compiling(&self, image: &str) {
        let begun = self.call("compiling", image, self.executor.compiling(image));
        if begun.await.is_err() {
            pending::<()>().await;
        }
    }

    async fn compile(&self, task: &TaskConfig) {
        // The creation of the task reports a failure.
        let _ = self.call("compile", &task.image, self.executor.compile(task)).await;
    }

    fn set_node(&self, node: Arc<dyn quorate_executor::NodeServices>) {
        let call = Call::new("executor", self.kind, "set_node");
        // The guard logs a panic.
        let _ = self.guard.run(call, || self.executor.set_node(node));
    }

    async fn limit_pod(&self, pod: &Uid, resources: PodResources) -> Result<(), Error> {
        self.ask("limit_pod", pod.as_str(), self.executor.limit_pod(pod, resources)).await
    }

    async fn create_task(&self, spec: &TaskConfig) -> Result<(), Error> {
        self.ask("create", &spec.id.to_string(), self.executor.create_task(spec)).await
    }

    async fn open_sandbox(&self, pod: &Uid, host_name: Option<&str>) -> Result<OwnedFd, Error> {
        self.ask("open_sandbox", pod.as_str(), self.executor.open_sandbox(pod, host_name)).await
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        self.ask("start", &task.to_string(), self.executor.start(task)).await
    }

    async fn exit_hint(&self, task: &TaskId) -> Option<String> {
        self.call("exit_hint", &task.to_string(), self.executor.exit_hint(task)).await.ok()?
    }

    async fn start_until(&self, task: &TaskId, deadline: Duration) -> Result<Started, Error> {
        self.ask("start", &task.to_string(), self.executor.start_until(task, deadline)).await
    }

    fn boot_time(&self) -> Duration {
        self.executor.boot_time()
    }

    async fn extend_deadline(&self, pod: &Uid, deadline: Duration) -> Result<(), Error> {
        self.ask("extend_deadline", pod.as_str(), self.executor.extend_deadline(pod, deadline))
            .await
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        let observed = self.call("observe", &task.to_string(), self.executor.observe(task)).await;
        observed.unwrap_or_else(|why| Observed::Unreachable(why.to_string()))
    }

    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        self.ask("stop", &task.to_string(), self.executor.stop(task, how)).await
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        self.ask("remove", &task.to_string(), self.executor.remove(task)).await
    }

    async fn remove_pod(&self, pod: &Uid) -> Result<(), Error> {
        self.ask("remove_pod", pod.as_str(), self.executor.remove_pod(pod)).await
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        self.ask("adopt", "", self.executor.adopt()).await
    }

    async fn close(&self) {
        // A failure must not keep other executors from being closed.
        let _ = self.call("close", "", self.executor.close()).await;
    }

    async fn images(&self) -> Result<BTreeMap<String, u64>, Error> {
        self.ask_in_round("images", "", self.executor.images()).await
    }

    async fn image_filesystem(&self) -> Result<Option<PathBuf>, Error> {
        self.ask_in_round("image_filesystem", "", self.executor.image_filesystem()).await
    }

    async fn free_image_space(&self, bytes: u64) -> Result<(), Error> {
        self.ask_in_round("free_image_space", "", self.executor.free_image_space(bytes)).await
    }

    async fn remove_unused_images(&self) -> Result<(), Error> {
        self.ask_in_round("remove_unused_images", "", self.executor.remove_unused_images()).await
    }

    /// The stream ends after a panic; the supervisor then subscribes again.
    fn events(&self) -> BoxStream<'static, Event> {
        let call = Call::new("executor", self.kind, "events");
        let Ok(events) = self.guard.run(call, || self.executor.events()) else {
            return empty().boxed();
        };
        self.stream("events", events).filter_map(|event| ready(event.ok())).boxed()
    }

    async fn exec_task(&self, task: &TaskId, exec: &ExecConfig) -> Result<ExecSession, Error> {
        let session = self.executor.exec_task(task, exec);
        Ok(self.session("exec", self.ask("exec", &task.to_string(), session).await?))
    }

    async fn attach(&self, task: &TaskId, stdin: bool) -> Result<ExecSession, Error> {
        let session =
            self.ask("attach", &task.to_string(), self.executor.attach(task, stdin)).await?;
        Ok(self.session("attach", session))
    }

    async fn resize_task(&self, task: &TaskId, to: TaskResources) -> Result<(), Error> {
        self.ask("resize", &task.to_string(), self.executor.resize_task(task, to)).await
    }

    async fn usage(&self, task: &TaskId) -> Result<Usage, Error> {
        self.ask("usage", &task.to_string(), self.executor.usage(task)).await
    }

    async fn shared_memory(&self, pod: &Uid) -> Result<u64, Error> {
        self.ask_in_round("shared_memory", pod.as_str(), self.executor.shared_memory(pod)).await
    }

    async fn written(&self, task: &TaskId) -> Result<u64, Error> {
        self.ask_in_round("written", &task.to_string(), self.executor.written(task)).await
    }
}
