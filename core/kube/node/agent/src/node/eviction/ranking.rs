//! Which pod is evicted first. Pure.
//!
//! As in Kubernetes, pods that use more than they request go first; among them those with the lowest
//! priority, then those that exceed their request the most. Nobody requests inodes or process IDs.

use super::CRITICAL;
use crate::lifecycle::status_manager::MIRROR;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_reconcile::Snapshot;
use quorate_resources::{Object, pod};
use quorate_types::{ObjectKey, Uid};

/// A pod that may be evicted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) uid: Uid,
    priority: i32,
    pub(super) used: u64,
    pub(super) requested: u64,
}

/// A pod with its usage of a resource. Static pods are not evicted, as with a kubelet.
pub(super) fn candidate(
    snapshot: &Snapshot,
    key: &ObjectKey,
    used: u64,
    resource: &str,
) -> Option<Candidate> {
    let pod = snapshot.get::<Pod>(key)?;
    if pod.object.metadata.annotations.contains_key(MIRROR) {
        return None;
    }
    let priority = pod.value.spec.as_ref()?.priority.unwrap_or_default();
    let uid = pod.object.metadata.uid.clone()?;
    Some(Candidate { uid, priority, used, requested: requested(&pod.object, resource) })
}

/// A pod's request for a resource, in whole units.
fn requested(pod: &Object, resource: &str) -> u64 {
    let Some(spec) = pod.body.get("spec") else { return 0 };
    let requests = pod::requests(spec, |name| name == resource);
    requests.get(resource).and_then(|amount| u64::try_from(amount.units()).ok()).unwrap_or(0)
}

pub(super) fn victim(pods: Vec<Candidate>) -> Option<Candidate> {
    let pods = pods.into_iter().filter(|pod| pod.priority < CRITICAL && pod.used > 0);
    pods.max_by_key(|pod| {
        let beyond = pod.used.saturating_sub(pod.requested);
        (beyond > 0, std::cmp::Reverse(pod.priority), beyond, pod.uid.clone())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn victims_rank_by_excess_over_requests_then_priority() {
        let pod = |name: &str, priority, used, requested| Candidate {
            uid: Uid::from_stored(name),
            priority,
            used,
            requested,
        };
        let modest = pod("modest", -5, 900, 1000);
        let (greedy, greedier) = (pod("greedy", 0, 200, 100), pod("greedier", 0, 400, 100));
        let vital = pod("vital", 7, 9000, 0);
        let system = pod("system", CRITICAL, 9000, 0);
        let mut pods = vec![system, modest, greedy, vital, greedier];
        let mut order = Vec::new();
        while let Some(next) = victim(pods.clone()) {
            pods.retain(|pod| *pod != next);
            order.push(next.uid.to_string());
        }
        assert_eq!(order, ["greedier", "greedy", "vital", "modest"]);
    }

    #[test]
    fn pod_level_requests_override_those_of_containers() {
        let of = |resources: Value| {
            let one = json!({"name": "a", "resources": {"requests": {"memory": "2Ki"}}});
            let spec =
                json!({"containers": [one], "initContainers": [one, one], "resources": resources});
            let mut pod =
                json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec});
            pod["spec"]["initContainers"][0]["restartPolicy"] = json!("Always");
            requested(&Object::from_value(pod).unwrap(), "memory")
        };
        assert_eq!(of(json!(null)), 4096);
        assert_eq!(of(json!({"requests": {"memory": "8Ki"}})), 8192);
    }
}
