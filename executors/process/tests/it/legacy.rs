//! An executor of an earlier release that wraps this one: its calls pass through the adapters in both directions.

#![allow(deprecated, reason = "it knows no other names")]

use crate::sessions::{rest, shell};
use crate::support::{Node, lines, pod, said};
use futures::stream::BoxStream;
use quorate_executor::{
    Capabilities, Error, Event, ExecSession, ExecSpec, Executor, Found, Health, Observed, Pull,
    Resources, SharedExecutor, Started, Stop, TaskExtras, TaskId, TaskSpec,
};
use quorate_types::Uid;

#[derive(Debug)]
struct Former(SharedExecutor);

macro_rules! forward {
    ($($method:ident($($argument:ident: $(&$borrowed:ty)? $([$owned:ty])?),*) -> $output:ty;)*) => {
        #[quorate_macros::async_impl]
        impl Executor for Former {
            fn kind(&self) -> &'static str { "former" }
            fn capabilities(&self) -> Capabilities { self.0.capabilities() }
            fn events(&self) -> BoxStream<'static, Event> { self.0.events() }
            $(async fn $method(&self, $($argument: $(&$borrowed)? $($owned)?),*) -> $output {
                self.0.$method($($argument),*).await
            })*
        }
    };
}

forward! {
    health() -> Health;
    prepare(image: &str) -> Result<(), Error>;
    create(spec: &TaskSpec) -> Result<(), Error>;
    create_with(spec: &TaskSpec, extras: &TaskExtras) -> Result<(), Error>;
    start(task: &TaskId) -> Result<Started, Error>;
    exec(task: &TaskId, exec: &ExecSpec) -> Result<ExecSession, Error>;
    resize(task: &TaskId, limits: [Resources], extras: &TaskExtras) -> Result<(), Error>;
    observe(task: &TaskId) -> Observed;
    stop(task: &TaskId, how: [Stop]) -> Result<(), Error>;
    remove(task: &TaskId) -> Result<(), Error>;
    remove_pod(pod: &Uid) -> Result<(), Error>;
    adopt() -> Result<Vec<Found>, Error>;
}

#[tokio::test]
async fn the_former_methods_are_called_and_answered() {
    let node = Node::new();
    let former = Former(node.executor.clone());
    let mut task = node.shell(&pod(), "main", "echo up $HOSTNAME; sleep 60");
    task.host_name = Some("web-0".to_owned());
    former.pull(&task.image, &Pull::default()).await.unwrap();
    let missing = former.pull("file:///nonexistent", &Pull::default()).await;
    assert!(matches!(missing, Err(Error::Artifact { .. })), "{missing:?}");
    former.create_task(&task).await.unwrap();
    former.start(&task.id).await.unwrap();
    said(&task, "up web-0").await;
    assert_eq!(lines(&task), ["stdout F up web-0"]);
    let mut session = former.exec_task(&task.id, &shell("echo in").config()).await.unwrap();
    assert_eq!(rest(&mut session).await.0, "in\n");
    former.resize_task(&task.id, task.task_resources()).await.unwrap();
    former.stop(&task.id, Stop::Kill).await.unwrap();
    let (spec, _) = TaskSpec::split(node.shell(&task.id.pod, "other", "true"));
    former.create(&spec).await.unwrap();
    assert_eq!(former.observe(&spec.id).await, Observed::Created);
}
