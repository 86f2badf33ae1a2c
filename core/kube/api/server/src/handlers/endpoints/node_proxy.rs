//! The subresource `proxy` of nodes: the part of the kubelet's HTTP API that is supported here.
//!
//! Health, settings and metrics come from the node. The other responses are derived from the store, and so is the summary of a
//! node that serves none.

use crate::handlers::Call;
use crate::handlers::admission::admit_proxy;
use crate::handlers::verbs::for_each_selected;
use crate::outbound::gate::node_page;
use crate::protocol::request::targets::NodeTarget;
use crate::protocol::request::{Selection, Target};
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use crate::served::storage::Item;
use hyper::Method;
use quorate_kinds::{ContainerUsage, Node, NodeUsage, Pod};
use quorate_resources::{Kind, Object, ObjectKey, timestamp};
use serde_json::{Value, json};

pub(crate) async fn answer(
    served: &Served,
    call: &Call,
    target: &NodeTarget,
) -> Result<Reply, Failure> {
    if call.method != Method::GET {
        return Err(Failure::NoSuchVerb);
    }
    let objects = served.objects(false);
    // Clients may add the kubelet's scheme and port.
    let name = target.name.strip_prefix("https:").unwrap_or(&target.name);
    let node = ObjectKey::cluster(name.split(':').next().unwrap_or(name));
    objects.get(&Node::group_kind(), &node).await?;
    admit_proxy(served, call, "Node", &node, &format!("/{}", target.path)).await?;
    let found = match target.path.as_str() {
        path @ "healthz" => {
            let page = node_page(&call.reach, &node, path).await?.ok_or(Failure::NoSuchPath)?;
            return Ok(reply::bytes("text/plain; charset=utf-8", page));
        }
        path @ "configz" => {
            let page = node_page(&call.reach, &node, path).await?.ok_or(Failure::NoSuchPath)?;
            return Ok(reply::bytes("application/json", page));
        }
        "pods" | "runningpods" => {
            let pods = pods(served, &node.name).await?;
            json!({ "kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": pods })
        }
        path @ "stats/summary" => match node_page(&call.reach, &node, path).await? {
            Some(page) => return Ok(reply::bytes("application/json", page)),
            None => summary(served, &node).await?,
        },
        path @ ("metrics" | "metrics/cadvisor" | "metrics/probes" | "metrics/resource") => {
            let page = node_page(&call.reach, &node, path).await?.ok_or(Failure::NoSuchPath)?;
            return Ok(reply::bytes(quorate_metrics::FORMAT, page));
        }
        _ => return Err(Failure::NoSuchPath),
    };
    Ok(reply::value(200, &found, call.accepted.encoding))
}

/// The pods on a node.
async fn pods(served: &Served, node: &str) -> Result<Vec<Object>, Failure> {
    let target = Target::collection(served.registry().require(&Pod::group_kind())?, None);
    let selection = Selection::default().with_field("spec.nodeName", node);
    let mut pods = Vec::new();
    let decode = |item: &Item| item.decode().map(|pod| pods.push(pod));
    for_each_selected(served, &target, &selection, decode).await?;
    Ok(pods)
}

/// The usage of a node and its pods, in the format of the kubelet's Summary API.
async fn summary(served: &Served, node: &ObjectKey) -> Result<Value, Failure> {
    let measured = match served.objects(false).get(&NodeUsage::group_kind(), node).await {
        Err(error) if error.is_not_found() => None,
        found => Some(found?.decode::<NodeUsage>()?),
    };
    let here = pods(served, &node.name).await?;
    let uid = |namespace: &str, name: &str| {
        let mut pods = here.iter().map(|pod| &pod.metadata);
        let pod = pods.find(|pod| pod.name == name && pod.namespace.as_deref() == Some(namespace));
        json!(pod.and_then(|pod| pod.uid.as_ref()))
    };
    let time = timestamp::from_unix(measured.as_ref().map_or(0, |usage| usage.measured_at));
    let used = measured.iter().flat_map(|usage| &usage.pods);
    let stats = used.map(|pod| {
        let containers = pod.containers.iter().map(|one| {
            let mut container = figures(std::iter::once(one), &time);
            container["name"] = json!(one.name);
            container
        });
        let mut stats = figures(pod.containers.iter(), &time);
        let (namespace, name) = (&pod.namespace, &pod.name);
        stats["podRef"] =
            json!({ "namespace": namespace, "name": name, "uid": uid(namespace, name) });
        stats["containers"] = containers.collect();
        stats
    });
    let stats: Vec<Value> = stats.collect();
    let parts = measured.as_ref().map(super::usage::parts_of_node).unwrap_or_default();
    let mut whole = figures(parts.iter(), &time);
    whole["nodeName"] = json!(node.name);
    Ok(json!({ "node": whole, "pods": stats }))
}

fn figures<'u>(containers: impl Iterator<Item = &'u ContainerUsage>, time: &str) -> Value {
    let (mut micros, mut bytes) = (0u64, 0u64);
    for container in containers {
        micros = micros.saturating_add(container.cpu_micros);
        bytes = bytes.saturating_add(container.memory_bytes);
    }
    let cpu = json!({ "time": time, "usageNanoCores": micros.saturating_mul(1000) });
    let memory = json!({ "time": time, "usageBytes": bytes, "workingSetBytes": bytes });
    json!({ "cpu": cpu, "memory": memory })
}
