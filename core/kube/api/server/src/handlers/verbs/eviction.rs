//! Evicts a pod: deletes it unless a PodDisruptionBudget forbids that.
//!
//! Invariants: the budget's allowance is reduced in the transaction that deletes the pod, so no two evictions use
//! the same one. Before the deletion, the pod gets the condition `DisruptionTarget`, by which the pod failure policy
//! of a Job distinguishes a disruption from a failure of the program. If a budget then forbids the deletion, the
//! controllers remove the condition.

use super::approval::text;
use super::{Context, delete};
use crate::protocol::response::{Failure, Reply, reply};
use quorate_kinds::csi::has_condition;
use quorate_kinds::{LabelSelector, PodDisruptionBudget, label_selector};
use quorate_resources::pod::view;
use quorate_resources::{
    Change, DeleteOptions, Error, GroupKind, Kind, Object, ObjectKey, Objects, PartRequest,
    Selector, timestamp,
};
use serde_json::{Value, json};
use std::sync::Arc;

/// The name of the subresource.
const PART: &str = "eviction";
/// How often an eviction is attempted when others change the budget at the same time.
const MAX_ATTEMPTS: u32 = 8;
/// When to retry if the budget's controller has not handled it yet, in seconds.
const RETRY_SECONDS: u32 = 10;
/// The condition of pods that are deleted because of a disruption.
const TARGET: &str = "DisruptionTarget";

pub(super) async fn evict(cx: &Context<'_>, key: &ObjectKey) -> Result<Reply, Failure> {
    let Context { api, call, target } = *cx;
    let eviction = call.object()?;
    let sent = eviction.get("deleteOptions").cloned().unwrap_or(Value::Null);
    let options = delete::from_value(&sent, call)?;
    let in_body = sent.get("dryRun").and_then(Value::as_array).is_some_and(|it| !it.is_empty());
    let dry_run = in_body || call.dry_run()?;
    let objects = &call.writing(api, PART, dry_run);
    let kind = target.info.group_kind();
    admit(objects, &kind, key, eviction).await?;
    let mut attempts = 0;
    loop {
        attempts += 1;
        match attempt(objects, &kind, key, &options, dry_run).await {
            Err(Failure::Objects(Error::Conflict { .. }))
                if attempts < MAX_ATTEMPTS && options.resource_version.is_none() => {}
            Err(failure) => return Err(failure),
            Ok(()) => return Ok(reply::value(201, &super::pods::done(), call.accepted.encoding)),
        }
    }
}

/// Asks admission whether the pod may be evicted. The deletion that follows is admitted separately.
async fn admit(
    objects: &Objects,
    kind: &GroupKind,
    key: &ObjectKey,
    mut eviction: Value,
) -> Result<(), Failure> {
    (eviction["apiVersion"], eviction["kind"]) = (json!("policy/v1"), json!("Eviction"));
    let request = PartRequest::new(kind.clone(), key.clone(), PART, eviction);
    Ok(objects.admit_part(&request).await?)
}

async fn attempt(
    objects: &Objects,
    kind: &GroupKind,
    key: &ObjectKey,
    options: &DeleteOptions,
    dry_run: bool,
) -> Result<(), Failure> {
    let mut pod = Arc::new(objects.get(kind, key).await?);
    let mut changes = Vec::new();
    if is_protected(&pod) {
        let found = budgets(objects, &pod).await?;
        match &found[..] {
            [] => {}
            [budget] => changes.extend(used(budget, &pod)?),
            _ => {
                let message = "This pod has more than one PodDisruptionBudget, which the eviction \
                               subresource does not support.";
                return Err(Failure::Internal(message.to_owned()));
            }
        }
    }
    let mut options = options.clone();
    if !dry_run && is_meant(&pod, &options) && !is_over(&pod) {
        pod = marked(objects, pod).await?;
        // A resource version in the options refers to the pod before it got the condition.
        options.resource_version = options.resource_version.and(pod.metadata.resource_version);
    }
    // The decision depends on the pod's state, so the pod must be unchanged.
    let (kind, key, old) = (kind.clone(), key.clone(), Some(pod));
    changes.push(Change::Delete { kind, key, options, old });
    objects.commit(changes).await?;
    Ok(())
}

/// Whether the preconditions hold. Otherwise, the deletion is refused.
fn is_meant(pod: &Object, options: &DeleteOptions) -> bool {
    let (uid, version) = (&pod.metadata.uid, pod.metadata.resource_version);
    options.uid.as_ref().is_none_or(|wanted| Some(wanted) == uid.as_ref())
        && options.resource_version.is_none_or(|wanted| Some(wanted) == version)
}

/// Whether the pod has ended or is being deleted: it cannot be disrupted any more.
fn is_over(pod: &Object) -> bool {
    pod.metadata.is_deleting() || view::status(pod).has_ended()
}

/// Sets the condition with the reason for the deletion, unless the pod has it already.
async fn marked(objects: &Objects, pod: Arc<Object>) -> Result<Arc<Object>, Failure> {
    let mut status = pod.body.get("status").cloned().unwrap_or_else(|| json!({}));
    let conditions = status["conditions"].as_array().cloned().unwrap_or_default();
    if conditions.iter().any(|one| one["type"] == TARGET && one["status"] == "True") {
        return Ok(pod);
    }
    let now = timestamp::format(objects.seams().clock.wall());
    let target = json!({
        "type": TARGET, "status": "True", "reason": "EvictionByEvictionAPI",
        "message": "Eviction API: evicting", "lastTransitionTime": now,
    });
    let others = conditions.into_iter().filter(|one| one["type"] != TARGET);
    status["conditions"] = others.chain([target]).collect();
    let mut object = Object::clone(&pod);
    object.body.insert("status".to_owned(), status);
    let change = Change::UpdateStatus { object, old: Some(Arc::clone(&pod)) };
    let written = objects.commit(vec![change]).await?.objects.pop().flatten();
    Ok(written.map_or(pod, Arc::new))
}

/// Pods that have ended, have not started or are being deleted are not protected by budgets.
fn is_protected(pod: &Object) -> bool {
    !is_over(pod) && !matches!(view::status(pod).phase(), None | Some("Pending" | ""))
}

async fn budgets(objects: &Objects, pod: &Object) -> Result<Vec<Arc<Object>>, Failure> {
    let kind = PodDisruptionBudget::group_kind();
    if objects.registry().kind(&kind).is_none() {
        return Ok(Vec::new());
    }
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let index = objects.index("budgets by namespace", &kind, selector_in_namespace).await?;
    let keys: Vec<&ObjectKey> = index
        .get(namespace)
        .filter(|(_, selector)| selector.matches_map(&pod.metadata.labels))
        .map(|(key, _)| key)
        .collect();
    let mut budgets = Vec::new();
    for key in keys {
        match objects.get(&kind, key).await {
            Err(error) if error.is_not_found() => {}
            found => budgets.push(Arc::new(found?)),
        }
    }
    Ok(budgets)
}

fn selector_in_namespace(budget: &Object) -> Vec<(String, Selector)> {
    let read = |spec: &Value| -> Result<Selector, crate::BoxError> {
        Ok(label_selector(&serde_json::from_value::<LabelSelector>(spec.clone())?)?)
    };
    let log = |error: &crate::BoxError| {
        let key = budget.key();
        tracing::error!(
            "the PodDisruptionBudget {key} protects no pod, because its selector cannot be read: {error}"
        );
    };
    let spec = budget.pointer("/spec/selector").filter(|spec| !spec.is_null());
    let selector = spec.and_then(|spec| read(spec).inspect_err(log).ok());
    Vec::from_iter(budget.metadata.namespace.clone().zip(selector))
}

/// The write that reduces the budget's allowance; `None` if the pod does not count.
fn used(budget: &Arc<Object>, pod: &Object) -> Result<Option<Change>, Failure> {
    let number = |name: &str| {
        budget.pointer(&format!("/status/{name}")).and_then(Value::as_i64).unwrap_or(0)
    };
    let name = &budget.metadata.name;
    let (healthy, desired) = (number("currentHealthy"), number("desiredHealthy"));
    if !has_condition(pod, "Ready") {
        let always = text(budget, "/spec/unhealthyPodEvictionPolicy") == "AlwaysAllow";
        if always || (desired > 0 && healthy >= desired) {
            return Ok(None);
        }
    }
    if number("observedGeneration") < budget.metadata.generation.unwrap_or(0) {
        return Err(Failure::Disruption {
            cause: format!("The disruption budget {name} is still being processed by the server."),
            retry_seconds: RETRY_SECONDS,
        });
    }
    let allowed = number("disruptionsAllowed");
    if allowed <= 0 {
        let cause = format!(
            "The disruption budget {name} needs {desired} healthy pods and has {healthy} currently"
        );
        return Err(Failure::Disruption { cause, retry_seconds: 0 });
    }
    let mut next = (**budget).clone();
    next.body["status"]["disruptionsAllowed"] = json!(allowed - 1);
    Ok(Some(Change::UpdateStatus { object: next, old: Some(Arc::clone(budget)) }))
}

#[cfg(test)]
mod tests;
