//! The Deployments, StatefulSets and Jobs of a run.

use crate::plan::Choices;
use quorate_kinds::failover;
use quorate_resources::Object;
use quorate_seams::Random;
use quorate_types::{GroupKind, ObjectKey};
use serde_json::{Value, json};

/// The kind of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Deployment,
    StatefulSet,
    Job,
}

/// One workload. Its pods have one container each.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Workload {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    /// The first number of replicas; the parallelism of a Job.
    pub(crate) replicas: u64,
    /// Whether the user never scales it down, updates it or deletes it before the end. Then only a lost node is a cause
    /// for deleting one of its pods.
    pub(crate) is_steady: bool,
    /// For how many seconds its pods tolerate a lost node.
    pub(crate) toleration: u64,
    /// For how many seconds its pods may run without a renewal of their node's lease.
    pub(crate) failover_after: Option<u64>,
    /// Whether a StatefulSet starts its pods one after another.
    is_ordered: bool,
}

/// Its pods request a whole CPU each, and it may have more of them than fit. The others request nothing.
const LARGE: &str = "large";

/// Its pods ask for automatic failover.
const SINGLETON: &str = "singleton";

/// It is scaled to zero when it is idle.
pub(crate) const IDLING: &str = "idling";

const ALL: [(&str, Kind); 6] = [
    ("web", Kind::Deployment),
    (LARGE, Kind::Deployment),
    ("db", Kind::StatefulSet),
    (SINGLETON, Kind::StatefulSet),
    ("batch", Kind::Job),
    ("report", Kind::Job),
];

impl Workload {
    /// The workloads of a run: at least one.
    pub(crate) fn draw_all(random: &dyn Random) -> Vec<Self> {
        let (certain, _) = random.pick(&ALL);
        let chosen = ALL.into_iter().filter(|(name, _)| *name == certain || random.chance(50));
        let draw = |(name, kind)| Self {
            name,
            kind,
            replicas: if name == LARGE { 5 } else { 1 } + random.below(3),
            is_steady: random.chance(50),
            toleration: random.pick(&[0, 5, 15]),
            failover_after: (name == SINGLETON).then(|| random.pick(&[10, 20])),
            is_ordered: random.chance(50),
        };
        chosen.map(draw).collect()
    }

    pub(crate) fn draw_idling(random: &dyn Random) -> Self {
        Self {
            name: IDLING,
            kind: Kind::Deployment,
            replicas: 1 + random.below(2),
            is_steady: false,
            toleration: random.pick(&[0, 5, 15]),
            failover_after: None,
            is_ordered: false,
        }
    }

    pub(crate) fn group_kind(&self) -> GroupKind {
        match self.kind {
            Kind::Deployment => GroupKind::new("apps", "Deployment"),
            Kind::StatefulSet => GroupKind::new("apps", "StatefulSet"),
            Kind::Job => GroupKind::new("batch", "Job"),
        }
    }

    pub(crate) fn key(&self) -> ObjectKey {
        ObjectKey::namespaced("default", self.name)
    }

    pub(crate) fn owns(&self, pod: &str) -> bool {
        pod.starts_with(self.name)
    }

    pub(crate) fn is_large(&self) -> bool {
        self.name == LARGE
    }

    /// The pods of a Job that have to succeed.
    pub(crate) fn completions(&self) -> u64 {
        self.replicas + 2
    }

    pub(crate) fn manifest(&self) -> Object {
        let (replicas, template) = (self.replicas, self.template());
        let selector = json!({ "matchLabels": { "app": self.name } });
        let spec = match self.kind {
            Kind::Deployment => {
                json!({ "replicas": replicas, "selector": selector, "template": template })
            }
            Kind::StatefulSet => {
                let policy = if self.is_ordered { "OrderedReady" } else { "Parallel" };
                json!({
                    "replicas": replicas, "selector": selector, "template": template,
                    "serviceName": self.name, "podManagementPolicy": policy,
                })
            }
            Kind::Job => json!({
                "parallelism": replicas, "completions": self.completions(), "backoffLimit": 1000,
                "template": template,
            }),
        };
        let GroupKind { group, kind } = self.group_kind();
        let metadata = json!({ "name": self.name, "namespace": "default" });
        let api_version = format!("{group}/v1");
        object(
            json!({ "apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec }),
        )
    }

    fn template(&self) -> Value {
        let tolerate = |key: &str| {
            json!({
                "key": key, "operator": "Exists", "effect": "NoExecute",
                "tolerationSeconds": self.toleration,
            })
        };
        let tolerations =
            ["node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready"].map(tolerate);
        let requests = if self.is_large() { json!({ "cpu": "1" }) } else { json!({}) };
        let restart_policy = if self.kind == Kind::Job { "Never" } else { "Always" };
        let annotate = |seconds: u64| json!({ failover::AFTER_SECONDS: seconds.to_string() });
        let annotations = self.failover_after.map_or(json!({}), annotate);
        json!({
            "metadata": { "labels": { "app": self.name }, "annotations": annotations },
            "spec": {
                "containers": [{ "name": "main", "image": "program:0", "resources": { "requests": requests } }],
                "restartPolicy": restart_policy,
                "terminationGracePeriodSeconds": 3,
                "tolerations": tolerations,
            },
        })
    }
}

/// The object of a manifest.
pub(crate) fn object(manifest: Value) -> Object {
    Object::from_value(manifest).expect("the simulation's own manifests are objects")
}
