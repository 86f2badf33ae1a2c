//! Defaults of pods and pod templates.

use super::quality;
use super::volume::volume;
use crate::json::{Fields, child_mut, child_or_new, fill, fill_empty, is_empty, items_mut};
use quorate_resources::Object;
use serde_json::Value;

/// The default of `terminationGracePeriodSeconds`.
pub(crate) const GRACE_SECONDS: i64 = 30;

/// The lists of a pod's containers.
const CONTAINERS: &[&str] = &["containers", "initContainers", "ephemeralContainers"];

pub(crate) fn pod(object: &mut Object) {
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    pod_spec(spec);
    of_pods(spec);
    let quality = quality::class(spec);
    if let Some(status) = child_or_new(&mut object.body, "status") {
        fill_empty(status, "phase", "Pending");
        status.insert("qosClass".to_owned(), quality.into());
    }
}

/// Sets the defaults that pods get but templates do not. The scheduler and agents need them in
/// pods. In a template, requests derived from limits would stay behind when the limits are lowered.
fn of_pods(spec: &mut Fields) {
    fill(spec, "enableServiceLinks", true);
    let on_host = spec.get("hostNetwork").and_then(Value::as_bool) == Some(true);
    for list in ["containers", "initContainers"] {
        for container in items_mut(spec, list) {
            for port in items_mut(container, "ports").filter(|_| on_host) {
                let own = port.get("containerPort").cloned().unwrap_or_default();
                fill_empty(port, "hostPort", own);
            }
            if let Some(resources) = child_mut(container, "resources") {
                requests_from_limits(resources);
            }
        }
    }
}

/// Sets the defaults that the spec of a pod and that of a template have in common.
pub(super) fn pod_spec(spec: &mut Fields) {
    fill_empty(spec, "restartPolicy", "Always");
    fill(spec, "terminationGracePeriodSeconds", GRACE_SECONDS);
    // Kubernetes accepts negative grace periods and treats them as one second.
    if spec["terminationGracePeriodSeconds"].as_i64().is_some_and(|seconds| seconds < 0) {
        spec.insert("terminationGracePeriodSeconds".to_owned(), 1.into());
    }
    fill_empty(spec, "dnsPolicy", "ClusterFirst");
    fill_empty(spec, "schedulerName", "default-scheduler");
    fill(spec, "securityContext", Fields::new());
    // The former name of the field.
    if let Some(account) = spec.get("serviceAccount").filter(|it| !is_empty(it)).cloned() {
        fill_empty(spec, "serviceAccountName", account);
    }
    for list in CONTAINERS {
        items_mut(spec, list).for_each(container);
    }
    items_mut(spec, "volumes").for_each(volume);
}

fn container(container: &mut Fields) {
    fill_empty(container, "terminationMessagePath", "/dev/termination-log");
    fill_empty(container, "terminationMessagePolicy", "File");
    if let Some(image) = container.get("image").and_then(Value::as_str).filter(|it| !it.is_empty())
    {
        let policy = pull_policy(image);
        fill_empty(container, "imagePullPolicy", policy);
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
}

/// `Always` for images with the tag `latest`, or with neither tag nor digest.
pub(super) fn pull_policy(image: &str) -> &'static str {
    let name = image.rsplit('/').next().unwrap_or(image);
    let is_latest = name.split_once(':').is_none_or(|(_, tag)| tag == "latest");
    if is_latest && !name.contains('@') { "Always" } else { "IfNotPresent" }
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
    }
}

/// The API version of a reference to a field of the pod.
pub(super) fn field_reference(source: &mut Fields) {
    if let Some(field) = child_mut(source, "fieldRef") {
        fill_empty(field, "apiVersion", "v1");
    }
}

/// Without a request, a resource's request is its limit.
fn requests_from_limits(resources: &mut Fields) {
    let Some(Value::Object(limits)) = resources.get("limits").cloned() else { return };
    if let Some(requests) = child_or_new(resources, "requests") {
        for (name, limit) in limits {
            requests.entry(name).or_insert(limit);
        }
    }
}
