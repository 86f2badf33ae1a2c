//! Limit ranges: admission that sets default requests and limits, and rejects pods and claims
//! outside of the bounds.

mod check;

use crate::admission::local_read;
use crate::objects::amounts::{Amounts, read};
use quorate_kinds::LimitRange;
use quorate_macros::async_impl;
use quorate_resources::{
    Admission, AdmissionRule, Claims, Error, Kind, Object, Objects, Operation,
};
use quorate_types::GroupKind;
use quorate_types::limits::MAX_OBJECT_BYTES;
use serde_json::{Value, json};
use std::sync::Arc;

/// The admission plugin for limit ranges.
#[derive(Clone, Copy, Debug)]
pub struct Limits;

/// One entry of a limit range.
#[derive(Clone, Debug, Default)]
struct Limit {
    kind: String,
    min: Amounts,
    max: Amounts,
    default: Amounts,
    default_request: Amounts,
    ratio: Amounts,
}

impl Limit {
    fn of(value: &Value) -> Self {
        let amounts = |field: &str| read(value.get(field));
        Self {
            kind: value["type"].as_str().unwrap_or_default().to_owned(),
            min: amounts("min"),
            max: amounts("max"),
            default: amounts("default"),
            default_request: amounts("defaultRequest"),
            ratio: amounts("maxLimitRequestRatio"),
        }
    }
}

#[async_impl]
impl Admission for Limits {
    fn name(&self) -> &'static str {
        "LimitRanger"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![
            AdmissionRule::Create("Pod"),
            AdmissionRule::Update("Pod"),
            AdmissionRule::Create("PersistentVolumeClaim"),
            AdmissionRule::Update("PersistentVolumeClaim"),
        ])
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        let kind = object.group_kind();
        let is_pod = kind == GroupKind::new("", "Pod");
        let is_claim = kind == GroupKind::new("", "PersistentVolumeClaim");
        let is_checked = match operation {
            Operation::Create => is_pod || is_claim,
            // Pods may be resized, and claims may grow. What they have requested before stays valid.
            Operation::Update if is_pod => {
                old.is_some_and(|old| quorate_resources::pod::is_resized(old, object))
            }
            Operation::Update => {
                let is_resized = |old| check::requests(old) != check::requests(object);
                is_claim && old.is_some_and(is_resized)
            }
            _ => false,
        };
        if !is_checked {
            return Ok(Claims::default());
        }
        let limits = limits(objects, object).await?;
        let mut faults = if is_pod {
            let mut left = MAX_OBJECT_BYTES;
            let mut of_containers = limits.iter().filter(|limit| limit.kind == "Container");
            if of_containers.try_for_each(|limit| fill(object, limit, &mut left)).is_none() {
                let reason = format!(
                    "the LimitRange's defaults would add more than {MAX_OBJECT_BYTES} bytes"
                );
                return Err(Error::denied(object, reason));
            }
            // What follows from requests and limits, such as the QoS class.
            if let Some(info) = objects.registry().kind(&kind).filter(|_| !limits.is_empty()) {
                (info.default)(object);
            }
            check::pod(object, &limits)
        } else {
            check::claim(object, &limits)
        };
        let others = faults.len().saturating_sub(check::MAX_FAULTS);
        faults.truncate(check::MAX_FAULTS);
        faults.extend((others > 0).then(|| "and more".to_owned()));
        match &faults[..] {
            [] => Ok(Claims::default()),
            [one] => Err(Error::denied(object, one)),
            many => Err(Error::denied(object, format!("[{}]", many.join(", ")))),
        }
    }
}

async fn limits(objects: &Objects, object: &Object) -> Result<Arc<Vec<Limit>>, Error> {
    let namespace = object.metadata.namespace.as_deref();
    let read = async {
        let ranges = local_read::list(objects, LimitRange::group_kind(), namespace).await?;
        let items = ranges.iter().filter_map(|range| range.pointer("/spec/limits")?.as_array());
        Ok::<Vec<Limit>, Error>(items.flatten().map(Limit::of).collect())
    };
    objects.read_once(&format!("limits in {}", namespace.unwrap_or_default()), read).await
}

/// Sets the defaults of containers without requests or limits.
/// Returns `None` once they have added more bytes than are `left`.
fn fill(pod: &mut Object, limit: &Limit, left: &mut usize) -> Option<()> {
    for list in ["containers", "initContainers"] {
        let containers = pod.body.get_mut("spec").and_then(|spec| spec.get_mut(list));
        let containers = containers.and_then(Value::as_array_mut).into_iter().flatten();
        for container in containers {
            for (field, amounts) in
                [("limits", &limit.default), ("requests", &limit.default_request)]
            {
                for (name, amount) in amounts {
                    if container["resources"][field].get(name).is_none() {
                        *left = left.checked_sub(name.len() + r#""":"1","#.len())?;
                        let path = ["resources", field, name.as_str()];
                        crate::objects::edit::set(container, &path, json!(amount.to_string()));
                    }
                }
            }
        }
    }
    Some(())
}

#[cfg(test)]
mod tests;
