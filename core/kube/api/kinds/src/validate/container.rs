//! Validates containers.

use super::rule::Check::{Each, Forbidden, OneOf, With};
use super::rule::{DNS_LABEL, PORT, Rules, duplicate, follow, if_set, optional, required};
use super::volume::Volumes;
use super::{
    Faults, chosen, environment, ephemeral, mount, port_name, probe, resources, restart, security,
    unique, unique_names,
};
use crate::amounts::COMPUTE;
use crate::json::At;
use serde_json::Value;
use std::collections::BTreeSet;

/// What the rules for containers need to know about the pod.
#[derive(Debug)]
pub(super) struct Pod<'v> {
    pub(super) spec: &'v Value,
    pub(super) is_template: bool,
    /// Whether its containers are host processes, which need no image.
    pub(super) is_process: bool,
    pub(super) volumes: Volumes<'v>,
    /// The names of its resource claims.
    pub(super) claims: BTreeSet<&'v str>,
}

const CONTAINER: Rules = &[
    required("name", DNS_LABEL),
    required("imagePullPolicy", OneOf(&["Always", "IfNotPresent", "Never"])),
    required("terminationMessagePolicy", OneOf(&["File", "FallbackToLogsOnError"])),
    optional("ports", Each(PORTS)),
    optional("ports", With(unique_names)),
    optional("env", With(environment::variables)),
    optional("envFrom", With(environment::sources)),
];
const PORTS: Rules = &[
    optional("name", With(port_name)),
    required("containerPort", PORT),
    optional("hostPort", PORT),
    required("protocol", OneOf(&["SCTP", "TCP", "UDP"])),
];

const NOT_A_SIDECAR: &str = "may not be set for init containers without restartPolicy=Always";
/// For init containers that end before the other containers start.
const RUNS_TO_COMPLETION: Rules = &[
    if_set("lifecycle", Forbidden(NOT_A_SIDECAR)),
    if_set("livenessProbe", Forbidden(NOT_A_SIDECAR)),
    if_set("readinessProbe", Forbidden(NOT_A_SIDECAR)),
    if_set("startupProbe", Forbidden(NOT_A_SIDECAR)),
];

/// The containers of all three lists of a spec.
pub(super) fn all<'v>(spec: &At<'v>) -> impl Iterator<Item = At<'v>> + use<'v> {
    let lists = ["containers", "initContainers", "ephemeralContainers"].map(|it| spec.field(it));
    lists.into_iter().flat_map(|list| list.items())
}

/// Validates all containers of a spec.
pub(super) fn containers(spec: &At<'_>, pod: &Pod<'_>, faults: &mut Faults) {
    let (main, init) = (spec.field("containers"), spec.field("initContainers"));
    if main.is_empty() {
        faults.push(main.required("must have at least one container"));
    }
    let mut names = BTreeSet::new();
    for at in all(spec) {
        container(&at, pod, faults);
        let name = at.field("name");
        if !names.insert(name.text()) {
            faults.push(duplicate(&name, name.text()));
        }
    }
    let grace = pod.spec["terminationGracePeriodSeconds"].as_i64().unwrap_or_default();
    for at in main.items() {
        restart::policy_and_rules(&at, faults);
        probe::probes_and_hooks(&at, grace, faults);
        if pod.spec["hostNetwork"] == true {
            same_ports(&at, faults);
        }
    }
    unique(main.items().flat_map(|at| host_ports(&at)), faults);
    for at in init.items() {
        restart::policy_and_rules(&at, faults);
        if at.value["restartPolicy"] == "Always" {
            probe::probes_and_hooks(&at, grace, faults);
        } else {
            runs_to_completion(&at, faults);
        }
        // Kubernetes reports these under the first init container, whichever has them.
        if let Some(first) = init.items().next() {
            unique(host_ports(&first.holding(at.value)), faults);
        }
    }
    ephemeral::containers(spec, faults);
}

fn runs_to_completion(at: &At<'_>, faults: &mut Faults) {
    follow(at, RUNS_TO_COMPLETION, faults);
    for restart in at.field("resizePolicy").items().map(|it| it.field("restartPolicy")) {
        if restart.text() == "RestartContainer" {
            let rule = "must not be set to 'RestartContainer' for non-sidecar initContainers";
            faults.push(restart.invalid(rule));
        }
    }
}

/// The rules that hold for every type of container.
fn container(at: &At<'_>, pod: &Pod<'_>, faults: &mut Faults) {
    follow(at, CONTAINER, faults);
    image(at, pod, faults);
    environment::file_volumes(&at.field("env"), &pod.spec["volumes"], faults);
    mount::mounts_and_devices(at, &pod.volumes, faults);
    resources::of_container(&at.field("resources"), &pod.claims, faults);
    resize_policy(&at.field("resizePolicy"), pod, faults);
    security::of_container(at, pod.spec, faults);
}

/// Requires an image or, for processes, an absolute path to a program.
fn image(at: &At<'_>, pod: &Pod<'_>, faults: &mut Faults) {
    let image = at.field("image");
    if !image.text().is_empty() {
        // Some tools put a space into templates, and the image later.
        if !pod.is_template && image.text().trim() != image.text() {
            faults.push(image.invalid("must not have leading or trailing whitespace"));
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

fn resize_policy(policies: &At<'_>, pod: &Pod<'_>, faults: &mut Faults) {
    let mut seen = BTreeSet::new();
    for policy in policies.items() {
        let [name, restart] =
            ["resourceName", "restartPolicy"].map(|field| policies.holding(&policy.value[field]));
        if !seen.insert(name.text()) {
            faults.push(duplicate(&policy, name.text()));
        }
        chosen(&name, &COMPUTE, faults);
        chosen(&restart, &["NotRequired", "RestartContainer"], faults);
        if pod.spec["restartPolicy"] == "Never" && restart.text() != "NotRequired" {
            faults
                .push(restart.invalid("must be 'NotRequired' when pod `restartPolicy` is 'Never'"));
        }
    }
}

/// Checks the ports of a container in the host network.
fn same_ports(at: &At<'_>, faults: &mut Faults) {
    for port in at.field("ports").items() {
        let (own, host) = (port.field("containerPort"), port.field("hostPort"));
        if !host.is_empty() && host.value != own.value {
            faults.push(host.invalid("must match `containerPort` when `hostNetwork` is true"));
        }
    }
}

/// The host ports of a container, each with protocol and address as the key that must be unique.
fn host_ports<'v>(at: &At<'v>) -> impl Iterator<Item = (String, At<'v>)> + use<'v> {
    at.field("ports").items().filter_map(|port| {
        let number = port.field("hostPort").integer().filter(|number| *number != 0)?;
        let (protocol, address) = (port.field("protocol").text(), port.field("hostIP").text());
        Some((format!("{protocol}/{address}/{number}"), port.field("hostPort")))
    })
}
