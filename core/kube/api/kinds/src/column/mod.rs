//! The columns of the built-in kinds in `kubectl get`.

pub(crate) mod access;
pub(crate) mod admission;
pub(crate) mod autoscaler;
pub(crate) mod batch;
pub(crate) mod network;
pub(crate) mod node;
pub(crate) mod pod;
pub(crate) mod policy;
pub(crate) mod service;
pub(crate) mod storage;
pub(crate) mod stored;
mod text;
pub(crate) mod workload;

use quorate_resources::{Column, Object};
use serde_json::{Value, json};
use text::{age, at, count};

const NAME: Column =
    Column { format: "name", ..Column::new("Name", |object, _| json!(object.metadata.name)) };
const AGE: Column = Column::new("Age", age);

pub(crate) const EVENTS: &[Column] = &[
    Column::new("Last Seen", |event, now| {
        let seen = ["/lastTimestamp", "/eventTime", "/firstTimestamp"];
        let seen = seen.iter().map(|pointer| at(event, pointer)).find(|text| !text.is_empty());
        json!(text::since(seen.unwrap_or_default(), now))
    }),
    Column::new("Type", |event, _| json!(at(event, "/type"))),
    Column::new("Reason", |event, _| json!(at(event, "/reason"))),
    Column::new("Object", |event, _| {
        let kind = at(event, "/involvedObject/kind").to_lowercase();
        json!(format!("{kind}/{}", at(event, "/involvedObject/name")))
    }),
    Column::new("Subobject", |event, _| json!(at(event, "/involvedObject/fieldPath"))).wide(),
    Column::new("Source", |event, _| {
        let (component, host) = (at(event, "/source/component"), at(event, "/source/host"));
        json!(if host.is_empty() { component.to_owned() } else { format!("{component}, {host}") })
    })
    .wide(),
    Column::new("Message", |event, _| json!(at(event, "/message").trim())),
    Column::new("First Seen", |event, now| json!(text::since(at(event, "/firstTimestamp"), now)))
        .wide(),
    Column::new("Count", |event, _| json!(event.pointer("/count").unwrap_or(&json!(1)))).wide(),
    NAME.wide(),
];
pub(crate) const NAMESPACES: &[Column] =
    &[NAME, Column::new("Status", |space, _| json!(at(space, "/status/phase"))), AGE];
pub(crate) const CONFIG_MAPS: &[Column] = &[
    NAME,
    Column::new("Data", |map, _| json!(count(map, "/data") + count(map, "/binaryData"))).integer(),
    AGE,
];
pub(crate) const SECRETS: &[Column] = &[
    NAME,
    Column::new("Type", |secret, _| json!(at(secret, "/type"))),
    Column::new("Data", |secret, _| json!(count(secret, "/data"))).integer(),
    AGE,
];
pub(crate) const LEASES: &[Column] =
    &[NAME, Column::new("Holder", |lease, _| json!(at(lease, "/spec/holderIdentity"))), AGE];
pub(crate) const NAME_AND_CREATION: &[Column] =
    &[NAME, Column::new("Created At", |object, _| json!(object.metadata.creation_timestamp))];
pub(crate) const RUNTIME_CLASSES: &[Column] =
    &[NAME, Column::new("Handler", |class, _| json!(at(class, "/handler"))), AGE];

pub(crate) const NODE_USAGES: &[Column] =
    &[NAME, Column::new("Pods", |usage, _| json!(count(usage, "/pods"))).integer(), AGE];

/// The integer at a JSON pointer, or zero.
fn number(object: &Object, pointer: &str) -> i64 {
    object.pointer(pointer).and_then(Value::as_i64).unwrap_or(0)
}

#[cfg(test)]
mod tests;
