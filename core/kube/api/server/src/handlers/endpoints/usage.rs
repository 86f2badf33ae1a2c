//! `metrics.k8s.io`: the resource usage of nodes and pods, for `kubectl top` and autoscalers.
//!
//! These objects are not stored. They are calculated from what node agents have measured ([`NodeUsage`]).
//! Pods and nodes without a measurement are left out. The usage of a node is that of its whole machine.

use crate::handlers::Call;
use crate::handlers::verbs::for_each_selected;
use crate::protocol::request::targets::{USAGE_GROUP, USAGE_VERSION, UsageTarget};
use crate::protocol::request::{Selection, Target};
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use crate::served::discovery::serves_usage;
use crate::served::storage::Item;
use hyper::Method;
use quorate_kinds::{ContainerUsage, NodeUsage, PodUsage};
use quorate_resources::{Error, GroupKind, Kind, ObjectKey, timestamp};
use quorate_types::Quantity;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The measurements of up to this many nodes are read one by one, and those of more in one list.
const MAX_SINGLE_READS: usize = 16;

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
    let kind = GroupKind::new("", if target.pods { "Pod" } else { "Node" });
    let info = served.registry().require(&kind)?;
    let mut selection = Selection::parse(&call.query, info)?;
    if let Some(name) = &target.name {
        selection = selection.with_name(name);
    }
    let mut chosen = Vec::new();
    let mut nodes = BTreeSet::new();
    let note = |item: &Item| {
        let attributes = item.attributes()?;
        let field = |path: &str| attributes.field(info, path).to_owned();
        nodes.insert(field(if target.pods { "spec.nodeName" } else { "metadata.name" }));
        let labels: Value = attributes.labels().collect();
        chosen.push((field("metadata.namespace"), field("metadata.name"), labels));
        Ok(())
    };
    let collection = Target::collection(info, target.namespace.clone());
    for_each_selected(served, &collection, &selection, note).await?;
    let measurements = measurements(served, &nodes).await?;
    let by_name = by_name(&measurements);
    let item = |(namespace, name, labels): &(String, String, Value)| {
        let (node, pod) = by_name.get(&(namespace.as_str(), name.as_str()))?;
        let mut item = figures(node, *pod);
        item["metadata"] =
            json!({ "name": name, "creationTimestamp": item["timestamp"], "labels": labels });
        if !namespace.is_empty() {
            item["metadata"]["namespace"] = json!(namespace);
        }
        Some(item)
    };
    Ok(chosen.iter().filter_map(item).collect())
}

/// What these nodes have measured.
async fn measurements(
    served: &Served,
    nodes: &BTreeSet<String>,
) -> Result<Vec<NodeUsage>, Failure> {
    let info = served.registry().require(&NodeUsage::group_kind())?;
    let selections: Vec<Selection> = match nodes.len() {
        ..=MAX_SINGLE_READS => nodes.iter().map(|it| Selection::default().with_name(it)).collect(),
        _ => vec![Selection::default()],
    };
    let mut found = Vec::new();
    for selection in &selections {
        let decode = |item: &Item| {
            let id = served.registry().parse_storage_key(&item.kv.key);
            if id.is_some_and(|(_, key)| nodes.contains(&key.name)) {
                found.push(item.decode()?.decode::<NodeUsage>()?);
            }
            Ok(())
        };
        for_each_selected(served, &Target::collection(info, None), selection, decode).await?;
    }
    Ok(found)
}

/// The measurement of a node, or one pod in it.
type Measured<'u> = (&'u NodeUsage, Option<&'u PodUsage>);

/// By namespace, which is empty for nodes, and name.
fn by_name(measurements: &[NodeUsage]) -> BTreeMap<(&str, &str), Measured<'_>> {
    let mut all = BTreeMap::new();
    for node in measurements {
        all.insert(("", node.metadata.name.as_deref().unwrap_or_default()), (node, None));
        for pod in &node.pods {
            all.insert((pod.namespace.as_str(), pod.name.as_str()), (node, Some(pod)));
        }
    }
    all
}

fn amounts<'u>(containers: impl Iterator<Item = &'u ContainerUsage>) -> Value {
    let (mut micros, mut memory) = (0u64, Quantity::ZERO);
    for container in containers {
        micros = micros.saturating_add(container.cpu_micros);
        memory = memory.plus(container.memory());
    }
    json!({ "cpu": format!("{micros}u"), "memory": format!("{}Ki", memory.units() / 1024) })
}

fn figures(node: &NodeUsage, pod: Option<&PodUsage>) -> Value {
    let window = format!("{}s", node.window_seconds);
    let mut item = json!({ "timestamp": timestamp::from_unix(node.measured_at), "window": window });
    let container =
        |one: &ContainerUsage| json!({ "name": one.name, "usage": amounts(std::iter::once(one)) });
    match pod {
        Some(pod) => item["containers"] = pod.containers.iter().map(container).collect(),
        None => item["usage"] = amounts(parts_of_node(node).iter()),
    }
    item
}

/// What adds up to the usage of a node: its machine, or its containers if the agent does not report the machine.
pub(super) fn parts_of_node(node: &NodeUsage) -> Vec<ContainerUsage> {
    match node.machine() {
        Some(machine) => vec![machine],
        None => node.pods.iter().flat_map(|pod| &pod.containers).cloned().collect(),
    }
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
    fn node_usage_is_that_of_the_machine_or_else_the_sum_of_its_containers() {
        let one = |name: &str| ContainerUsage {
            name: name.to_owned(),
            cpu_micros: 1500,
            memory_bytes: 1 << 20,
        };
        let pod = PodUsage { containers: vec![one("a"), one("b")], ..PodUsage::default() };
        let mut node = NodeUsage { pods: vec![pod], ..NodeUsage::default() };
        assert_eq!(figures(&node, None)["usage"], json!({ "cpu": "3000u", "memory": "2048Ki" }));
        node.set_machine(&ContainerUsage { cpu_micros: 9000, memory_bytes: 300 << 20, ..one("/") });
        assert_eq!(figures(&node, None)["usage"], json!({ "cpu": "9000u", "memory": "307200Ki" }));
    }
}
