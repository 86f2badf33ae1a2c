//! `metrics.k8s.io`: the resource usage of nodes and pods, for `kubectl top` and autoscalers.
//!
//! These objects are not stored. They are calculated from what node agents have measured ([`NodeUsage`]).
//! Pods and nodes without a measurement are left out.

use crate::handlers::Call;
use crate::protocol::request::Selection;
use crate::protocol::request::targets::{USAGE_GROUP, USAGE_VERSION, UsageTarget};
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use crate::served::discovery::serves_usage;
use hyper::Method;
use quorate_kinds::{ContainerUsage, NodeUsage};
use quorate_resources::{Error, GroupKind, Kind, Object, ObjectKey, Selector, timestamp};
use quorate_types::Quantity;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Handles a request for resource usage.
pub(crate) async fn usage(
    served: &Served,
    call: &Call,
    target: &UsageTarget,
) -> Result<Reply, Failure> {
    if !serves_usage(served.registry()) {
        return Err(Failure::NoSuchPath);
    }
    if call.method != Method::GET || call.query.flag("watch")? {
        return Err(Failure::NoSuchVerb);
    }
    let mut items = items(served, call, target).await?;
    let api_version = format!("{USAGE_GROUP}/{USAGE_VERSION}");
    let answer = match &target.name {
        None => json!({
            "kind": format!("{}List", target.kind()), "apiVersion": api_version,
            "metadata": {}, "items": items,
        }),
        Some(name) => {
            let key = ObjectKey { namespace: target.namespace.clone(), name: name.clone() };
            let missing = Error::NotFound { kind: GroupKind::new(USAGE_GROUP, target.kind()), key };
            let mut item = items.pop().ok_or(missing)?;
            (item["kind"], item["apiVersion"]) = (json!(target.kind()), json!(api_version));
            item
        }
    };
    Ok(reply::value(200, &answer, call.accepted.encoding))
}

/// The usage of the selected objects, with their current labels.
async fn items(served: &Served, call: &Call, target: &UsageTarget) -> Result<Vec<Value>, Failure> {
    let objects = served.objects(false);
    let everything = Selector::everything();
    let measured = objects.list(&NodeUsage::group_kind(), None, &everything).await?.items;
    let measured: Vec<NodeUsage> = measured.iter().map(Object::decode).collect::<Result<_, _>>()?;
    let figures: BTreeMap<(&str, &str), Value> = match target.pods {
        true => measured.iter().flat_map(pods).collect(),
        false => measured.iter().map(node).collect(),
    };
    let kind = GroupKind::new("", if target.pods { "Pod" } else { "Node" });
    let mut selection = Selection::parse(&call.query, served.registry().require(&kind)?)?;
    if let Some(name) = &target.name {
        selection = selection.with_name(name);
    }
    let own = objects.list(&kind, target.namespace.as_deref(), &everything).await?.items;
    let chosen = own.iter().filter(|object| selection.matches(object));
    let item = |object: &Object| {
        let metadata = &object.metadata;
        let namespace = metadata.namespace.as_deref().unwrap_or_default();
        let mut item = figures.get(&(namespace, metadata.name.as_str()))?.clone();
        item["metadata"] = json!({
            "name": metadata.name, "creationTimestamp": item["timestamp"], "labels": metadata.labels,
        });
        if !namespace.is_empty() {
            item["metadata"]["namespace"] = json!(namespace);
        }
        Some(item)
    };
    Ok(chosen.filter_map(item).collect())
}

fn amounts<'u>(containers: impl Iterator<Item = &'u ContainerUsage>) -> Value {
    let (mut micros, mut memory) = (0u64, Quantity::ZERO);
    for container in containers {
        micros = micros.saturating_add(container.cpu_micros);
        memory = memory.plus(container.memory());
    }
    json!({ "cpu": format!("{micros}u"), "memory": format!("{}Ki", memory.units() / 1024) })
}

fn measured(usage: &NodeUsage) -> Value {
    let window = format!("{}s", usage.window_seconds);
    json!({ "timestamp": timestamp::from_unix(usage.measured_at), "window": window })
}

fn node(usage: &NodeUsage) -> ((&str, &str), Value) {
    let mut item = measured(usage);
    item["usage"] = amounts(usage.pods.iter().flat_map(|pod| &pod.containers));
    (("", usage.metadata.name.as_deref().unwrap_or_default()), item)
}

fn pods(usage: &NodeUsage) -> impl Iterator<Item = ((&str, &str), Value)> {
    usage.pods.iter().map(|pod| {
        let container = |one: &ContainerUsage| {
            json!({ "name": one.name, "usage": amounts(std::iter::once(one)) })
        };
        let mut item = measured(usage);
        item["containers"] = pod.containers.iter().map(container).collect();
        ((pod.namespace.as_str(), pod.name.as_str()), item)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_lead_to_nodes_and_pods() {
        let of = |path: &str| {
            let target = UsageTarget::parse(&path.split('/').collect::<Vec<_>>())?;
            Some((target.kind(), target.namespace, target.name))
        };
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(of("nodes"), Some(("NodeMetrics", None, None)));
        assert_eq!(of("nodes/n"), Some(("NodeMetrics", None, text("n"))));
        assert_eq!(of("pods"), Some(("PodMetrics", None, None)));
        assert_eq!(of("namespaces/a/pods/p"), Some(("PodMetrics", text("a"), text("p"))));
        assert_eq!(of("namespaces/a"), None);
        assert_eq!(of("nodes/n/status"), None);
    }

    #[test]
    fn node_usage_is_the_sum_of_its_containers() {
        let one = |name: &str| ContainerUsage {
            name: name.to_owned(),
            cpu_micros: 1500,
            memory_bytes: 1 << 20,
        };
        assert_eq!(
            amounts([one("a"), one("b")].iter()),
            json!({ "cpu": "3000u", "memory": "2048Ki" })
        );
    }
}
