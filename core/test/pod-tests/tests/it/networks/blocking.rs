//! A cluster for tests that are not async, because their thread stands for a machine.

use crate::{TIMEOUT, key};
use quorate::kinds::{Node, Pod, Service};
use quorate::reconcile::Snapshot;
use quorate::resources::manifest::parse;
use quorate::types::{GroupKind, ObjectKey};
use quorate::{Cluster, ClusterBuilder};
use std::net::Ipv4Addr;
use std::ops::Deref;
use tokio::runtime::{Handle, Runtime};

pub(crate) struct BlockingCluster {
    cluster: Cluster,
    pub(crate) runtime: Handle,
}

impl Deref for BlockingCluster {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl BlockingCluster {
    pub(crate) fn start(runtime: &Runtime, builder: ClusterBuilder) -> quorate::Result<Self> {
        Ok(Self { cluster: runtime.block_on(builder.start())?, runtime: runtime.handle().clone() })
    }

    pub(crate) fn shutdown(self) {
        self.runtime.block_on(self.cluster.shutdown()).unwrap();
    }

    pub(crate) fn apply(&self, manifest: &str) {
        self.runtime.block_on(self.cluster.load("test.yaml", manifest)).unwrap();
    }

    /// Applies a manifest, and waits until each of its pods has succeeded.
    pub(crate) fn run(&self, manifest: &str) {
        self.apply(manifest);
        let objects = parse("test.yaml", manifest).into_iter().map(|it| it.unwrap().object);
        let pods: Vec<_> = objects.filter(|object| object.kind == "Pod").collect();
        assert!(!pods.is_empty(), "{manifest}");
        pods.iter().for_each(|pod| self.ends_well(&pod.metadata.name));
    }

    pub(crate) fn delete(&self, kind: &GroupKind, key: &ObjectKey) {
        self.runtime.block_on(self.objects().delete(kind, key, Default::default())).unwrap();
    }

    /// Waits until something is found. A failure shows the cluster's events.
    pub(crate) fn wait_for<T>(&self, what: &str, find: impl FnMut(&Snapshot) -> Option<T>) -> T {
        self.runtime.block_on(self.until(TIMEOUT, find)).unwrap_or_else(|| {
            let snapshot = self.snapshot();
            let events = snapshot.objects(&GroupKind::new("", "Event"));
            let messages = events.filter_map(|it| Some(it.pointer("/message")?.to_string()));
            panic!("timed out: {what}: {:#?}", messages.collect::<Vec<_>>())
        })
    }

    /// Waits until no object of a kind of the core group is left.
    pub(crate) fn until_gone(&self, kind: &str) {
        let (what, kind) = (format!("no {kind} is left"), GroupKind::new("", kind));
        self.wait_for(&what, |all| all.objects(&kind).next().is_none().then_some(()));
    }

    /// Deletes all workloads, and waits until their pods are gone.
    pub(crate) fn delete_workloads(&self) {
        for (group, kind) in [("apps", "Deployment"), ("apps", "StatefulSet"), ("", "Pod")] {
            let (all, kind) = (self.snapshot(), GroupKind::new(group, kind));
            for object in all.objects(&kind).filter(|it| it.metadata.owner_references.is_empty()) {
                self.delete(&kind, &object.key());
            }
        }
        self.until_gone("Pod");
    }

    /// Waits until a condition of the second machine's node is true, or is not.
    pub(crate) fn until_condition(&self, type_: &str, holds: bool) {
        self.wait_for(&format!("node far, {type_}: {holds}"), |snapshot| {
            let far = snapshot.get::<Node>(&ObjectKey::cluster("far"))?;
            let conditions = far.status.as_ref()?.conditions.clone()?;
            let condition = conditions.into_iter().find(|it| it.type_ == type_)?;
            ((condition.status == "True") == holds).then_some(())
        });
    }

    /// Waits until a pod has succeeded.
    pub(crate) fn ends_well(&self, name: &str) {
        let status = self.wait_for(&format!("{name} ends"), |snapshot| {
            let status = snapshot.get::<Pod>(&key(name))?.status.clone()?;
            matches!(status.phase.as_deref()?, "Succeeded" | "Failed").then_some(status)
        });
        assert_eq!(status.phase.as_deref(), Some("Succeeded"), "{:?}", status.container_statuses);
    }

    /// The address of a pod, once it runs and its first container is ready.
    pub(crate) fn pod_ip(&self, name: &str) -> Ipv4Addr {
        self.wait_for(&format!("{name} runs"), |snapshot| {
            let status = snapshot.get::<Pod>(&key(name))?.status.clone()?;
            let runs = status.phase? == "Running" && status.container_statuses?.first()?.ready;
            status.pod_ip.filter(|_| runs)?.parse().ok()
        })
    }

    /// The cluster IP of a Service.
    pub(crate) fn cluster_ip(&self, name: &str) -> Ipv4Addr {
        let service = self.snapshot().get::<Service>(&key(name)).unwrap();
        service.spec.as_ref().unwrap().cluster_ip.as_ref().unwrap().parse().unwrap()
    }

    /// The address of a Service, once this many pods behind it are ready.
    pub(crate) fn service(&self, name: &str, pods: usize) -> String {
        self.wait_for(&format!("{name} is ready"), |snapshot| {
            let spec = snapshot.get::<Service>(&key(name))?.spec.clone()?;
            let wanted = spec.selector?;
            let selected = snapshot.list::<Pod>().filter(|pod| {
                wanted.iter().all(|(key, value)| pod.metadata().labels.get(key) == Some(value))
            });
            spec.cluster_ip.filter(|_| selected.filter(|pod| is_ready(pod)).count() == pods)
        })
    }
}

pub(crate) fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|it| it.type_ == "Ready" && it.status == "True")
}
