//! Makes and reads objects without decoding them as a whole.

use quorate_resources::{Metadata, Object};
use quorate_types::ObjectKey;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// An object that has nothing but its name.
pub(crate) fn new_object(api_version: &str, kind: &str, key: ObjectKey) -> Object {
    let metadata = Metadata { name: key.name, namespace: key.namespace, ..Metadata::default() };
    Object { api_version: api_version.into(), kind: kind.into(), metadata, body: Map::new() }
}

/// The `spec` or `status`; empty if it is missing or invalid.
pub(crate) fn part_of<T: DeserializeOwned + Default>(object: &Object, name: &str) -> T {
    let part = object.body.get(name).cloned();
    part.and_then(|part| serde_json::from_value(part).ok()).unwrap_or_default()
}

/// Whether the pod is bound to this node.
pub(crate) fn is_on(pod: &Object, node: &str) -> bool {
    pod.pointer("/spec/nodeName").and_then(Value::as_str) == Some(node)
}

/// The address and the port of the agent that has written a Node object last.
pub(crate) fn endpoint_of(node: &Object) -> Option<(String, Option<u64>)> {
    let addresses = node.pointer("/status/addresses")?.as_array()?;
    let internal = addresses.iter().find(|address| address["type"] == "InternalIP")?;
    let port = node.pointer("/status/daemonEndpoints/kubeletEndpoint/Port");
    let port = port.and_then(Value::as_u64).filter(|port| *port != 0);
    Some((internal["address"].as_str()?.to_owned(), port))
}
