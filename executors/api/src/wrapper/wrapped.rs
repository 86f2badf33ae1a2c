//! The executor that a [`Wrapper`] makes of another one.

use super::Wrapper;
use crate::{
    Capabilities, Error, Event, ExecConfig, ExecSession, Executor, ExitRecord, Found, Health,
    JobSession, NodeServices, Observed, PodResources, Pull, SharedExecutor, Started, Stop,
    TaskConfig, TaskId, TaskResources, Usage,
};
use async_trait::async_trait;
use futures::channel::oneshot;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, StreamExt};
use quorate_seams::spawn_detached;
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug)]
pub(super) struct Wrapped<W> {
    pub(super) wrapper: W,
    pub(super) inner: SharedExecutor,
}

#[async_trait]
impl<W: Wrapper> Executor for Wrapped<W> {
    fn kind(&self) -> &'static str {
        self.wrapper.kind(self.inner.kind())
    }

    fn capabilities(&self) -> Capabilities {
        self.wrapper.capabilities(self.inner.capabilities())
    }

    async fn health(&self) -> Health {
        match self.inner.health().await {
            Health::Healthy => self.wrapper.health().await,
            unhealthy @ Health::Unhealthy(_) => unhealthy,
        }
    }

    async fn create_task(&self, task: &TaskConfig) -> Result<(), Error> {
        let mut task = task.clone();
        self.wrapper.prepare(&mut task).await?;
        self.inner.create_task(&task).await
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        self.inner.remove(task).await?;
        self.wrapper.release(task).await;
        Ok(())
    }

    async fn start_job(
        self: Arc<Self>,
        mut task: TaskConfig,
        pull: &Pull,
    ) -> Result<JobSession, Error> {
        let (in_use, left) = oneshot::channel::<()>();
        let (started, cleanup) = oneshot::channel::<Option<BoxFuture<'static, ()>>>();
        let this = Arc::clone(&self);
        let id = task.id.clone();
        // This task is detached, so that the release follows whenever the caller leaves.
        let released = spawn_detached(async move {
            let _ = left.await;
            if let Ok(Some(cleanup)) = cleanup.await {
                cleanup.await;
            }
            this.wrapper.release(&id).await;
        });
        self.wrapper.prepare(&mut task).await?;
        let mut session = Arc::clone(&self.inner).start_job(task, pull).await?;
        drop(started.send(session.cleanup.take()));
        let hold = move |_: &_| {
            let _in_use = &in_use;
        };
        session.events = session.events.inspect(hold).boxed();
        Ok(session.with_cleanup(released))
    }

    fn set_node(&self, node: Arc<dyn NodeServices>) {
        self.inner.set_node(node);
    }

    fn events(&self) -> BoxStream<'static, Event> {
        self.inner.events()
    }

    async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error> {
        self.inner.pull(image, how).await
    }

    async fn check_access(&self, image: &str, how: &Pull) -> Result<(), Error> {
        self.inner.check_access(image, how).await
    }

    async fn image_id(&self, image: &str) -> Result<Option<String>, Error> {
        self.inner.image_id(image).await
    }

    async fn pull_volume(&self, image: &str, how: &Pull) -> Result<String, Error> {
        self.inner.pull_volume(image, how).await
    }

    async fn copy_volume(&self, image: &str, digest: &str, dir: &Path) -> Result<(), Error> {
        self.inner.copy_volume(image, digest, dir).await
    }

    async fn compiling(&self, image: &str) {
        self.inner.compiling(image).await;
    }

    async fn compile(&self, task: &TaskConfig) {
        self.inner.compile(task).await;
    }

    async fn limit_pod(&self, pod: &Uid, resources: PodResources) -> Result<(), Error> {
        self.inner.limit_pod(pod, resources).await
    }

    async fn open_sandbox(&self, pod: &Uid, host_name: Option<&str>) -> Result<OwnedFd, Error> {
        self.inner.open_sandbox(pod, host_name).await
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        self.inner.start(task).await
    }

    async fn start_until(&self, task: &TaskId, deadline: Duration) -> Result<Started, Error> {
        self.inner.start_until(task, deadline).await
    }

    fn boot_time(&self) -> Duration {
        self.inner.boot_time()
    }

    async fn extend_deadline(&self, pod: &Uid, deadline: Duration) -> Result<(), Error> {
        self.inner.extend_deadline(pod, deadline).await
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        self.inner.observe(task).await
    }

    async fn wait(&self, task: &TaskId) -> Result<ExitRecord, Error> {
        self.inner.wait(task).await
    }

    async fn signal(&self, task: &TaskId, signal: i32) -> Result<(), Error> {
        self.inner.signal(task, signal).await
    }

    async fn exit_hint(&self, task: &TaskId) -> Option<String> {
        self.inner.exit_hint(task).await
    }

    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        self.inner.stop(task, how).await
    }

    async fn remove_pod(&self, pod: &Uid) -> Result<(), Error> {
        self.inner.remove_pod(pod).await
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        self.inner.adopt().await
    }

    async fn close(&self) {
        self.inner.close().await;
    }

    async fn images(&self) -> Result<BTreeMap<String, u64>, Error> {
        self.inner.images().await
    }

    async fn image_filesystem(&self) -> Result<Option<PathBuf>, Error> {
        self.inner.image_filesystem().await
    }

    async fn remove_unused_images(&self) -> Result<(), Error> {
        self.inner.remove_unused_images().await
    }

    async fn free_image_space(&self, bytes: u64) -> Result<(), Error> {
        self.inner.free_image_space(bytes).await
    }

    async fn exec_task(&self, task: &TaskId, exec: &ExecConfig) -> Result<ExecSession, Error> {
        self.inner.exec_task(task, exec).await
    }

    async fn attach(&self, task: &TaskId, stdin: bool) -> Result<ExecSession, Error> {
        self.inner.attach(task, stdin).await
    }

    async fn resize_task(&self, task: &TaskId, to: TaskResources) -> Result<(), Error> {
        self.inner.resize_task(task, to).await
    }

    async fn usage(&self, task: &TaskId) -> Result<Usage, Error> {
        self.inner.usage(task).await
    }

    async fn written(&self, task: &TaskId) -> Result<u64, Error> {
        self.inner.written(task).await
    }

    async fn shared_memory(&self, pod: &Uid) -> Result<u64, Error> {
        self.inner.shared_memory(pod).await
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_method_of_the_trait_is_passed_on() {
        let source = include_str!("../executor.rs");
        let (_, rest) = source.split_once("pub trait Executor").unwrap();
        let (methods, _) = rest.split_once("\n}\n").unwrap();
        let names = methods.split(" fn ").skip(1).map(|rest| rest.split_once('(').unwrap().0);
        let (passed, missing): (Vec<_>, Vec<_>) =
            names.partition(|name| include_str!("wrapped.rs").contains(&format!("fn {name}(")));
        assert!(passed.len() > 30 && missing.is_empty(), "{missing:?}");
    }
}
