//! A pod as the scheduler sees it.

use crate::Amounts;
use crate::amounts::narrow;
use crate::placement::Placement;
use quorate_kinds::{Pod, PodSpec, Toleration};
use quorate_resources::pod::{self, view};
use quorate_resources::{Object, Typed};
use quorate_types::{ObjectKey, Uid};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The part of a pod that scheduling depends on.
#[derive(Clone, Debug)]
pub(crate) struct PodInfo {
    /// The object it was read from. The binding is written only if the object has not changed
    /// since.
    pub(crate) object: Arc<Object>,
    /// Namespace and name.
    pub(crate) key: ObjectKey,
    /// Its resource requests.
    pub(crate) requests: Amounts,
    /// Its node selector.
    pub(crate) node_selector: BTreeMap<String, String>,
    /// Its tolerations.
    pub(crate) tolerations: Vec<Toleration>,
    /// Its `runtimeClassName`: the executor that it needs.
    pub(crate) runtime_class: Option<String>,
    /// Its controller. The pods of one controller are spread over the nodes.
    pub(crate) controller: Option<Uid>,
    /// Its priority. Pods of higher priority are placed first.
    pub(crate) priority: i32,
    /// Whether pods of lower priority may be evicted for it.
    pub(crate) preempts: bool,
    /// Its affinity and topology spread constraints.
    pub(crate) placement: Placement,
}

impl PodInfo {
    /// Reads a pod; `None` without a specification.
    pub(crate) fn read(pod: &Typed<Pod>) -> Option<Self> {
        Some(Self::of(&pod.object, pod.spec.as_ref()?))
    }

    /// Reads the object of a pod. Only this part is kept in memory, because there may be very many
    /// pods.
    pub(crate) fn decode(object: &Arc<Object>) -> Option<Self> {
        let spec = view::spec(object).json();
        if spec.is_null() {
            return None;
        }
        match PodSpec::deserialize(spec) {
            Ok(spec) => Some(Self::of(object, &spec)),
            Err(error) => {
                tracing::warn!(pod = %object.key(), %error, "ignoring a pod with an invalid spec");
                None
            }
        }
    }

    /// The same as [`PodInfo::decode`], for an object that differs from this pod's only in names
    /// and the like; `None` if it differs in more. Faster, and possible for most replicas.
    pub(crate) fn again(&self, object: &Arc<Object>) -> Option<Self> {
        let (known, new) = (&self.object.metadata, &object.metadata);
        let is_like = known.namespace == new.namespace
            && known.labels == new.labels
            && pod::runtime_class(&self.object) == pod::runtime_class(object)
            && view::spec(&self.object).equals_but_for_node(view::spec(object))
            // The names of such claims depend on that of the pod.
            && pod::ephemeral_claims(object).next().is_none()
            && [&self.object, object].iter().all(|it| pod::pending_resize(it).is_none());
        is_like.then(|| Self {
            object: Arc::clone(object),
            key: new.key(),
            controller: new.controller().map(|owner| owner.uid.clone()),
            ..self.clone()
        })
    }

    fn of(object: &Arc<Object>, spec: &PodSpec) -> Self {
        let metadata = &object.metadata;
        Self {
            object: Arc::clone(object),
            key: metadata.key(),
            requests: requests(object),
            node_selector: spec.node_selector.clone().unwrap_or_default(),
            tolerations: spec.tolerations.clone().unwrap_or_default(),
            runtime_class: pod::runtime_class(object).map(str::to_owned),
            controller: metadata.controller().map(|owner| owner.uid.clone()),
            priority: spec.priority.unwrap_or(0),
            preempts: spec.preemption_policy.as_deref() != Some("Never"),
            placement: Placement::read(spec, object),
        }
    }

    /// Whether it is being deleted.
    pub(crate) fn is_leaving(&self) -> bool {
        self.object.metadata.is_deleting()
    }

    /// What Kubernetes' scores assume if the pod requests no CPU or memory: a tenth of a core and 200 MiB. Without
    /// this, all such pods would go to one node.
    #[inline]
    pub(crate) fn assumed(&self) -> Amounts {
        let unless = |requested: i64, amount: i64| if requested == 0 { amount } else { 0 };
        Amounts {
            cpu_milli: unless(self.requests.cpu_milli, 100),
            memory_bytes: unless(self.requests.memory_bytes, 200 << 20),
            pods: 0,
        }
    }
}

pub(crate) fn bound_node(pod: &Object) -> Option<&str> {
    view::spec(pod).bound_node()
}

pub(crate) fn has_ended(pod: &Object) -> bool {
    view::status(pod).has_ended()
}

pub(crate) fn scheduler_name(pod: &Object) -> &str {
    view::spec(pod).scheduler_name().unwrap_or("default-scheduler")
}

/// The requests of CPU and memory, and one pod.
fn requests(pod: &Object) -> Amounts {
    let requests = pod::reserved(pod, |name| matches!(name, "cpu" | "memory"));
    let of = |name: &str| requests.get(name).copied().unwrap_or_default();
    Amounts {
        cpu_milli: narrow(of("cpu").milli()),
        memory_bytes: narrow(of("memory").units()),
        pods: 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn reading_a_pod_from_a_similar_one_equals_reading_it_afresh() {
        let pod = |name: &str, app: &str, node: &str, cpu: &str| {
            let owner = json!([{
                "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": name,
                "controller": true,
            }]);
            let requests = json!({ "requests": { "cpu": cpu } });
            let pod = json!({
                "apiVersion": "v1", "kind": "Pod",
                "metadata": {
                    "name": name, "namespace": "d", "labels": { "app": app }, "ownerReferences": owner,
                },
                "spec": { "nodeName": node, "containers": [{ "name": "c", "resources": requests }] },
            });
            Arc::new(Object::from_value(pod).unwrap())
        };
        let first = PodInfo::decode(&pod("a", "web", "n1", "1")).unwrap();
        let other = pod("b", "web", "n2", "1");
        let decoded = format!("{:?}", PodInfo::decode(&other).unwrap());
        assert_eq!(first.again(&other).map(|again| format!("{again:?}")), Some(decoded));
        assert!(first.again(&pod("b", "db", "n1", "1")).is_none());
        assert!(first.again(&pod("b", "web", "n1", "2")).is_none());
    }
}
