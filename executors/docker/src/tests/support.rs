//! An executor with a scripted engine, and specifications for tests.

use super::fake::FakeEngine;
use crate::options::DockerOptions;
use crate::{DockerExecutor, names};
use quorate_conformance::testing::{exit, run_task, task_id};
use quorate_executor::{Executor, ExitRecord, Observed, PullPolicy, Started, TaskConfig};
use quorate_seams::{RuntimeClock, Seams};
use quorate_types::Uid;
use std::sync::Arc;
use std::time::Duration;

/// A task specification.
pub(crate) fn spec(name: &str) -> TaskConfig {
    let mut task = TaskConfig::new(task_id(&Uid::from_random(7), name), "probe:1", "/tmp");
    task.node = "node-1".into();
    task.log_path = "/nonexistent/log".into();
    task
}

/// An executor whose engine has the probe's image.
pub(crate) struct Node {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) engine: FakeEngine,
    pub(crate) executor: Arc<DockerExecutor>,
    pub(crate) spec: TaskConfig,
    pub(crate) name: String,
}

impl Node {
    pub(crate) async fn new() -> Self {
        Self::with(|_| {}).await
    }

    pub(crate) async fn with(change: impl Fn(&mut DockerOptions)) -> Self {
        let (dir, engine) = (tempfile::tempdir().unwrap(), FakeEngine::default());
        engine.world().images.insert("probe:1".to_owned());
        let mut spec = spec("web");
        spec.log_path = dir.path().join("log");
        let mut options = DockerOptions::new("node-1", dir.path().join("notes"));
        options.pull = PullPolicy::IfMissing;
        // Only calls that hang take this long.
        options.call_timeout = Duration::from_millis(200);
        change(&mut options);
        let executor = open(&engine, options).await;
        let name = names::container(&spec.id);
        Self { dir, engine, executor, spec, name }
    }

    /// A node whose task is created.
    pub(crate) async fn created() -> Self {
        let node = Self::new().await;
        node.executor.create_task(&node.spec).await.unwrap();
        node
    }

    /// A node whose task runs.
    pub(crate) async fn running() -> Self {
        let node = Self::new().await;
        node.run().await;
        node
    }

    pub(crate) async fn observe(&self) -> Observed {
        self.executor.observe(&self.spec.id).await
    }

    pub(crate) async fn until_exited(&self) {
        exit(&*self.executor, &self.spec.id).await;
    }

    /// The record of the task, which must have exited already.
    pub(crate) async fn exit_record(&self) -> ExitRecord {
        let Observed::Exited(record) = self.observe().await else { panic!("it has not exited") };
        record
    }

    /// Its exit code and signal.
    pub(crate) async fn exit_status(&self) -> (Option<i32>, Option<i32>) {
        let record = self.exit_record().await;
        (record.code, record.signal)
    }

    /// Creates a new executor over the same engine and records, like a restart of the agent.
    pub(crate) async fn restart(&mut self) {
        let options = DockerOptions::new("node-1", self.dir.path().join("notes"));
        self.executor = open(&self.engine, options).await;
    }

    pub(crate) async fn run(&self) -> Started {
        run_task(&*self.executor, &self.spec).await
    }
}

async fn open(engine: &FakeEngine, options: DockerOptions) -> Arc<DockerExecutor> {
    let mut seams = Seams::system();
    seams.clock = RuntimeClock::shared();
    DockerExecutor::over(Arc::new(engine.clone()), options, seams).await.unwrap()
}
