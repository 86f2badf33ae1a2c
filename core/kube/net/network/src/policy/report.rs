//! Reports where policies are not enforced.

use super::peers::selected;
use quorate_kinds::{NetworkPolicy, Node, Pod};
use quorate_macros::async_impl;
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Kind, Object};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The node condition that says whether the node enforces policies.
pub const CONDITION: &str = "NetworkPolicyEnforced";

/// Writes an event for each policy that selects pods on nodes which do not enforce policies.
#[derive(Clone, Copy, Debug)]
pub struct PolicyReporter;

#[async_impl]
impl Reconciler for PolicyReporter {
    fn name(&self) -> &'static str {
        "networkpolicy"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![
            Watch::own(NetworkPolicy::group_kind()),
            Watch::map(Pod::group_kind(), on_pod).only_with(NetworkPolicy::group_kind()),
            Watch::map(GroupKind::new("", "Node"), on_node),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        let Some(policy) = snapshot.get::<NetworkPolicy>(key) else { return Ok(Next::Done) };
        let pods = selected(snapshot, &policy);
        let nodes = pods.iter().filter_map(|pod| pod.spec.as_ref()?.node_name.as_deref());
        // The nodes by reason; most have the same one.
        let mut reasons = BTreeMap::<String, Vec<&str>>::new();
        for node in nodes.collect::<BTreeSet<_>>() {
            if let Some(reason) = reason(snapshot, node) {
                reasons.entry(reason).or_default().push(node);
            }
        }
        if reasons.is_empty() {
            return Ok(Next::Done);
        }
        let part =
            |(reason, nodes): (&String, &Vec<&str>)| format!("{}: {reason}", nodes.join(", "));
        let parts: Vec<String> = reasons.iter().map(part).collect();
        let message = format!("Not enforced for pods on {}", parts.join("; "));
        let warning = cx.warning(&policy.object, "NotEnforced", message);
        cx.commit(warning.into_iter().collect()).await?;
        Ok(Next::Done)
    }
}

/// Why a node does not enforce policies. A simulated node, which exists only as an object, has no
/// such condition.
fn reason(snapshot: &Snapshot, node: &str) -> Option<String> {
    let node = snapshot.get::<Node>(&ObjectKey::cluster(node))?;
    let mut conditions = node.status.iter().flat_map(|status| &status.conditions).flatten();
    let condition = conditions.find(|condition| condition.type_ == CONDITION)?;
    (condition.status != "True").then(|| condition.message.clone().unwrap_or_default())
}

/// The policies in the namespace of a pod that was bound to a node which does not enforce them.
fn on_pod(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let node = |pod: &Option<Arc<Object>>| {
        pod.as_ref().and_then(|pod| {
            pod.pointer("/spec/nodeName").and_then(Value::as_str).map(str::to_owned)
        })
    };
    if node(&change.old) == node(&change.new)
        || node(&change.new).and_then(|node| reason(snapshot, &node)).is_none()
    {
        return Vec::new();
    }
    let namespace = change.key.namespace.as_deref().unwrap_or_default();
    let policies = snapshot.objects_in(&NetworkPolicy::group_kind(), namespace);
    policies.map(|policy| policy.key()).collect()
}

/// All policies, if the condition of a node has changed.
fn on_node(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let says = |node: &Option<Arc<Object>>| {
        let conditions = node.as_ref()?.pointer("/status/conditions")?.as_array()?;
        let condition = conditions.iter().find(|condition| condition["type"] == CONDITION)?;
        Some(condition["status"].clone())
    };
    if says(&change.old) == says(&change.new) {
        return Vec::new();
    }
    snapshot.objects(&NetworkPolicy::group_kind()).map(|policy| policy.key()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{cached, with_namespace};
    use quorate_types::Selector;
    use serde_json::json;

    #[tokio::test]
    async fn a_policy_says_on_which_nodes_it_is_not_enforced() {
        let objects = with_namespace("a").await;
        let node = |name: &str, status: &str| {
            let condition =
                json!({ "type": CONDITION, "status": status, "message": "they share it" });
            json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": name },
                "status": { "conditions": [condition] } })
        };
        let pod = |name: &str, node: &str| {
            json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name, "namespace": "a" },
                "spec": { "nodeName": node, "containers": [] } })
        };
        let policy = json!({ "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": { "name": "closed", "namespace": "a", "uid": "1" }, "spec": { "podSelector": {} } });
        let all = [
            node("good", "True"),
            node("poor", "False"),
            pod("x", "good"),
            pod("y", "poor"),
            policy,
        ];
        let cx = Context::new("networkpolicy", cached(all).snapshot(), objects.clone());
        PolicyReporter.reconcile(&cx, &ObjectKey::namespaced("a", "closed")).await.unwrap();
        let events =
            objects.list(&GroupKind::new("", "Event"), None, &Selector::everything()).await;
        let events = events.unwrap().items;
        assert_eq!(events.len(), 1);
        let message = events[0].pointer("/message").and_then(Value::as_str);
        assert_eq!(message, Some("Not enforced for pods on poor: they share it"));
    }
}
