//! The user, who changes workloads, and the operator, who retires machines. Both repeat a request until they know its
//! outcome.

mod idling;

pub(crate) use idling::Load;

use crate::client::Client;
use crate::cluster::Cluster;
use crate::history::number;
use crate::plan::{CHAOS, Choices};
use crate::workload::{Kind, Workload, object};
use quorate_agent::ControlPlane;
use quorate_resources::{DeleteOptions, Error, Object, Propagation};
use quorate_seams::{Host, SimDisk};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// The wait before a request is repeated.
const RETRY: Duration = Duration::from_millis(500);
/// The longest time between two changes of one workload.
const PAUSE: Duration = Duration::from_secs(25);

/// A client outside of all machines.
pub(crate) struct User {
    cluster: Arc<Cluster>,
    client: Client,
}

impl User {
    pub(crate) fn new(cluster: &Arc<Cluster>) -> Self {
        let seams = cluster.seams(Host::HARNESS, SimDisk::new().shared());
        Self {
            cluster: Arc::clone(cluster),
            client: Client::new(cluster, Host::HARNESS, seams, cluster.user_fence.clone()),
        }
    }

    pub(crate) async fn create_namespace(&self) {
        let metadata = json!({ "name": "default" });
        self.create(object(
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata }),
        ))
        .await;
    }

    /// Creates a workload, and changes it now and then for as long as faults are injected.
    pub(crate) async fn operate(&self, workload: Workload) {
        let Cluster { clock, random, .. } = &*self.cluster;
        let end = clock.now() + CHAOS;
        clock.sleep(random.up_to(random.pick(&[RETRY, PAUSE]))).await;
        self.create(workload.manifest()).await;
        loop {
            clock.sleep_until(end.min(clock.now() + random.up_to(PAUSE))).await;
            if clock.now() >= end {
                return;
            }
            match (random.below(10), workload.kind) {
                (0, _) if !workload.is_steady => return self.delete_workload(workload).await,
                (1..=3, _) => self.delete_pod(workload).await,
                (_, Kind::Job) => {}
                (4..=5, _) if !workload.is_steady && !workload.is_large() => {
                    let image = json!(format!("program:{}", random.below(3)));
                    self.set(workload, "/template/spec/containers/0/image", |_| image.clone())
                        .await;
                }
                _ => {
                    let wanted = random.below(workload.replicas + 3);
                    let least = |object: &Object| match workload.is_steady {
                        true => number(object, "/spec/replicas"),
                        false => 0,
                    };
                    self.set(workload, "/replicas", |object| json!(wanted.max(least(object))))
                        .await;
                }
            }
        }
    }

    pub(crate) async fn delete_workload(&self, workload: Workload) {
        let propagation =
            self.cluster.random.pick(&[Propagation::Background, Propagation::Foreground]);
        let options = DeleteOptions { propagation, ..DeleteOptions::default() };
        self.delete(&workload.group_kind(), &workload.key(), options).await;
    }

    /// Deletes a pod, sometimes by force if neither its identity nor its CPU matters.
    pub(crate) async fn delete_pod(&self, workload: Workload) {
        let mut pods: Vec<_> = self.cluster.state().history.all("Pod").cloned().collect();
        pods.retain(|pod| workload.owns(&pod.metadata.name));
        if pods.is_empty() {
            return;
        }
        let pod = self.cluster.random.pick(&pods);
        let Some(uid) = pod.metadata.uid.clone() else { return };
        let force = workload.kind == Kind::Deployment
            && !workload.is_large()
            && self.cluster.random.chance(60);
        *self.cluster.state().history.deleted.entry(uid.clone()).or_default() |= force;
        let options = DeleteOptions {
            uid: Some(uid),
            grace_seconds: force.then_some(0),
            ..DeleteOptions::default()
        };
        self.delete(&pod.group_kind(), &pod.key(), options).await;
    }

    /// Deletes the node of a machine that is off, or declares it out of service. Returns once the machine may be
    /// switched on again.
    pub(crate) async fn retire(&self, host: Host) {
        let name = self.cluster.state().machine(host).name.clone();
        self.cluster.state().history.retiring.insert(name.clone());
        let (kind, key) = (GroupKind::new("", "Node"), ObjectKey::cluster(&name));
        let deletes = self.cluster.random.chance(35);
        loop {
            // Repeated, because a request of the dead agent may still arrive and register the node again.
            let node = self.cluster.state().history.get("Node", &name).cloned();
            self.cluster.state().note_retirement(host);
            match node {
                Some(node) if deletes => {
                    let options = DeleteOptions {
                        uid: node.metadata.uid.clone(),
                        ..DeleteOptions::default()
                    };
                    self.delete(&kind, &key, options).await;
                }
                _ if deletes => {}
                _ => self.edit(&kind, &key, |node| set_out_of_service(node, true)).await,
            }
            self.cluster.clock.sleep(Duration::from_secs(2)).await;
            if self.cluster.state().is_vacated(&name).is_ok() {
                break;
            }
        }
        self.edit(&kind, &key, |node| set_out_of_service(node, false)).await;
        self.cluster.state().history.retiring.remove(&name);
    }

    /// Cordons all nodes but one, and deletes a pod of each StatefulSet, so that it moves there.
    pub(crate) async fn move_pods(&self) {
        let Cluster { plan, random, .. } = &*self.cluster;
        let target = random.pick(&plan.nodes);
        self.cordon(|host| host != target).await;
        for workload in plan.workloads.iter().filter(|it| it.kind == Kind::StatefulSet) {
            self.delete_pod(*workload).await;
        }
    }

    /// Sets for each node whether it is cordoned.
    pub(crate) async fn cordon(&self, is_set: impl Fn(Host) -> bool + Send + Sync) {
        for host in &self.cluster.plan.nodes {
            let key = ObjectKey::cluster(&self.cluster.state().machine(*host).name);
            let change = |node: &mut Object| {
                node.body.entry("spec").or_insert(Value::Null)["unschedulable"] =
                    json!(is_set(*host));
            };
            self.edit(&GroupKind::new("", "Node"), &key, change).await;
        }
    }

    /// Compacts the store's history, so that caches that lag have to list again.
    pub(crate) async fn compact(&self) {
        let revision = *self.cluster.observed.borrow();
        let compacted = self.client.call(move |objects| async move {
            objects.store().compact(revision).await.map_err(Error::Store)
        });
        // Nothing depends on it.
        let _ = compacted.await;
    }

    async fn create(&self, object: Object) {
        self.cluster.state().note(&format!("the user creates {} {}", object.kind, object.key()));
        while let Err(error) = self.client.create(object.clone()).await {
            if error.is_already_exists() || !self.waits(&error).await {
                return;
            }
        }
    }

    async fn delete(&self, kind: &GroupKind, key: &ObjectKey, options: DeleteOptions) {
        self.cluster.state().note(&format!("the user deletes {kind} {key}: {options:?}"));
        while let Err(error) = self.client.delete(kind, key, options.clone()).await {
            // A conflict means that another object has taken the name.
            let is_gone = error.is_not_found() || matches!(error, Error::Conflict { .. });
            if is_gone || !self.waits(&error).await {
                return;
            }
        }
    }

    /// Sets a field of a workload's `spec`.
    async fn set(
        &self,
        workload: Workload,
        pointer: &str,
        value: impl Fn(&Object) -> Value + Sync,
    ) {
        self.cluster.state().note(&format!("the user changes {pointer} of {}", workload.name));
        let change = |object: &mut Object| {
            let value = value(object);
            if let Some(field) = object.body.get_mut("spec").and_then(|it| it.pointer_mut(pointer))
            {
                *field = value;
            }
        };
        self.edit(&workload.group_kind(), &workload.key(), change).await;
    }

    /// Changes an object if it exists. The write is conditional, so a late copy of it has no effect.
    async fn edit(&self, kind: &GroupKind, key: &ObjectKey, change: impl Fn(&mut Object) + Send) {
        loop {
            let written = match self.client.get(kind, key).await {
                Ok(mut object) => {
                    change(&mut object);
                    self.client.update(object).await
                }
                failed => failed,
            };
            let Err(error) = written else { return };
            if error.is_not_found() || !self.waits(&error).await {
                return;
            }
        }
    }

    /// Waits before a request is repeated; false if that cannot help.
    async fn waits(&self, error: &Error) -> bool {
        if !matches!(error, Error::Store(_)) && !error.is_conflict() {
            self.cluster.state().violation(&format!("a valid request is refused: {error}"));
            return false;
        }
        self.cluster.clock.sleep(RETRY).await;
        true
    }
}

fn set_out_of_service(node: &mut Object, is_set: bool) {
    let taints = node.pointer("/spec/taints").and_then(Value::as_array);
    let mut taints = taints.cloned().unwrap_or_default();
    if taints.iter().any(|taint| taint["key"] == OUT_OF_SERVICE) == is_set {
        return;
    }
    taints.retain(|taint| taint["key"] != OUT_OF_SERVICE);
    taints.extend(
        is_set.then(
            || json!({ "key": OUT_OF_SERVICE, "value": "nodeshutdown", "effect": "NoExecute" }),
        ),
    );
    node.body.entry("spec").or_insert(Value::Null)["taints"] = Value::Array(taints);
}
