//! Limits the memory of the objects that a workload creates in one step. Each pod is a copy of the template, and all
//! of a step are built before admission can refuse one.

use quorate_resources::{Change, Object};
use serde_json::Value;

/// About the most bytes of memory that the new objects of one step take, unless there is only one.
const MAX_BYTES: usize = 32 << 20;

/// How many pods of the workload's template fit into one step; at least one.
pub(crate) fn limit(workload: &Object) -> usize {
    (MAX_BYTES / workload.pointer("/spec/template").map_or(1, weight)).max(1)
}

/// The first groups that fit into one step; at least one. The others are not built.
pub(crate) fn first(mut groups: impl Iterator<Item = Vec<Change>>) -> Vec<Vec<Change>> {
    let (mut taken, mut bytes) = (Vec::new(), 0);
    while bytes < MAX_BYTES
        && let Some(group) = groups.next()
    {
        for change in &group {
            if let Change::Create(object) | Change::Update { object, .. } = change {
                bytes += weight_of(object);
            }
        }
        taken.push(group);
    }
    taken
}

fn weight_of(Object { metadata, body, .. }: &Object) -> usize {
    let maps = metadata.labels.iter().chain(&metadata.annotations);
    let texts = maps.flat_map(|(key, value)| [key, value]).chain(&metadata.finalizers);
    let texts = texts.map(|text| size_of::<Value>() + text.len());
    texts.chain(body.values().map(weight)).sum()
}

/// About the bytes of memory that a value takes. Even the smallest map allocates a node for eleven entries.
fn weight(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::String(text) => text.len(),
            Value::Array(items) => items.iter().map(weight).sum(),
            Value::Object(fields) => {
                640 + fields.iter().map(|(name, it)| name.len() + weight(it)).sum::<usize>()
            }
            _ => 0,
        }
}
