//! Columns of pods. Status, readiness and restarts are derived from the containers, as `kubectl`
//! shows them.

use super::text::{at, field, items, or_none, since};
use super::{AGE, NAME};
use crate::csi::has_condition;
use quorate_resources::pod::view;
use quorate_resources::{Column, Object, timestamp};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(crate) const COLUMNS: &[Column] = &[
    NAME,
    Column::new("Ready", |pod, _| json!(ready(pod))),
    Column::new("Status", |pod, _| json!(status(pod))),
    Column::new("Restarts", |pod, now| json!(restarts(pod, now))),
    AGE,
    Column::new("IP", |pod, _| json!(or_none(at(pod, "/status/podIP")))).wide(),
    Column::new("Node", |pod, _| json!(or_none(at(pod, "/spec/nodeName")))).wide(),
    Column::new("Nominated Node", |pod, _| json!(or_none(at(pod, "/status/nominatedNodeName"))))
        .wide(),
    Column::new("Readiness Gates", |pod, _| json!(gates(pod))).wide(),
];

const CONTAINERS: &str = "/status/containerStatuses";
const INIT_CONTAINERS: &str = "/status/initContainerStatuses";

fn status(pod: &Object) -> String {
    let (phase, own) = (at(pod, "/status/phase"), at(pod, "/status/reason"));
    if pod.metadata.is_deleting() && own == "NodeLost" {
        return "Unknown".to_owned();
    }
    if pod.metadata.is_deleting() && !view::status(pod).has_ended() {
        return "Terminating".to_owned();
    }
    let initialising = initialising(pod).map(|reason| format!("Init:{reason}"));
    if let Some(reason) = initialising.as_ref().filter(|_| !is_initialised(pod)) {
        return reason.clone();
    }
    running(pod).or(initialising).unwrap_or_else(|| {
        let gated = items(pod, "/status/conditions")
            .any(|it| field(it, "type") == "PodScheduled" && field(it, "reason") == GATED);
        match (gated, own, phase) {
            (true, ..) => GATED,
            (_, "", "") => "Unknown",
            (_, "", phase) => phase,
            (_, reason, _) => reason,
        }
        .to_owned()
    })
}

/// The reason of pods with scheduling gates.
const GATED: &str = "SchedulingGated";

/// The reason of the first container that is not running; `None` if all are, or none has started.
fn running(pod: &Object) -> Option<String> {
    let first = items(pod, CONTAINERS).find_map(reason)?;
    if first != "Completed" {
        return Some(first);
    }
    let runs = items(pod, CONTAINERS).any(is_ready);
    let failed = items(pod, CONTAINERS)
        .filter(|it| it["state"]["terminated"]["exitCode"].as_i64().is_some_and(|code| code != 0))
        .find_map(reason);
    match failed {
        _ if runs && has_condition(pod, "Ready") => Some("Running".to_owned()),
        Some(reason) => Some(reason),
        None if runs => Some("NotReady".to_owned()),
        None => Some(first),
    }
}

/// Why the first unfinished init container has not completed; `None` once all have. A sidecar
/// counts as completed once it has started.
fn initialising(pod: &Object) -> Option<String> {
    let total = items(pod, "/spec/initContainers").count();
    let is_sidecar = sidecar_test(pod);
    for (index, status) in items(pod, INIT_CONTAINERS).enumerate() {
        let ended = &status["state"]["terminated"];
        if ended["exitCode"] == 0 || is_sidecar(status) && status["started"] == true {
            continue;
        }
        let reason = reason(status).filter(|reason| reason != "PodInitializing");
        return Some(reason.unwrap_or_else(|| format!("{index}/{total}")));
    }
    None
}

/// Whether all init containers have completed, regardless of the later state of sidecars.
fn is_initialised(pod: &Object) -> bool {
    has_condition(pod, "Initialized") || at(pod, "/status/phase") == "Succeeded"
}

/// Tells whether a status is that of an init container that runs as long as the pod.
fn sidecar_test(pod: &Object) -> impl Fn(&Value) -> bool {
    let sidecars = items(pod, "/spec/initContainers").filter(|it| it["restartPolicy"] == "Always");
    let names: BTreeSet<&str> = sidecars.map(|it| field(it, "name")).collect();
    move |status| names.contains(field(status, "name"))
}

fn is_ready(status: &Value) -> bool {
    status["ready"] == true && status["state"]["running"].is_object()
}

/// The number of ready containers out of all that run as long as the pod.
fn ready(pod: &Object) -> String {
    let is_sidecar = sidecar_test(pod);
    let sidecars = items(pod, INIT_CONTAINERS).filter(|it| is_sidecar(it));
    let ready = sidecars
        .filter(|it| it["ready"] == true && it["started"] == true)
        .filter(|it| it["state"]["terminated"]["exitCode"] != 0)
        .count()
        + items(pod, CONTAINERS).filter(|it| is_ready(it)).count();
    let sidecars = items(pod, "/spec/initContainers").filter(|it| it["restartPolicy"] == "Always");
    format!("{ready}/{}", items(pod, "/spec/containers").count() + sidecars.count())
}

fn reason(status: &Value) -> Option<String> {
    let (waiting, ended) = (&status["state"]["waiting"], &status["state"]["terminated"]);
    let waiting = field(waiting, "reason");
    if !waiting.is_empty() {
        return Some(waiting.to_owned());
    }
    if !ended.is_object() {
        return None;
    }
    Some(match (field(ended, "reason"), ended["signal"].as_i64().unwrap_or(0)) {
        ("", 0) => format!("ExitCode:{}", ended["exitCode"]),
        ("", signal) => format!("Signal:{signal}"),
        (reason, _) => reason.to_owned(),
    })
}

/// The number of restarts: of the init containers while they run, then of all others.
fn restarts(pod: &Object, now: i64) -> String {
    let begins = initialising(pod).is_some() && !is_initialised(pod);
    let counts: Vec<&Value> = if begins {
        items(pod, INIT_CONTAINERS).collect()
    } else {
        let is_sidecar = sidecar_test(pod);
        let sidecars = items(pod, INIT_CONTAINERS).filter(|it| is_sidecar(it));
        sidecars.chain(items(pod, CONTAINERS)).collect()
    };
    let total: i64 = counts.iter().filter_map(|status| status["restartCount"].as_i64()).sum();
    let ended = counts
        .iter()
        .filter_map(|status| status["lastState"]["terminated"]["finishedAt"].as_str())
        .max_by_key(|text| timestamp::parse(text));
    match ended {
        Some(ended) if total > 0 => format!("{total} ({} ago)", since(ended, now)),
        _ => total.to_string(),
    }
}

fn gates(pod: &Object) -> String {
    let total = items(pod, "/spec/readinessGates").count();
    if total == 0 {
        return "<none>".to_owned();
    }
    let holding = items(pod, "/status/conditions").filter(|it| field(it, "status") == "True");
    let holding: BTreeSet<&str> = holding.map(|it| field(it, "type")).collect();
    let open = items(pod, "/spec/readinessGates")
        .filter(|gate| holding.contains(field(gate, "conditionType")));
    format!("{}/{total}", open.count())
}
