//! Counts the changes of a DaemonSet's template.

use crate::default::{TEMPLATE_GENERATION, template_generation};
use crate::equivalent::same_template;
use quorate_resources::Object;

/// Sets the annotation with which Kubernetes counts the changes of a DaemonSet's template, in an
/// object that replaces `present`. Objects of other kinds stay as they are.
pub fn count_template_generation(object: &mut Object, present: &Object) {
    if present.api_version != "apps/v1" || present.kind != "DaemonSet" {
        return;
    }
    let [new, old] = [&*object, present].map(|it| it.pointer("/spec/template"));
    let is_changed = new.zip(old).is_some_and(|(new, old)| !same_template(new, old));
    let count = template_generation(present).saturating_add(is_changed.into());
    if count > 0 {
        object.metadata.annotations.insert(TEMPLATE_GENERATION.to_owned(), count.to_string());
    }
}
