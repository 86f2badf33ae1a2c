//! Defaults of the kinds of dynamic resource allocation.

use super::drop_disabled;
use crate::json::{Fields, child_mut, fill_empty, items_mut};
use quorate_resources::Object;
use serde_json::Value;

pub(crate) fn device_class(object: &mut Object) {
    if let Some(spec) = child_mut(&mut object.body, "spec") {
        drop_disabled(spec, &["extendedResourceName"]);
    }
}

pub(crate) fn resource_claim(object: &mut Object) {
    super::unreported(object);
    claim(&mut object.body);
}

pub(crate) fn claim_template(object: &mut Object) {
    if let Some(template) = child_mut(&mut object.body, "spec") {
        claim(template);
    }
}

fn claim(claim: &mut Fields) {
    let Some(devices) = child_mut(claim, "spec").and_then(|spec| child_mut(spec, "devices")) else {
        return;
    };
    for request in items_mut(devices, "requests") {
        child_mut(request, "exactly").into_iter().for_each(exact_request);
        items_mut(request, "firstAvailable").for_each(exact_request);
    }
    items_mut(devices, "constraints").for_each(|one| drop_disabled(one, &["distinctAttribute"]));
}

fn exact_request(request: &mut Fields) {
    drop_disabled(request, &["capacity", "tolerations"]);
    fill_empty(request, "allocationMode", "ExactCount");
    if request.get("allocationMode").is_some_and(|mode| mode == "ExactCount") {
        fill_empty(request, "count", 1);
    }
}

pub(crate) fn resource_slice(object: &mut Object) {
    let Some(spec) = child_mut(&mut object.body, "spec") else { return };
    drop_disabled(spec, &["perDeviceNodeSelection", "sharedCounters"]);
    for device in items_mut(spec, "devices") {
        device.retain(|name, _| matches!(name.as_str(), "name" | "attributes" | "capacity"));
        let capacities = child_mut(device, "capacity").into_iter().flat_map(Fields::values_mut);
        for capacity in capacities.filter_map(Value::as_object_mut) {
            drop_disabled(capacity, &["requestPolicy"]);
        }
    }
}
