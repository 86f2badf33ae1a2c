//! An executor: pods of the runtime class `function` are functions of this program.
//!
//! Shows: an implementation of `Executor`, with a `Ledger` that keeps the state of its tasks; a log; an exit code. The
//! page `docs/extending/writing-an-executor.md` explains it.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use futures::stream::BoxStream;
use quorate::agent::LogOptions;
use quorate::executor::{
    Capabilities, Error, Event, Executor, Found, Health, Ledger, LogFile, Observed, Pull, Started,
    Stop, TaskConfig, TaskId, rfc3339,
};
use quorate::kinds::Pod;
use quorate::prelude::*;
use quorate::seams::{SharedClock, spawn_blocking, spawn_detached};
use quorate::types::Uid;
use std::sync::Arc;

/// The program behind the image `greet`: takes the arguments of the container, returns its output and exit code.
fn greet(args: &[String]) -> (String, i32) {
    match args {
        [] => ("nobody to greet\n".to_owned(), 1),
        names => (format!("hello, {}\n", names.join(" and ")), 0),
    }
}

#[derive(Clone, Debug)]
struct Functions {
    /// The state of every task, and the rules about states.
    ledger: Arc<Ledger>,
    clock: SharedClock,
}

impl Functions {
    fn launch(&self, spec: &TaskConfig) -> std::io::Result<Started> {
        let log = LogFile::open(&spec.log_path)?;
        let started_ms = self.clock.wall().as_millis();
        let (this, task, args) = (self.clone(), spec.id.clone(), spec.args.clone());
        drop(spawn_detached(async move {
            let stamp = rfc3339(this.clock.wall().0);
            let code = spawn_blocking(move || {
                let (output, code) = greet(&args);
                log.pump(output.as_bytes(), "stdout", || stamp.clone());
                code
            });
            // An exit is reported after the output is in the log; `None` is a function that panicked.
            let code = code.await.unwrap_or(101);
            this.ledger.exited(&task, Some(code), None, this.clock.wall().as_millis());
        }));
        Ok(Started { started_ms, pid: None, external_id: format!("function://{}", spec.id) })
    }
}

#[async_trait]
impl Executor for Functions {
    fn kind(&self) -> &'static str {
        "function"
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities::default()
    }

    async fn health(&self) -> Health {
        Health::Healthy
    }

    async fn pull(&self, image: &str, _: &Pull) -> Result<(), Error> {
        if image == "greet" {
            return Ok(());
        }
        let reason = "unknown function; use greet".to_owned();
        Err(Error::Artifact { image: image.to_owned(), reason })
    }

    async fn create_task(&self, spec: &TaskConfig) -> Result<(), Error> {
        spec.check()?;
        self.ledger.create_task(spec);
        Ok(())
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        let launch = |spec: &TaskConfig| self.launch(spec).map_err(|error| error.to_string());
        self.ledger.start_task(task, self.clock.wall().as_millis(), launch)
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        self.ledger.observe(task)
    }

    /// A function cannot be stopped, but it ends soon.
    async fn stop(&self, _: &TaskId, _: Stop) -> Result<(), Error> {
        Ok(())
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        self.ledger.remove(task)
    }

    async fn remove_pod(&self, _: &Uid) -> Result<(), Error> {
        Ok(())
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        Ok(self.ledger.list())
    }

    fn events(&self) -> BoxStream<'static, Event> {
        self.ledger.events()
    }
}

#[quorate::main]
async fn main() -> quorate::Result<()> {
    let cluster = Cluster::builder()
        .data_dir("data")
        .agents(1)
        .executor(|node| {
            let (ledger, clock) = (Arc::default(), node.seams.clock.clone());
            Ok(Arc::new(Functions { ledger, clock }))
        })
        .start()
        .await?;
    let pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": { "name": "greeting" },
        "spec": {
            "runtimeClassName": "function",
            "restartPolicy": "Never",
            "containers": [{ "name": "main", "image": "greet", "args": ["Ada", "Grace"] }],
        },
    });
    cluster.apply("greeting.json", &pod.to_string()).await?;

    let greeting = ObjectKey::namespaced("default", "greeting");
    let ended = cluster.until(Duration::from_secs(60), |objects| {
        let phase = objects.get::<Pod>(&greeting)?.status.as_ref()?.phase.clone()?;
        ["Succeeded", "Failed"].contains(&phase.as_str()).then_some(phase)
    });
    println!("{}", ended.await.unwrap_or_default());
    print!("{}", cluster.logs(&greeting, "main", &LogOptions::default()).await?);
    cluster.shutdown().await
}
