//! A pod with all that its scheduling depends on.

use crate::model::demand::Demand;
use crate::placement::Placement;
use crate::signature::{Signature, Signer};
use crate::{Gang, PodInfo};
use quorate_resources::pod::{self, view};
use quorate_resources::{Metadata, Object, timestamp};
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The start time of a pod that has not started: later than all real times.
pub(crate) const NOT_STARTED: i64 = i64::MAX;

/// A pod as the scheduler keeps it, pending or on a node.
#[derive(Clone, Debug)]
pub(crate) struct PodEntry {
    pub(crate) info: Arc<PodInfo>,
    pub(crate) demand: Demand,
    /// Equal for pods with the same demands on a single node, regardless of other pods.
    pub(crate) shape: Signature,
    /// What matters to other pods: namespace, labels, affinity terms.
    pub(crate) class: Signature,
    /// Equal for interchangeable pods: if a node does not fit one of them, it fits none.
    pub(crate) group: Signature,
    /// When it has started, in seconds since the Unix epoch.
    pub(crate) started: i64,
    /// The gang that the pod counts towards, if any.
    pub(crate) gang: Option<GangMember>,
    /// Whether it is queued apart from interchangeable pods.
    pub(crate) is_apart: bool,
    /// The version of the pod, if only the part is kept that matters to other pods.
    trimmed: Option<Signature>,
}

/// The place of a pod in a gang.
#[derive(Clone, Debug)]
pub(crate) struct GangMember {
    /// Equal for all pods of the gang.
    pub(crate) id: Signature,
    pub(crate) gang: Gang,
}

impl PodEntry {
    pub(crate) fn new(info: impl Into<Arc<PodInfo>>) -> Self {
        let info = info.into();
        let demand = Demand::read(&info.object);
        let mut signer = Signer::new();
        let shape = shape(&mut signer, &info, &demand);
        let class = class(&mut signer, &info, &demand);
        let group = group(&mut signer, &info, &demand, [shape, class]);
        let started = started(&info.object);
        Self {
            info,
            demand,
            shape,
            class,
            group,
            started,
            gang: None,
            is_apart: false,
            trimmed: None,
        }
    }

    /// The same pod as a member of a gang. A pod that is being deleted does not count towards its
    /// gang.
    pub(crate) fn in_gang(self, gang: Option<Gang>) -> Self {
        let gang = gang.filter(|_| !self.info.is_leaving()).map(|gang| {
            let mut signer = Signer::new();
            signer.text("gang");
            signer.optional(self.info.key.namespace.as_deref());
            signer.text(&gang.name);
            GangMember { id: signer.signature(), gang }
        });
        Self { gang, ..self }
    }

    /// The signature under which the pod is queued: that of its gang, or of the interchangeable
    /// pods.
    pub(crate) fn unit(&self) -> Signature {
        match &self.gang {
            Some(member) => member.id,
            None if self.is_apart => {
                let mut signer = Signer::new();
                signer.include(self.group);
                signer.text(&self.info.key.name);
                signer.signature()
            }
            None => self.group,
        }
    }

    /// The pod reduced to what matters to other pods on its node, without what only its own
    /// scheduling needs. `object` is that of another pod of the same class, if there is one; it
    /// holds only what the class has in common.
    pub(crate) fn trim(&self, object: Option<Arc<Object>>) -> Self {
        let (info, demand) = (&self.info, &self.demand);
        let trimmed = Some(version(&info.object));
        let placement = Placement {
            near: info.placement.near.clone(),
            apart: info.placement.apart.clone(),
            claims: info.placement.claims.clone(),
            ..Placement::default()
        };
        let info = PodInfo {
            object: object.unwrap_or_else(|| Arc::new(seen(&info.object))),
            key: info.key.clone(),
            requests: info.requests,
            node_selector: BTreeMap::new(),
            tolerations: Vec::new(),
            runtime_class: None,
            controller: info.controller.clone(),
            priority: info.priority,
            preempts: info.preempts,
            placement,
        };
        let demand = Demand {
            resources: demand.resources.clone(),
            ports: demand.ports.clone(),
            preferred_pods: demand.preferred_pods.clone(),
            ..Demand::default()
        };
        Self { info: Arc::new(info), demand, gang: self.gang.clone(), trimmed, ..*self }
    }

    pub(crate) fn is_trimmed(&self) -> bool {
        self.trimmed.is_some()
    }

    /// Whether another version of the pod is the same to the scheduler and its plugins, because at
    /// most its status differs, and not in what it says about a resize.
    pub(crate) fn is_like(&self, object: &Object) -> bool {
        if let Some(trimmed) = self.trimmed {
            return trimmed == version(object);
        }
        let (known, new) = (&self.info.object.metadata, &object.metadata);
        known.uid == new.uid
            && known.generation == new.generation
            && node_name(&self.info.object) == node_name(object)
            && known.is_deleting() == new.is_deleting()
            && known.labels == new.labels
            && known.annotations == new.annotations
            && pod::pending_resize(&self.info.object) == pod::pending_resize(object)
    }

    /// The pod in the version that binds it, if admission has changed its labels in that write.
    pub(crate) fn relabelled(&self, object: &Arc<Object>) -> Option<Self> {
        if self.info.object.metadata.labels == object.metadata.labels {
            return None;
        }
        let info = Arc::new(PodInfo { object: Arc::clone(object), ..PodInfo::clone(&self.info) });
        let class = class(&mut Signer::new(), &info, &self.demand);
        Some(Self { info, class, started: started(object), trimmed: None, ..self.clone() })
    }

    /// Replaces the pod by a version that [`PodEntry::is_like`] considers the same.
    pub(crate) fn refresh(&mut self, object: &Arc<Object>) {
        self.started = started(object);
        if self.is_trimmed() {
            self.trimmed = Some(version(object));
        } else {
            let object = Arc::clone(object);
            self.info = Arc::new(PodInfo { object, ..PodInfo::clone(&self.info) });
        }
    }
}

/// What [`PodEntry::is_like`] compares.
fn version(pod: &Object) -> Signature {
    let metadata = &pod.metadata;
    let mut signer = Signer::new();
    signer.optional(metadata.uid.as_ref().map(Uid::as_str));
    signer.number(metadata.generation.unwrap_or(-1));
    signer.optional(node_name(pod));
    signer.number(i64::from(metadata.is_deleting()));
    signer.texts(&metadata.labels);
    signer.texts(&metadata.annotations);
    pod::pending_resize(pod).iter().for_each(|pending| signer.value(pending));
    signer.signature()
}

/// The only part of the spec that changes without a new generation.
fn node_name(pod: &Object) -> Option<&str> {
    view::spec(pod).node_name()
}

fn started(pod: &Object) -> i64 {
    view::status(pod).start_time().and_then(timestamp::parse).unwrap_or(NOT_STARTED)
}

/// What the pods of a class have in common.
fn seen(pod: &Object) -> Object {
    let known = &pod.metadata;
    let metadata = Metadata {
        namespace: known.namespace.clone(),
        labels: known.labels.clone(),
        deletion_timestamp: known.deletion_timestamp.clone(),
        ..Metadata::default()
    };
    let (api_version, kind) = (pod.api_version.clone(), pod.kind.clone());
    Object { api_version, kind, metadata, ..Object::default() }
}

fn shape(signer: &mut Signer, pod: &PodInfo, demand: &Demand) -> Signature {
    signer.texts(&pod.node_selector);
    signer.count(pod.tolerations.len());
    for toleration in &pod.tolerations {
        signer.optional(toleration.key.as_deref());
        signer.optional(toleration.operator.as_deref());
        signer.optional(toleration.value.as_deref());
        signer.optional(toleration.effect.as_deref());
    }
    signer.optional(pod.runtime_class.as_deref());
    signer.number(pod.requests.cpu_milli);
    signer.number(pod.requests.memory_bytes);
    signer.number(pod.requests.pods);
    signer.count(demand.resources.len());
    for (name, amount) in &demand.resources {
        signer.text(name);
        signer.number(*amount);
    }
    signer.count(demand.images.len());
    demand.images.iter().for_each(|image| signer.text(image));
    if !demand.ports.is_empty() {
        signer.value(&demand.ports);
    }
    let rules = &pod.placement;
    if rules.nodes.is_some() || !rules.preferred_nodes.is_empty() {
        signer.value(&(&rules.nodes, &rules.preferred_nodes));
    }
    signer.signature()
}

fn class(signer: &mut Signer, pod: &PodInfo, demand: &Demand) -> Signature {
    signer.optional(pod.key.namespace.as_deref());
    signer.texts(&pod.object.metadata.labels);
    signer.number(i64::from(pod.is_leaving()));
    let terms = (&pod.placement.near, &pod.placement.apart, &demand.preferred_pods);
    if !terms.0.is_empty() || !terms.1.is_empty() || !terms.2.is_empty() {
        signer.value(&terms);
    }
    signer.signature()
}

fn group(signer: &mut Signer, pod: &PodInfo, demand: &Demand, parts: [Signature; 2]) -> Signature {
    parts.into_iter().for_each(|part| signer.include(part));
    signer.optional(pod.controller.as_ref().map(Uid::as_str));
    signer.number(i64::from(pod.priority));
    signer.number(i64::from(pod.preempts));
    signer.count(pod.placement.claims.len());
    pod.placement.claims.iter().for_each(|claim| signer.text(claim));
    if !pod.placement.spread.is_empty() || !demand.soft_spread.is_empty() {
        signer.value(&(&pod.placement.spread, &demand.policies, &demand.soft_spread));
    }
    signer.signature()
}
