//! Stored objects that are not in the canonical form, or lack some of the present defaults. Pure.
//!
//! An update is compared with what the stored object would be today. Invariant: a write that means no change to the
//! spec, or to the pod template in it, leaves the spec or template as it is stored. Controllers and nodes would
//! otherwise replace running pods.

use super::desires_same;
use crate::{KindInfo, Object};
use std::sync::Arc;

const TEMPLATE: &str = "template";

/// What a stored object would be today; `None` if it is that already.
pub(crate) fn renewed(info: &KindInfo, stored: &Object) -> Option<Arc<Object>> {
    info.message(stored)?;
    let mut renewed = stored.with_body(stored.body.clone());
    let metadata = renewed.metadata.clone();
    info.normalize(&mut renewed);
    (renewed.body != stored.body || renewed.metadata != metadata).then(|| {
        renewed.metadata.managed_fields.clone_from(&stored.metadata.managed_fields);
        Arc::new(renewed)
    })
}

/// Gives `next` the stored form of the parts in which it does not differ from `renewed`.
pub(crate) fn restore(info: &KindInfo, next: &mut Object, renewed: &Object, stored: &Object) {
    if next == renewed {
        return next.clone_from(stored);
    }
    if desires_same(info, next, renewed) {
        return restore_spec(info, next, stored);
    }
    let before = stored.body.get("spec").and_then(|spec| spec.get(TEMPLATE));
    let today = renewed.body.get("spec").and_then(|spec| spec.get(TEMPLATE));
    let template = next.body.get_mut("spec").and_then(|spec| spec.get_mut(TEMPLATE));
    if let (Some(template), Some(before)) = (template, before)
        && today == Some(template)
    {
        template.clone_from(before);
    }
}

/// Undoes what defaults have changed besides the status, for built-in kinds and those of definitions.
pub(crate) fn restore_spec(info: &KindInfo, next: &mut Object, stored: &Object) {
    if (info.is_built_in() || info.is_defined()) && !desires_same(info, next, stored) {
        let status = next.body.remove_entry("status");
        next.body.clone_from(&stored.body);
        next.body.extend(status);
    }
}
