//! A cluster with one node for the page to show: controllers over a store in memory, and an agent that derives the
//! status of each pod from its image.

use crate::base::{
    admitted_objects, create, listen, namespace, pod, start_agent, start_controllers,
};
use crate::spike::Demand;
use bytes::Bytes;
use futures::channel::mpsc;
use futures::stream::BoxStream;
use futures::{SinkExt, StreamExt, sink};
use quorate_macros::async_impl;
use quorate_reconcile::Running;
use quorate_resources::{GroupKind, Object, ObjectKey, Objects};
use quorate_seams::Task;
use quorate_server::access::Access;
use quorate_server::{
    Api, LogQuery, PodCommand, PodConnection, PodLogs, PodOutput, PodSession, PodStreamError,
    PodStreams, Server,
};
use quorate_store::{Op, Txn};
use serde_json::{Value, json};
use std::io;
use std::ops::Range;
use std::sync::Arc;

/// The output of `broken` pods before they exit.
pub(crate) const LAST_WORDS: &str = "listen EADDRINUSE: address already in use 0.0.0.0:8080";

pub(crate) struct Cluster {
    pub(crate) objects: Objects,
    pub(crate) server: Server,
    _controllers: Running,
    _agent: Task<()>,
}

impl Cluster {
    pub(crate) async fn start() -> Self {
        Self::with(Access::open()).await
    }

    pub(crate) async fn with(access: Access) -> Self {
        Self::under(|_| access, Demand::default()).await
    }

    /// A cluster whose pods have this load. The access rules may depend on its objects.
    pub(crate) async fn under(access: impl FnOnce(&Objects) -> Access, demand: Demand) -> Self {
        let objects = admitted_objects();
        create(&objects, namespace("default")).await;
        node(&objects).await;
        let options = quorate_controllers::ControllerOptions::default();
        let options = options.metrics(Arc::new(demand.clone()));
        let controllers = start_controllers(&objects, options).await;
        let agent = start_agent(objects.clone(), act).await;
        let api = Api::new(objects.clone()).with_access(access(&objects));
        let api = api.with_metrics(Arc::new(demand));
        let api = api.with_logs(Arc::new(Containers)).with_streams(Arc::new(Containers));
        let server = listen(api).await;
        Self { objects, server, _controllers: controllers, _agent: agent }
    }

    /// The URL of the page at a place, such as `#pods`.
    pub(crate) fn dashboard(&self, place: &str) -> String {
        format!("http://{}/dashboard/{place}", self.server.address())
    }

    /// Creates a deployment whose pods have this image.
    pub(crate) async fn deploy(&self, name: &str, image: &str, replicas: u32) {
        let deployment = json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": { "name": name, "namespace": "default" },
            "spec": {
                "replicas": replicas,
                "selector": { "matchLabels": { "app": name } },
                "template": {
                    "metadata": { "labels": { "app": name } },
                    "spec": { "containers": [{ "name": "main", "image": image }] },
                },
            },
        });
        create(&self.objects, deployment).await;
    }

    /// Writes pods that have been running for long. They belong to no workload, and are written to the store
    /// directly.
    pub(crate) async fn crowd(&self, numbers: Range<u32>) {
        let info = self.objects.registry().kind(&GroupKind::new("", "Pod")).unwrap();
        let since = "2026-01-01T00:00:00Z";
        let put = |number: u32| {
            let name = format!("pod-{number:05}");
            let mut pod = pod(&name, "any");
            pod["metadata"]["uid"] = json!(name);
            pod["metadata"]["creationTimestamp"] = json!(since);
            pod["spec"]["nodeName"] = json!("node-1");
            pod["status"] = running(&since);
            let key = info.storage_key(&ObjectKey::namespaced("default", name));
            Op::put(key, pod.to_string())
        };
        for some in numbers.collect::<Vec<_>>().chunks(500) {
            let puts = Txn::ops(some.iter().copied().map(put));
            self.objects.store().txn(puts).await.unwrap();
        }
    }

    /// Adds a restart to the status of such a pod; returns the number of its restarts.
    pub(crate) async fn restart(&self, number: u32) -> u64 {
        let key = ObjectKey::namespaced("default", format!("pod-{number:05}"));
        let mut pod = self.objects.get(&GroupKind::new("", "Pod"), &key).await.unwrap();
        let count = &mut pod.body["status"]["containerStatuses"][0]["restartCount"];
        let restarts = count.as_u64().unwrap() + 1;
        *count = json!(restarts);
        self.objects.update_status(pod).await.unwrap();
        restarts
    }

    /// Changes the image of a deployment.
    pub(crate) async fn roll_out(&self, name: &str, image: &str) {
        let (kind, key) =
            (GroupKind::new("apps", "Deployment"), ObjectKey::namespaced("default", name));
        loop {
            let mut deployment = self.objects.get(&kind, &key).await.unwrap();
            deployment.body["spec"]["template"]["spec"]["containers"][0]["image"] = json!(image);
            match self.objects.update(deployment).await {
                // The controller also writes the deployment.
                Err(error) if error.is_conflict() => {}
                written => return drop(written.unwrap()),
            }
        }
    }
}

async fn node(objects: &Objects) {
    let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "node-1" } });
    let mut node = create(objects, node).await;
    let amounts = json!({ "cpu": "4", "memory": "8Gi", "pods": "110" });
    let now = node.metadata.creation_timestamp.clone();
    let ready = json!({ "type": "Ready", "status": "True", "lastTransitionTime": now });
    node.body.insert(
        "status".into(),
        json!({ "capacity": amounts, "allocatable": amounts, "conditions": [ready] }),
    );
    objects.update_status(node).await.unwrap();
}

/// Gives a pod the status that its image stands for.
async fn act(objects: Objects, mut pod: Object) -> Result<(), quorate_resources::Error> {
    let image = pod.pointer("/spec/containers/0/image").and_then(Value::as_str).unwrap_or_default();
    let status = match image.split(':').next() {
        Some("large") => unscheduled(),
        Some("broken") => crashing(),
        _ => running(&pod.metadata.creation_timestamp),
    };
    if pod.pointer("/status/conditions").is_some() {
        return Ok(());
    }
    if pod.pointer("/spec/nodeName").is_none() && status["phase"] != "Pending" {
        pod.body["spec"]["nodeName"] = json!("node-1");
        return objects.update(pod).await.map(drop);
    }
    pod.body.insert("status".into(), status);
    objects.update_status(pod).await.map(drop)
}

fn unscheduled() -> Value {
    json!({ "phase": "Pending", "conditions": [{
        "type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "message": "0/1 nodes are available: 1 Insufficient cpu.",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }] })
}

fn crashing() -> Value {
    let ended = json!({ "exitCode": 1, "reason": "Error", "finishedAt": "2026-01-01T00:00:00Z" });
    let waits = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
    json!({
        "phase": "Running",
        "conditions": [{ "type": "Ready", "status": "False" }],
        "containerStatuses": [{
            "name": "main", "image": "broken", "imageID": "", "ready": false, "restartCount": 4,
            "state": waits, "lastState": { "terminated": ended },
        }],
    })
}

fn running(since: &impl serde::Serialize) -> Value {
    json!({
        "phase": "Running", "podIP": "127.1.1.2",
        "conditions": [
            { "type": "PodScheduled", "status": "True" },
            { "type": "Ready", "status": "True", "lastTransitionTime": since },
        ],
        "containerStatuses": [{
            "name": "main", "image": "any", "imageID": "", "ready": true, "restartCount": 0,
            "state": { "running": { "startedAt": since } },
        }],
    })
}

/// Containers that print a line, print another one later, and echo their input.
#[derive(Debug)]
struct Containers;

#[async_impl]
impl PodLogs for Containers {
    /// A followed log ends at once, as at the restart of a node's agent, while the pod continues.
    async fn output(
        &self,
        pod: &ObjectKey,
        _: &str,
        query: &LogQuery,
        _: bool,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, String> {
        let (second, line) = match query.since_ms {
            Some(_) => (1, "still there"),
            None if pod.name.starts_with("broken") => (0, LAST_WORDS),
            None => (0, "ready to serve"),
        };
        let stamp = format!("2026-01-01T00:00:0{second}.5Z ");
        let text = format!("{}{line}\n", if query.timestamps { &stamp } else { "" });
        Ok(futures::stream::iter([Ok(Bytes::from(text))]).boxed())
    }
}

#[async_impl]
impl PodStreams for Containers {
    async fn exec(
        &self,
        _: &ObjectKey,
        _: &str,
        command: &PodCommand,
    ) -> Result<PodSession, PodStreamError> {
        assert!(command.tty && command.stdin, "{command:?}");
        let (input, typed) = mpsc::channel::<Bytes>(4);
        let greeting = PodOutput::Stdout("\x1b[32mbox\x1b[0m> ".into());
        let echo = typed.map(|bytes| Ok(PodOutput::Stdout(bytes)));
        Ok(PodSession {
            input: Box::pin(input.sink_map_err(PodStreamError::of)),
            resize: Box::pin(sink::drain().sink_map_err(PodStreamError::of)),
            output: futures::stream::iter([Ok(greeting)]).chain(echo).boxed(),
        })
    }

    async fn attach(&self, _: &ObjectKey, _: &str, _: bool) -> Result<PodSession, PodStreamError> {
        Err(PodStreamError("there is nothing to join".to_owned()))
    }

    async fn connect(&self, _: &ObjectKey, _: u16) -> Result<PodConnection, PodStreamError> {
        Err(PodStreamError("nobody listens".to_owned()))
    }
}
