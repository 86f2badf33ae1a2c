//! Checks requests and limits against a limit range. The messages follow those of Kubernetes. Pure.

use super::Limit;
use crate::objects::amounts::{self, Amounts, containers, read};
use quorate_resources::Object;

/// The most violations that a refusal lists. Beyond them, no further limit is checked.
pub(super) const MAX_FAULTS: usize = 100;

/// The violations of a pod.
pub(super) fn pod(pod: &Object, limits: &[Limit]) -> Vec<String> {
    let mut faults = Vec::new();
    for limit in limits {
        match limit.kind.as_str() {
            "Container" => {
                let all = containers(pod, "containers").chain(containers(pod, "initContainers"));
                for container in all {
                    let of = |list: &str| read(container.pointer(&format!("/resources/{list}")));
                    check(limit, &of("requests"), &of("limits"), &mut faults);
                }
            }
            "Pod" => check(limit, &amounts::requests(pod), &amounts::limits(pod), &mut faults),
            _ => {}
        }
    }
    faults
}

/// The requests of a claim.
pub(super) fn requests(claim: &Object) -> Amounts {
    read(claim.pointer("/spec/resources/requests"))
}

/// The violations of a claim.
pub(super) fn claim(claim: &Object, limits: &[Limit]) -> Vec<String> {
    let requests = requests(claim);
    let mut faults = Vec::new();
    for limit in limits.iter().filter(|limit| limit.kind == "PersistentVolumeClaim") {
        check(limit, &requests, &requests, &mut faults);
    }
    faults
}

fn check(limit: &Limit, requests: &Amounts, limits: &Amounts, faults: &mut Vec<String>) {
    if faults.len() > MAX_FAULTS {
        return;
    }
    let kind = &limit.kind;
    for (name, least) in &limit.min {
        let text = format!("minimum {name} usage per {kind} is {least}");
        match requests.get(name) {
            None => faults.push(format!("{text}, but no request is specified")),
            Some(own) if own < least => faults.push(format!("{text}, but request is {own}")),
            Some(_) => {}
        }
    }
    for (name, most) in &limit.max {
        let text = format!("maximum {name} usage per {kind} is {most}");
        match limits.get(name) {
            None => faults.push(format!("{text}, but no limit is specified")),
            Some(own) if own > most => faults.push(format!("{text}, but limit is {own}")),
            Some(_) => {}
        }
    }
    for (name, ratio) in &limit.ratio {
        let text = format!("{name} max limit to request ratio per {kind} is {ratio}");
        match (requests.get(name), limits.get(name)) {
            (Some(request), Some(most)) if request.milli() > 0 => {
                if most.milli().saturating_mul(1000) > ratio.milli().saturating_mul(request.milli())
                {
                    faults.push(format!("{text}, but {most} is more times {request}"));
                }
            }
            _ => faults.push(format!("{text}, but request or limit is not specified")),
        }
    }
}
