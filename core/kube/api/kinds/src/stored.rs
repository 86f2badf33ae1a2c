//! Defaults that stored objects may have although new objects do not get them. An unchanged manifest must not take
//! these values away.

use crate::amounts::quantity;
use crate::image;
use crate::json::{Fields, child_or_new, fill_empty, items_mut};
use serde_json::Value;
use std::collections::BTreeMap;

/// Keeps a stored `Always` for names that are not image references, such as paths.
pub(crate) fn keep_pull_policies(spec: &mut Fields, present: &Value) {
    for list in ["containers", "initContainers"] {
        let former = present[list].as_array().into_iter().flatten();
        for (container, former) in items_mut(spec, list).zip(former) {
            if former["imagePullPolicy"] == "Always"
                && container.get("image") == former.get("image")
                && former["image"].as_str().is_some_and(|name| !image::is_reference(name))
            {
                fill_empty(container, "imagePullPolicy", "Always");
            }
        }
    }
}

/// Keeps the defaults of pods that a stored template has.
/// Otherwise an unchanged manifest would replace all pods.
pub(crate) fn keep_stored_defaults(template: &mut Fields, present: &Value) {
    keep_pull_policies(template, present);
    let grace = "terminationGracePeriodSeconds";
    let is_negative = template.get(grace).and_then(Value::as_i64).is_some_and(i64::is_negative);
    if is_negative && present[grace] == 1 {
        template.insert(grace.to_owned(), 1.into());
    }
    let links = "enableServiceLinks";
    if present[links] == true {
        template.entry(links).or_insert(true.into());
    }
    for list in ["containers", "initContainers"] {
        let former = present[list].as_array().map(Vec::as_slice).unwrap_or_default();
        let mut former: BTreeMap<_, _> =
            former.iter().rev().map(|one| (one["name"].as_str().map(str::to_owned), one)).collect();
        for container in items_mut(template, list) {
            let name = container.get("name").and_then(Value::as_str).map(str::to_owned);
            if let Some(former) = former.remove(&name) {
                keep_requests(container, &former["resources"]);
            }
        }
    }
}

/// Keeps requests that were derived from limits, if those limits are unchanged.
fn keep_requests(container: &mut Fields, former: &Value) {
    let Some(resources) = container.get_mut("resources").and_then(Value::as_object_mut) else {
        return;
    };
    let limits = resources.get("limits").and_then(Value::as_object).cloned().unwrap_or_default();
    for (name, limit) in limits {
        let is_kept = |list: &str| quantity(&former[list][&name]) == quantity(&limit);
        if is_kept("limits")
            && is_kept("requests")
            && let Some(requests) = child_or_new(resources, "requests")
        {
            requests.entry(name).or_insert(limit);
        }
    }
}
