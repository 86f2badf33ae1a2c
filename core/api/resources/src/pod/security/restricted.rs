//! The rules of the restricted level: what is considered good practice.

use super::baseline::{self, added_capabilities, seccomp_type};
use super::words::{Violation, named, quoted, setters, texts, violation, who};
use super::{Level, PodView, Rule};
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) const RULES: &[Rule] = &[
    rule(privilege_escalation),
    rule(capabilities),
    rule(volumes),
    rule(non_root),
    rule(root_user),
    rule(seccomp),
];

const fn rule(broken_by: fn(&PodView<'_>) -> Option<Violation>) -> Rule {
    Rule { level: Level::Restricted, covered: false, of_processes: false, broken_by }
}

/// The volume types that give access only to what an administrator has provided on the node.
const VOLUMES: &[&str] = &[
    "configMap",
    "csi",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "image",
    "persistentVolumeClaim",
    "projected",
    "secret",
];

fn privilege_escalation(pod: &PodView<'_>) -> Option<Violation> {
    if pod.is_windows() {
        return None;
    }
    let who = who(pod, |container| container.context["allowPrivilegeEscalation"] != false)?;
    let detail = format!("{who} must set securityContext.allowPrivilegeEscalation=false");
    violation("allowPrivilegeEscalation != false", detail)
}

fn capabilities(pod: &PodView<'_>) -> Option<Violation> {
    if pod.is_windows() {
        return None;
    }
    let keeps = who(pod, |container| {
        !texts(&container.context["capabilities"]["drop"]).any(|name| name == "ALL")
    });
    let keeps =
        keeps.map(|who| format!("{who} must set securityContext.capabilities.drop=[\"ALL\"]"));
    let adds = who(pod, |container| !added(container.context).is_empty());
    let adds = adds.map(|who| {
        let all = pod.containers.iter().flat_map(|container| added(container.context));
        let all = quoted(all.collect::<BTreeSet<_>>());
        format!("{who} must not include {all} in securityContext.capabilities.add")
    });
    let details: Vec<String> = keeps.into_iter().chain(adds).collect();
    if details.is_empty() {
        None
    } else {
        violation("unrestricted capabilities", details.join("; "))
    }
}

fn added(context: &Value) -> BTreeSet<&str> {
    texts(added_capabilities(context)).filter(|name| *name != "NET_BIND_SERVICE").collect()
}

fn volumes(pod: &PodView<'_>) -> Option<Violation> {
    let (mut names, mut kinds) = (Vec::new(), BTreeSet::new());
    for volume in pod.list("volumes") {
        let fields = volume.as_object().into_iter().flatten();
        let mut sources = fields.filter(|(name, source)| *name != "name" && !source.is_null());
        let kind = sources.next().map_or("unknown", |(name, _)| name.as_str());
        if !VOLUMES.contains(&kind) {
            names.push(volume["name"].as_str().unwrap_or_default());
            kinds.insert(kind);
        }
    }
    let (uses, noun) = match (names.len(), kinds.len()) {
        (0, _) => return None,
        (1, _) => ("uses", "type"),
        (_, 1) => ("use", "type"),
        _ => ("use", "types"),
    };
    let (who, kinds) = (named("volume", &names), quoted(kinds));
    violation("restricted volume types", format!("{who} {uses} restricted volume {noun} {kinds}"))
}

fn non_root(pod: &PodView<'_>) -> Option<Violation> {
    const REASON: &str = "runAsNonRoot != true";
    if let Some(by) = setters(pod, |context| context["runAsNonRoot"] == false) {
        let detail = format!("{by} must not set securityContext.runAsNonRoot=false");
        return violation(REASON, detail);
    }
    if pod.context["runAsNonRoot"] == true {
        return None;
    }
    let who = who(pod, |container| container.context["runAsNonRoot"] != true)?;
    violation(REASON, format!("pod or {who} must set securityContext.runAsNonRoot=true"))
}

fn root_user(pod: &PodView<'_>) -> Option<Violation> {
    let by = setters(pod, |context| context["runAsUser"] == 0)?;
    violation("runAsUser=0", format!("{by} must not set runAsUser=0"))
}

fn seccomp(pod: &PodView<'_>) -> Option<Violation> {
    if pod.is_windows() {
        return None;
    }
    if let Some(unconfined) = baseline::seccomp(pod) {
        return Some(unconfined);
    }
    if seccomp_type(pod.context).is_string() {
        return None;
    }
    let who = who(pod, |container| seccomp_type(container.context).is_null())?;
    let detail = format!(
        "pod or {who} must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\""
    );
    violation("seccompProfile", detail)
}
