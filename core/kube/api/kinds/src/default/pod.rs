//! Defaults of pods and pod templates.

use super::volume::volume;
use super::{gated, label_keys, pod_resources};
use crate::json::{Fields, child_mut, child_or_new, fill, fill_empty, is_empty, items_mut};
use crate::{amounts, app_armor, image};
use quorate_resources::Object;
use serde_json::{Value, json};

/// The default of `terminationGracePeriodSeconds`.
pub(crate) const GRACE_SECONDS: i64 = 30;

/// The lists of a pod's containers.
pub(super) const CONTAINERS: &[&str] = &["containers", "initContainers", "ephemeralContainers"];

pub(crate) fn pod(object: &mut Object) {
    let Object { metadata, body, .. } = object;
    let Some(spec) = child_or_new(body, "spec") else { return };
    pod_spec(spec);
    of_pods(spec);
    let is_new = metadata.resource_version.is_none();
    // The owners of fields are recorded before the pod has a uid, and these fields have none.
    if is_new && metadata.uid.is_some() {
        label_keys::merge(spec, &metadata.labels);
        app_armor::copy_annotations(spec, &metadata.annotations);
    }
    let is_gated = spec.get("schedulingGates").is_some_and(|gates| !is_empty(gates));
    let quality = amounts::qos_class(spec);
    let Some(status) = child_or_new(body, "status") else { return };
    fill_empty(status, "phase", "Pending");
    addresses(status);
    status.insert("qosClass".to_owned(), quality.into());
    if let Some(now) = metadata.creation_timestamp.as_ref().filter(|_| is_new && is_gated) {
        let message = "Scheduling is blocked due to non-empty scheduling gates";
        let gated = json!({ "type": "PodScheduled", "status": "False", "lastTransitionTime": now,
            "reason": "SchedulingGated", "message": message });
        fill(status, "conditions", vec![gated]);
    }
}

/// `podIP` is the first of `podIPs`, and decides if they differ.
fn addresses(status: &mut Fields) {
    let own = status.get("podIP").filter(|address| !is_empty(address));
    match (own, status.get("podIPs").and_then(|all| all[0].get("ip"))) {
        (Some(own), first) if first != Some(own) => {
            status.insert("podIPs".to_owned(), json!([{ "ip": own }]));
        }
        (None, Some(first)) => drop(status.insert("podIP".to_owned(), first.clone())),
        _ => {}
    }
}

/// Sets the defaults that pods get but templates do not. The scheduler and agents need them in
/// pods. In a template, requests derived from limits would stay behind when the limits are lowered.
fn of_pods(spec: &mut Fields) {
    fill(spec, "enableServiceLinks", true);
    // Kubernetes accepts negative grace periods and treats them as one second.
    if spec["terminationGracePeriodSeconds"].as_i64().is_some_and(|seconds| seconds < 0) {
        spec.insert("terminationGracePeriodSeconds".to_owned(), 1.into());
    }
    let on_host = spec.get("hostNetwork").and_then(Value::as_bool) == Some(true);
    for list in ["containers", "initContainers"] {
        for container in items_mut(spec, list) {
            for port in items_mut(container, "ports").filter(|_| on_host) {
                if let Some(own) = port.get("containerPort").cloned() {
                    fill_empty(port, "hostPort", own);
                }
            }
            if let Some(resources) = child_mut(container, "resources") {
                pod_resources::requests_from_limits(resources, |_| true);
            }
        }
    }
    pod_resources::of_pod(spec);
}

/// Sets the defaults that the spec of a pod and that of a template have in common.
pub(crate) fn pod_spec(spec: &mut Fields) {
    gated::drop_from_pod(spec);
    fill_empty(spec, "restartPolicy", "Always");
    fill(spec, "terminationGracePeriodSeconds", GRACE_SECONDS);
    fill_empty(spec, "dnsPolicy", "ClusterFirst");
    fill_empty(spec, "schedulerName", "default-scheduler");
    fill(spec, "securityContext", Fields::new());
    // The field and its former name always agree.
    let names = ["serviceAccountName", "serviceAccount"];
    let account = names.iter().find_map(|name| spec.get(*name).filter(|it| !is_empty(it)));
    if let Some(account) = account.filter(|_| spec.get(names[0]) != spec.get(names[1])).cloned() {
        spec.extend(names.map(|name| (name.to_owned(), account.clone())));
    }
    pod_resources::round_up(spec, "overhead");
    pod_resources::round_up_requirements(spec);
    for list in CONTAINERS {
        items_mut(spec, list).for_each(container);
    }
    items_mut(spec, "volumes").for_each(volume);
}

fn container(container: &mut Fields) {
    fill_empty(container, "terminationMessagePath", "/dev/termination-log");
    fill_empty(container, "terminationMessagePolicy", "File");
    if container.get("imagePullPolicy").is_none_or(is_empty) {
        let name = container.get("image").and_then(Value::as_str).unwrap_or_default();
        container.insert("imagePullPolicy".to_owned(), image::pull_policy(name).into());
    }
    items_mut(container, "ports").for_each(|port| fill_empty(port, "protocol", "TCP"));
    for probe in ["livenessProbe", "readinessProbe", "startupProbe"] {
        if let Some(fields) = child_mut(container, probe) {
            self::probe(fields);
        }
    }
    if let Some(lifecycle) = child_mut(container, "lifecycle") {
        for hook in ["postStart", "preStop"] {
            if let Some(fields) = child_mut(lifecycle, hook) {
                handler(fields);
            }
        }
    }
    items_mut(container, "env").for_each(env);
    fill(container, "resources", Fields::new());
    pod_resources::round_up_requirements(container);
}

fn probe(probe: &mut Fields) {
    fill_empty(probe, "timeoutSeconds", 1);
    fill_empty(probe, "periodSeconds", 10);
    fill_empty(probe, "successThreshold", 1);
    fill_empty(probe, "failureThreshold", 3);
    handler(probe);
    if let Some(grpc) = child_mut(probe, "grpc") {
        fill(grpc, "service", "");
    }
}

fn handler(handler: &mut Fields) {
    if let Some(http) = child_mut(handler, "httpGet") {
        fill_empty(http, "path", "/");
        fill_empty(http, "scheme", "HTTP");
    }
}

fn env(variable: &mut Fields) {
    if let Some(source) = child_mut(variable, "valueFrom") {
        field_reference(source);
        if let Some(file) = child_mut(source, "fileKeyRef") {
            fill(file, "optional", false);
        }
    }
}

/// The API version of a reference to a field of the pod.
pub(super) fn field_reference(source: &mut Fields) {
    if let Some(field) = child_mut(source, "fieldRef") {
        fill_empty(field, "apiVersion", "v1");
    }
}
