//! Pods that are resized in place. Their `spec` has the desired resources, and their status those
//! that the node has allocated.

use super::amounts::{Amounts, listed, raise, requests};
use super::view::{self, ContainerList, ResourceList, edit};
use crate::Object;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Why a node has not allocated the desired resources: the reason of the condition
/// `PodResizePending`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PendingResize {
    /// Other pods have them. The node tries again.
    Deferred,
    /// The node can never provide them.
    Infeasible,
}

/// Whether an update of a pod changes the resources of a container, not just their spelling.
#[must_use]
pub fn is_resized(old: &Object, new: &Object) -> bool {
    fn resources(pod: &Object) -> impl Iterator<Item = Amounts<'_>> {
        let spec = view::spec(pod);
        let containers = ContainerList::ALL.into_iter().flat_map(move |it| spec.containers_of(it));
        let lists =
            containers.flat_map(|it| ResourceList::ALL.map(|list| it.resources().list(list)));
        lists.map(|list| listed(list, &|_: &str| true).collect::<Amounts<'_>>())
    }
    let differs =
        |list| view::spec(old).containers_of(list).ne(view::spec(new).containers_of(list));
    ContainerList::ALL.into_iter().any(differs) && !resources(old).eq(resources(new))
}

/// Whether a resize of the pod is pending. One that was requested after the node's last verdict
/// counts as deferred.
#[must_use]
pub fn pending_resize(pod: &Object) -> Option<PendingResize> {
    let pending = view::status(pod).condition("PodResizePending")?;
    let observed = pending.observed_generation();
    let is_current = observed.is_none() || observed == pod.metadata.generation;
    if pending.reason() == Some("Infeasible") && is_current {
        Some(PendingResize::Infeasible)
    } else {
        Some(PendingResize::Deferred)
    }
}

/// The `spec` of a pod, with the requests that its node has allocated in place of the desired ones.
#[must_use]
pub fn allocated_spec(pod: &Object) -> Cow<'_, Value> {
    let desired = view::spec(pod);
    let mut spec = Cow::Borrowed(desired.json());
    for list in ContainerList::ALL {
        let mut by_name = BTreeMap::new();
        for status in view::status(pod).statuses_of(list) {
            by_name.entry(status.name()).or_insert(status);
        }
        for (index, container) in desired.containers_of(list).enumerate() {
            let Some(status) = by_name.get(&container.name()).copied() else { continue };
            let allocated = status.allocated_resources();
            // Nodes that cannot resize report neither field.
            let is_reported = status.resources().is_set() || allocated.is_set();
            if is_reported && allocated != container.resources().requests() {
                edit::replace_resources(spec.to_mut(), list, index, allocated);
            }
        }
    }
    spec
}

/// What a scheduler reserves for a pod, of the resources that `counts` accepts: its requests, unless
/// a resize is pending. A deferred one needs the larger of the desired and the allocated amounts, an
/// infeasible one only the latter.
#[must_use]
pub fn reserved(pod: &Object, counts: impl Fn(&str) -> bool) -> Amounts<'_> {
    let mut total = requests(view::spec(pod).json(), &counts);
    let Some(pending) = pending_resize(pod) else { return total };
    let spec = allocated_spec(pod);
    // Only these can be resized.
    let resizable = ["cpu", "memory"];
    if pending == PendingResize::Infeasible {
        total.retain(|name, _| !resizable.contains(name));
    }
    let allocated = requests(&spec, &counts);
    let allocated = resizable.into_iter().filter_map(|name| Some((name, *allocated.get(name)?)));
    raise(&mut total, allocated);
    total
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn another_spelling_is_no_resize() {
        let pod = |resources: Value| {
            let spec = json!({ "containers": [{ "name": "a", "resources": resources }] });
            let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": {}, "spec": spec });
            Object::from_value(pod).unwrap()
        };
        let old = pod(json!({ "requests": { "cpu": 0.5 }, "limits": {} }));
        assert!(!is_resized(&old, &pod(json!({ "requests": { "cpu": "500m" } }))));
        assert!(is_resized(&old, &pod(json!({ "requests": { "cpu": "501m" } }))));
        assert!(is_resized(&old, &pod(json!({ "limits": { "cpu": "500m" } }))));
    }

    #[test]
    fn a_pending_resize_reserves_what_the_pod_has_and_what_it_may_get() {
        let pending = |reason: &str, generation: i64| json!([{ "type": "PodResizePending", "reason": reason, "observedGeneration": generation }]);
        for (conditions, expected) in [
            (json!([]), (8, 1)),
            (pending("Deferred", 3), (8, 4)),
            (pending("Infeasible", 3), (2, 4)),
            (pending("Infeasible", 2), (8, 4)),
        ] {
            let resources = json!({ "requests": { "cpu": "8", "memory": "1" } });
            let status =
                json!({ "name": "a", "allocatedResources": { "cpu": "2", "memory": "4" } });
            let pod = Object::from_value(json!({
                "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "p", "generation": 3 },
                "spec": { "containers": [{ "name": "a", "resources": resources }] },
                "status": { "conditions": conditions, "containerStatuses": [status] },
            }));
            let pod = pod.unwrap();
            let amounts = reserved(&pod, |_| true);
            assert_eq!(
                (amounts["cpu"].units(), amounts["memory"].units()),
                expected,
                "{conditions}"
            );
        }
    }
}
