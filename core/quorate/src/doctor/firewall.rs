//! Whether the machine's firewall admits the other machines. An agent adds the rules for its pods itself.

use crate::doctor::{Check, Finding};
use quorate_pod_network::PodNetwork;
use quorate_pod_network::firewall::{Missing, Port, inspect};

/// A server works with closed ports as long as it is the only machine.
pub(crate) fn check(ports: &[Port], is_server: bool) -> Vec<Finding> {
    let report = match inspect(ports) {
        Ok(report) => report,
        Err(_) if !PodNetwork::is_permitted() => {
            return vec![Check::Firewall.skipped("only root may read its rules")];
        }
        Err(error) => return vec![Check::Firewall.skipped(error.to_string())],
    };
    if !report.missing.is_empty() {
        let finding = |missing: Missing| match is_server {
            true => Check::Firewall.warning(missing.cause, missing.remedy),
            false => Check::Firewall.failure(missing.cause, missing.remedy),
        };
        return report.missing.into_iter().map(finding).collect();
    }
    let active: Vec<String> = report.active.iter().map(ToString::to_string).collect();
    vec![Check::Firewall.ok(match active.is_empty() {
        true => "none is active on this machine".to_owned(),
        false => format!("the ports are open in {}", active.join(" and ")),
    })]
}
