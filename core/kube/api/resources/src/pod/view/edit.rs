//! Writes single fields of a pod. Tests read each of them back through the views.

use super::{ContainerList, Entries, PodCondition, ResourceList};
use crate::Object;
use serde_json::{Map, Value, json};

/// Sets `spec.nodeName`.
pub fn set_node_name(pod: &mut Object, node: &str) {
    part(pod, "spec")["nodeName"] = Value::from(node);
}

/// Sets `status.phase`.
pub fn set_phase(pod: &mut Object, phase: &str) {
    part(pod, "status")["phase"] = Value::from(phase);
}

/// Sets or removes `status.nominatedNodeName`.
pub fn set_nominated_node_name(pod: &mut Object, node: Option<&str>) {
    const FIELD: &str = "nominatedNodeName";
    let status = part(pod, "status");
    if let Some(node) = node {
        status[FIELD] = Value::from(node);
    } else if let Some(fields) = status.as_object_mut() {
        fields.remove(FIELD);
    }
}

/// A condition to write into a pod's status.
#[derive(Clone, Copy, Debug)]
pub struct Condition<'c> {
    /// The type, such as `PodScheduled`.
    pub type_: &'c str,
    /// `True`, `False` or `Unknown`.
    pub status: &'c str,
    /// One word, for programs.
    pub reason: &'c str,
    /// A sentence, for people.
    pub message: &'c str,
    /// Since when it has this status.
    pub last_transition_time: &'c str,
}

/// Puts a condition after all others, and removes those of the same type.
pub fn set_condition(pod: &mut Object, condition: Condition<'_>) {
    let list = &mut part(pod, "status")["conditions"];
    let mut conditions = list.as_array_mut().map(std::mem::take).unwrap_or_default();
    conditions.retain(|known| PodCondition(known).type_() != Some(condition.type_));
    conditions.push(json!({
        "type": condition.type_, "status": condition.status, "reason": condition.reason,
        "message": condition.message, "lastTransitionTime": condition.last_transition_time,
    }));
    *list = Value::Array(conditions);
}

/// The place of one amount in a pod's `spec`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AmountPlace {
    /// The list that has the container.
    pub containers: ContainerList,
    /// The container's index in it.
    pub index: usize,
    /// Whether it is a request or a limit.
    pub list: ResourceList,
    /// The name of the resource.
    pub resource: &'static str,
}

/// Replaces an amount in a pod's `spec`, if it has one at that place.
pub fn replace_amount(spec: &mut Value, place: AmountPlace, amount: &Value) {
    let known = container(spec, place.containers, place.index).and_then(|fields| {
        fields.get_mut("resources")?.get_mut(place.list.field())?.get_mut(place.resource)
    });
    if let Some(known) = known {
        known.clone_from(amount);
    }
}

/// Replaces all resources of a container in a pod's `spec` by these requests.
pub(crate) fn replace_resources(
    spec: &mut Value,
    containers: ContainerList,
    index: usize,
    requests: Entries<'_>,
) {
    if let Some(fields) = container(spec, containers, index) {
        let resources = [(ResourceList::Requests.field(), requests.json().clone())];
        fields.insert("resources".to_owned(), resources.into_iter().collect());
    }
}

fn container(
    spec: &mut Value,
    containers: ContainerList,
    index: usize,
) -> Option<&mut Map<String, Value>> {
    spec.get_mut(containers.field())?.get_mut(index)?.as_object_mut()
}

/// The `spec` or the `status`, made a JSON object if it is none.
fn part<'p>(pod: &'p mut Object, name: &str) -> &'p mut Value {
    let part = pod.body.entry(name).or_insert(Value::Null);
    if !part.is_object() {
        *part = Value::Object(Map::new());
    }
    part
}
