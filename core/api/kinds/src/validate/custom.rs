//! Validates CustomResourceDefinitions.

use super::{Faults, admission, immutable, one_of};
use crate::json::At;
use quorate_resources::{Object, custom};

pub(crate) fn definition(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let spec = At::top(object, "spec");
    let (group, names) = (spec.field("group"), spec.field("names"));
    one_of(&spec.field("scope"), &["Namespaced", "Cluster"], &mut faults);
    if let Err(fault) = custom::define(object) {
        faults.push(fault);
    }
    faults.extend(custom::schema_faults(object));
    let name = format!("{}.{}", names.field("plural").text(), group.text());
    if object.metadata.name != name {
        let message = format!("must be spec.names.plural+\".\"+spec.group, which is {name:?}");
        faults.push(quorate_resources::FieldError::invalid("metadata.name", message));
    }
    conversion(&spec.field("conversion"), &mut faults);
    let versions: Vec<&str> =
        spec.field("versions").items().map(|version| version.field("name").text()).collect();
    let stored = At::top(object, "status").field("storedVersions");
    for version in stored.items().filter(|version| !versions.contains(&version.text())) {
        faults.push(version.invalid(format!("{:?} must appear in spec.versions", version.text())));
    }
    if let Some(old) = old {
        let before = At::top(old, "spec");
        immutable(&group, &before.field("group"), &mut faults);
        immutable(&spec.field("scope"), &before.field("scope"), &mut faults);
        let kind_before = before.field("names").field("kind");
        immutable(&names.field("kind"), &kind_before, &mut faults);
    }
    faults
}

/// Validates how objects are converted between versions.
fn conversion(at: &At<'_>, faults: &mut Faults) {
    one_of(&at.field("strategy"), &["None", "Webhook"], faults);
    let webhook = at.field("webhook");
    if at.field("strategy").text() != "Webhook" {
        return;
    }
    if !webhook.field("clientConfig").is_set() {
        let message = "required when strategy is set to \"Webhook\"";
        faults.push(webhook.field("clientConfig").required(message));
        return;
    }
    admission::client(&webhook.field("clientConfig"), faults);
    let versions = webhook.field("conversionReviewVersions");
    if !versions.items().any(|version| matches!(version.text(), "v1" | "v1beta1")) {
        faults.push(versions.invalid("must include at least one of v1, v1beta1"));
    }
}
