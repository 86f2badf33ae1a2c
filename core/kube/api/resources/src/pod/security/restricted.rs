//! The rules of the restricted level: what is considered good practice.

use super::baseline::{self, seccomp_type};
use super::words::{Violation, named, quoted, setters, violation, who};
use super::{Level, PodView, Rule};
use crate::pod::view::{SecurityContext, Volume};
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

fn privilege_escalation(pod: &PodView<'_>) -> Option<Violation> {
    if pod.is_windows() {
        return None;
    }
    let who = who(pod, |container| container.context.allow_privilege_escalation() != Some(false))?;
    let detail = format!("{who} must set securityContext.allowPrivilegeEscalation=false");
    violation("allowPrivilegeEscalation != false", detail)
}

fn capabilities(pod: &PodView<'_>) -> Option<Violation> {
    if pod.is_windows() {
        return None;
    }
    let keeps = who(pod, |container| {
        !container.context.capabilities().drop().any(|name| name == Some("ALL"))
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

fn added(context: SecurityContext<'_>) -> BTreeSet<&str> {
    context.capabilities().add().flatten().filter(|name| *name != "NET_BIND_SERVICE").collect()
}

/// Whether a volume gives access only to what an administrator has provided on the node. One with several sources is
/// invalid, and none of them vouches for the others.
fn is_allowed(volume: Volume<'_>) -> bool {
    let has_allowed_source = volume.config_map().is_set()
        || volume.csi().is_set()
        || volume.downward_api().is_set()
        || volume.empty_dir().is_set()
        || volume.ephemeral().is_set()
        || volume.image().is_set()
        || volume.persistent_volume_claim().is_set()
        || volume.projected().is_set()
        || volume.secret().is_set();
    has_allowed_source && volume.source_names().count() == 1
}

fn volumes(pod: &PodView<'_>) -> Option<Violation> {
    let mut names = Vec::new();
    let mut kinds = BTreeSet::new();
    for volume in pod.spec.volumes().filter(|volume| !is_allowed(*volume)) {
        names.push(volume.name().unwrap_or_default());
        kinds.insert(volume.source_names().next().unwrap_or("unknown"));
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
    if let Some(by) = setters(pod, |context| context.run_as_non_root() == Some(false)) {
        let detail = format!("{by} must not set securityContext.runAsNonRoot=false");
        return violation(REASON, detail);
    }
    if pod.context.common().run_as_non_root() == Some(true) {
        return None;
    }
    let who = who(pod, |container| container.context.common().run_as_non_root() != Some(true))?;
    violation(REASON, format!("pod or {who} must set securityContext.runAsNonRoot=true"))
}

fn root_user(pod: &PodView<'_>) -> Option<Violation> {
    let by = setters(pod, |context| context.run_as_user() == Some(0))?;
    violation("runAsUser=0", format!("{by} must not set runAsUser=0"))
}

fn seccomp(pod: &PodView<'_>) -> Option<Violation> {
    if pod.is_windows() {
        return None;
    }
    if let Some(unconfined) = baseline::seccomp(pod) {
        return Some(unconfined);
    }
    if seccomp_type(pod.context.common()).is_some() {
        return None;
    }
    let who = who(pod, |container| seccomp_type(container.context.common()).is_none())?;
    let detail = format!(
        "pod or {who} must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\""
    );
    violation("seccompProfile", detail)
}
