//! Defaults of the kinds of dynamic resource allocation.

use crate::json::{Fields, child_mut, fill_empty, items_mut};
use quorate_resources::Object;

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
}

fn exact_request(request: &mut Fields) {
    items_mut(request, "tolerations").for_each(|it| fill_empty(it, "operator", "Equal"));
    fill_empty(request, "allocationMode", "ExactCount");
    if request.get("allocationMode").is_some_and(|mode| mode == "ExactCount") {
        fill_empty(request, "count", 1);
    }
}
