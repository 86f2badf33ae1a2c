//! The subresource `resize` of pods, which changes the resources of running containers.
//!
//! Invariant: the resources of containers change only through this subresource, which changes
//! nothing else. Which changes are valid is a rule of the kind.

use super::ephemeral::{forbidden, reset};
use crate::protocol::response::Failure;
use quorate_resources::{Error, FieldError, FieldReason, KindInfo, Object};
use serde_json::Value;

/// The name of the subresource.
pub(super) const PART: &str = "resize";

const LISTS: [&str; 2] = ["containers", "initContainers"];
const FIELDS: [&str; 2] = ["resources", "resizePolicy"];

/// Limits a change of a pod through the subresource to these fields. Rejects other changes of them.
pub(super) fn confine(
    info: &KindInfo,
    part: &str,
    pod: &mut Object,
    live: &Object,
) -> Result<(), Failure> {
    // Validation reports added and removed containers.
    let are_as_many =
        || LISTS.iter().all(|it| containers(pod, it).len() == containers(live, it).len());
    if part.is_empty() && !quorate_kinds::same_resources(pod, live) && are_as_many() {
        return Err(refusal(info, pod, live));
    }
    if part != PART {
        return Ok(());
    }
    if !quorate_kinds::same_pod_level_resources(pod, live) {
        return Err(forbidden(live, "spec.resources", "pod-level resources cannot be resized"));
    }
    let wanted = pod.clone();
    reset(pod, live);
    for list in LISTS {
        let wanted = containers(&wanted, list);
        same_containers(list, wanted, live)?;
        let own = pod.body.get_mut("spec").and_then(|spec| spec.get_mut(list)?.as_array_mut());
        for (own, wanted) in own.into_iter().flatten().filter_map(Value::as_object_mut).zip(wanted)
        {
            own.retain(|name, _| !FIELDS.contains(&name.as_str()));
            own.extend(
                FIELDS.iter().filter_map(|it| Some(((*it).to_owned(), wanted.get(it)?.clone()))),
            );
        }
    }
    Ok(())
}

/// The refusal of an ordinary update that changes resources, with what else is wrong with them.
fn refusal(info: &KindInfo, pod: &mut Object, live: &Object) -> Failure {
    info.fill(pod);
    let mut causes = info.faults(pod, None);
    causes.retain(|cause| cause.path.contains(".resources"));
    let message = "pod updates may not change fields other than images, activeDeadlineSeconds and \
                   tolerations: use the subresource resize to change resources";
    causes.push(FieldError::new("spec", FieldReason::Forbidden, message));
    Failure::Objects(Error::Invalid { kind: live.group_kind(), key: live.key(), causes })
}

fn same_containers(list: &str, wanted: &[Value], live: &Object) -> Result<(), Failure> {
    let present = containers(live, list);
    if wanted.len() != present.len() {
        let message = "containers may not be added or removed on resize";
        return Err(forbidden(live, &format!("spec.{list}"), message));
    }
    match wanted.iter().zip(present).position(|(one, other)| one["name"] != other["name"]) {
        None => Ok(()),
        Some(index) => {
            let message = "containers may not be renamed or reordered on resize";
            Err(forbidden(live, &format!("spec.{list}[{index}].name"), message))
        }
    }
}

fn containers<'o>(pod: &'o Object, list: &str) -> &'o [Value] {
    let items = pod.body.get("spec").and_then(|spec| spec.get(list)?.as_array());
    items.map(Vec::as_slice).unwrap_or_default()
}
