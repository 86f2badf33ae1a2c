//! Validates containers.

use super::{
    Faults, chosen, environment, keyed, one_of, port_name, port_number, probe, resources, unique,
    volume,
};
use crate::json::At;
use quorate_resources::FieldReason;
use quorate_types::name;

/// What the rules for containers need to know about the pod.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pod<'v> {
    /// Whether its containers are host processes, which need no image.
    pub(super) is_process: bool,
    /// The names of its volumes.
    pub(super) volumes: &'v [String],
}

pub(super) fn container(at: &At<'_>, pod: Pod<'_>, faults: &mut Faults) {
    let label = at.field("name");
    if label.text().is_empty() {
        faults.push(label.required("must be set"));
    } else if let Err(error) = name::check_dns_label(label.text()) {
        faults.push(label.invalid(error.to_string()));
    }
    image(at, pod, faults);
    one_of(&at.field("imagePullPolicy"), &["Always", "IfNotPresent", "Never"], faults);
    let messages = ["File", "FallbackToLogsOnError"];
    one_of(&at.field("terminationMessagePolicy"), &messages, faults);
    restarts(at, faults);
    ports(&at.field("ports"), faults);
    environment::environment(at, faults);
    volume::mounts(&at.field("volumeMounts"), pod.volumes, faults);
    resources::resources(&at.field("resources"), faults);
    privileges(&at.field("securityContext"), faults);
    for name in ["livenessProbe", "readinessProbe", "startupProbe"] {
        probe::probe(&at.field(name), faults);
        if name != "readinessProbe" {
            probe::single_success(&at.field(name), faults);
        }
    }
    for name in ["postStart", "preStop"] {
        probe::hook(&at.field("lifecycle").field(name), faults);
    }
}

/// Validates a container's own restart policy and its rules.
fn restarts(at: &At<'_>, faults: &mut Faults) {
    let (policy, rules) = (at.field("restartPolicy"), at.field("restartPolicyRules"));
    one_of(&policy, &["Always", "OnFailure", "Never"], faults);
    if !rules.is_empty() && policy.is_empty() {
        faults.push(policy.required("must be set when restartPolicyRules are used"));
    }
    for rule in rules.items() {
        chosen(&rule.field("action"), &["Restart"], faults);
        chosen(&rule.field("exitCodes").field("operator"), &["In", "NotIn"], faults);
    }
}

/// Rejects hooks and probes of init containers that end before the other containers start.
pub(super) fn first(at: &At<'_>, faults: &mut Faults) {
    if at.field("restartPolicy").text() == "Always" {
        return;
    }
    let names = ["lifecycle", "livenessProbe", "readinessProbe", "startupProbe"];
    for field in names.iter().map(|name| at.field(name)).filter(At::is_set) {
        let message = "may not be set for init containers without restartPolicy=Always";
        faults.push(field.fault(FieldReason::Forbidden, message));
    }
}

fn privileges(at: &At<'_>, faults: &mut Faults) {
    let is = |name: &str, wanted: bool| at.field(name).value.as_bool() == Some(wanted);
    if is("allowPrivilegeEscalation", false) && is("privileged", true) {
        faults.push(
            at.invalid("cannot set `allowPrivilegeEscalation` to false and `privileged` to true"),
        );
    }
}

/// Requires an image or, for processes, an absolute path to a program.
fn image(at: &At<'_>, pod: Pod<'_>, faults: &mut Faults) {
    let image = at.field("image");
    if !image.text().is_empty() {
        if image.text().trim() != image.text() {
            faults.push(image.invalid("must not begin or end with a space"));
        }
        return;
    }
    if !pod.is_process {
        faults.push(image.required("must be set"));
        return;
    }
    let command = at.field("command");
    match command.items().next() {
        Some(word) if word.text().starts_with('/') => {}
        Some(word) => faults.push(word.invalid(format!(
            "must be an absolute path when no image is set, is {:?}",
            word.text()
        ))),
        None => {
            faults.push(command.required("must name a program when no image is set"));
        }
    }
}

fn ports(at: &At<'_>, faults: &mut Faults) {
    for port in at.items() {
        let number = port.field("containerPort");
        if number.integer().unwrap_or(0) == 0 {
            faults.push(number.required("must be between 1 and 65535"));
        } else {
            port_number(&number, faults);
        }
        let host = port.field("hostPort");
        if host.integer() != Some(0) {
            port_number(&host, faults);
        }
        port_name(&port.field("name"), faults);
        one_of(&port.field("protocol"), &["TCP", "UDP", "SCTP"], faults);
    }
    unique(keyed(at, "name"), faults);
}

/// Checks the ports of a container in the host network.
pub(super) fn same_ports(at: &At<'_>, faults: &mut Faults) {
    for port in at.field("ports").items() {
        let (own, host) = (port.field("containerPort"), port.field("hostPort"));
        if !host.is_empty() && host.value != own.value {
            faults.push(host.invalid("must match `containerPort` when `hostNetwork` is true"));
        }
    }
}

/// The host ports of a container, each with protocol and address as the key that must be unique.
pub(super) fn host_ports<'v>(at: &At<'v>) -> impl Iterator<Item = (At<'v>, String)> + use<'v> {
    at.field("ports").items().filter_map(|port| {
        let number = port.field("hostPort").integer().filter(|number| *number != 0)?;
        let address = port.field("hostIP").text();
        let address = if address.is_empty() { "0.0.0.0" } else { address };
        let key = format!("{}/{address}/{number}", port.field("protocol").text());
        Some((port.field("hostPort"), key))
    })
}
