//! Warnings and audit annotations for the Pod Security Standards of namespaces. Enforcement happens elsewhere: pods
//! that violate an enforced standard are rejected when they are written, whoever creates them.

use super::Caller;
use crate::protocol::response::Failure;
use quorate_resources::pod::security::{Level, PodView, Policy, Standard, invalid_labels};
use quorate_resources::{Error, GroupKind, Object, PageRequest};
use quorate_store::Consistency;
use std::collections::BTreeMap;

/// The audit annotation for violations of a namespace's `audit` standard.
const AUDITED: &str = "pod-security.kubernetes.io/audit-violations";
/// How many pods of a namespace are checked when its standard becomes stricter.
const MAX_PODS: usize = 3000;

/// Warns about pods, and objects with pod templates, that violate the standards of their namespace. Rejects
/// namespaces with invalid Pod Security labels.
pub(super) async fn review(
    caller: &Caller,
    new: &Object,
    old: Option<&Object>,
) -> Result<(), Failure> {
    if new.kind == "Namespace" && new.api_version == "v1" {
        return namespace(caller, new, old).await;
    }
    let Some(pod) = PodView::of(new) else { return Ok(()) };
    let Some(namespace) = new.metadata.namespace.as_deref() else { return Ok(()) };
    // A PodTemplate has no `spec`.
    let part = if new.kind == "PodTemplate" { "template" } else { "spec" };
    if old.is_some_and(|old| old.body.get(part) == new.body.get(part)) {
        return Ok(());
    }
    let policy = caller.objects.pod_security(namespace).await?;
    let audited = policy.audit.violation(&pod);
    let warned = match policy.warn.level {
        // A pod that violates a standard also violates stricter ones, and a rejected request needs no warning.
        level if new.kind == "Pod" && level <= policy.enforce.level => None,
        // The rules are the same in all versions.
        level if level == policy.audit.level => audited.clone(),
        _ => policy.warn.violation(&pod),
    };
    if let Some(violation) = warned.filter(|_| !refuses(&policy, new, &pod)) {
        caller.warn(format!("would violate PodSecurity \"{}\": {violation}", policy.warn));
    }
    if let Some(violation) = audited {
        let (kind, name, user) = (&new.kind, &new.metadata.name, &caller.user.name);
        let standard = policy.audit.to_string();
        tracing::warn!(kind, namespace, name, user, standard, violation, "violates PodSecurity");
        let text = format!("would violate PodSecurity \"{standard}\": {violation}");
        caller.notes.annotate(AUDITED, text);
    }
    Ok(())
}

/// Whether the pod will be rejected.
fn refuses(policy: &Policy, new: &Object, pod: &PodView<'_>) -> bool {
    new.kind == "Pod" && policy.enforce.violation(pod).is_some()
}

async fn namespace(caller: &Caller, new: &Object, old: Option<&Object>) -> Result<(), Failure> {
    let labels = &new.metadata.labels;
    let before = old.map(|old| &old.metadata.labels);
    // Validation refuses such a new namespace, and comes first in Kubernetes.
    let is_malformed = |value: &String| quorate_types::name::check_label_value(value).is_err();
    if before == Some(labels) || (old.is_none() && labels.values().any(is_malformed)) {
        return Ok(());
    }
    let known = before.map(invalid_labels).unwrap_or_default();
    let causes: Vec<_> =
        invalid_labels(labels).into_iter().filter(|fault| !known.contains(fault)).collect();
    if !causes.is_empty() {
        return Err(Error::Invalid { kind: new.group_kind(), key: new.key(), causes }.into());
    }
    let enforced = Policy::of(labels).enforce;
    let stricter = before.is_some_and(|before| enforced.level > Policy::of(before).enforce.level);
    if stricter && enforced.level > Level::Privileged {
        tell_of_pods(caller, &new.metadata.name, enforced).await?;
    }
    Ok(())
}

/// Warns about existing pods that could not be created any more.
async fn tell_of_pods(caller: &Caller, namespace: &str, enforced: Standard) -> Result<(), Failure> {
    let mut request = PageRequest::new(GroupKind::new("", "Pod"), Some(namespace));
    (request.limit, request.consistency) = (MAX_PODS, Consistency::Serializable);
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for pod in caller.objects.page(request).await?.items {
        if let Some(violation) = PodView::of(&pod).and_then(|pod| enforced.violation(&pod)) {
            found.entry(violation).or_default().push(pod.metadata.name);
        }
    }
    if found.is_empty() {
        return Ok(());
    }
    caller.warn(format!(
        "existing pods in namespace {namespace:?} violate the new PodSecurity enforce level \"{enforced}\""
    ));
    for (violation, pods) in found {
        let others = match pods.len() {
            1 => String::new(),
            2 => " (and 1 other pod)".to_owned(),
            count => format!(" (and {} other pods)", count - 1),
        };
        caller.warn(format!("{}{others}: {violation}", pods[0]));
    }
    Ok(())
}
