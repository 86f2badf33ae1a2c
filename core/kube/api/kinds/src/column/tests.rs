use super::text::duration;
use quorate_resources::Object;
use serde_json::{Value, json};

#[test]
fn ages_read_as_kubectl_users_know_them() {
    let cases = [
        (0, "0s"),
        (119, "119s"),
        (120, "2m"),
        (200, "3m20s"),
        (3600, "60m"),
        (4 * 3600 + 60, "4h1m"),
        (30 * 3600, "30h"),
        (3 * 86_400 + 3600, "3d1h"),
        (100 * 86_400, "100d"),
        (3 * 365 * 86_400, "3y"),
        (-5, "<invalid>"),
    ];
    for (seconds, expected) in cases {
        assert_eq!(duration(seconds), expected, "{seconds}");
    }
}

fn row(value: Value) -> Vec<Value> {
    let object = Object::from_value(value).unwrap();
    let registry = crate::registry();
    let info = registry.resolve(&object.api_version, &object.kind).unwrap();
    let cells = info.columns.iter().filter(|column| column.priority == 0);
    cells.map(|column| (column.cell)(&object, 1_767_225_660)).collect()
}

#[test]
fn pod_columns_show_container_states() {
    let pod = |status: Value| {
        row(json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": { "name": "a", "creationTimestamp": "2026-01-01T00:00:00Z" },
            "spec": { "containers": [{ "name": "x" }] }, "status": status,
        }))
    };
    let running = pod(json!({ "phase": "Running", "containerStatuses": [
        { "ready": true, "restartCount": 2, "state": { "running": {} } },
    ] }));
    assert_eq!(running, [json!("a"), json!("1/1"), json!("Running"), json!("2"), json!("60s")]);
    let waiting = pod(json!({ "phase": "Running", "containerStatuses": [
        { "ready": false, "restartCount": 0, "state": { "waiting": { "reason": "CrashLoopBackOff" } } },
    ] }));
    assert_eq!(waiting[2], "CrashLoopBackOff");
    let ended = pod(json!({ "phase": "Failed", "containerStatuses": [
        { "restartCount": 0, "state": { "terminated": { "exitCode": 3 } } },
    ] }));
    assert_eq!(ended[2], "ExitCode:3");
    let starting = pod(json!({ "phase": "Pending", "initContainerStatuses": [
        { "state": { "running": {} } },
    ] }));
    assert_eq!(starting[2], "Init:0/0");
}

/// The status of a container with this readiness and state.
fn state(ready: bool, state: Value) -> Value {
    json!({ "name": "x", "ready": ready, "started": ready, "restartCount": 0, "state": state })
}

#[test]
fn a_pod_is_in_the_state_that_kubectl_names() {
    let runs = || state(true, json!({ "running": {} }));
    let ended = |code: i64, reason: &str| {
        state(false, json!({ "terminated": { "exitCode": code, "reason": reason } }))
    };
    let waits = |reason: &str| state(false, json!({ "waiting": { "reason": reason } }));
    let condition = |kind: &str| [json!({ "type": kind, "status": "True" })];
    let shown = |phase: &str, containers: &[Value], init: &[Value], conditions: &[Value]| {
        let cells = row(json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "a" },
            "spec": { "containers": [{ "name": "x" }], "initContainers": [{ "name": "i" }] },
            "status": { "phase": phase, "containerStatuses": containers,
                "initContainerStatuses": init, "conditions": conditions },
        }));
        cells[2].clone()
    };
    let done = || ended(0, "Completed");
    assert_eq!(shown("Running", &[done(), runs()], &[], &condition("Ready")), "Running");
    assert_eq!(shown("Running", &[done(), runs()], &[], &[]), "NotReady");
    assert_eq!(shown("Failed", &[done(), ended(2, "Error")], &[], &[]), "Error");
    let crashing = [waits("CrashLoopBackOff"), waits("Other")];
    assert_eq!(shown("Running", &crashing, &[], &[]), "CrashLoopBackOff");
    let initializing = [waits("PodInitializing")];
    assert_eq!(shown("Pending", &initializing, &[runs()], &[]), "Init:0/1");
    assert_eq!(shown("Pending", &initializing, &[ended(3, "Error")], &[]), "Init:Error");
    assert_eq!(shown("Pending", &[waits("ErrImagePull")], &[done()], &[]), "ErrImagePull");
    let killed = [ended(143, "Error")];
    assert_eq!(shown("Succeeded", &[done()], &killed, &condition("Initialized")), "Completed");
    assert_eq!(shown("Pending", &[], &[], &[]), "Pending");
    let gated = json!({ "type": "PodScheduled", "status": "False", "reason": "SchedulingGated" });
    assert_eq!(shown("Pending", &[], &[], &[gated]), "SchedulingGated");
}

#[test]
fn a_sidecar_counts_among_the_containers() {
    let pod = |phase: &str, main: Value, sidecar: Value| {
        row(json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "a" },
            "spec": { "containers": [{ "name": "main" }],
                "initContainers": [{ "name": "x", "restartPolicy": "Always" }] },
            "status": { "phase": phase, "containerStatuses": [main],
                "initContainerStatuses": [sidecar],
                "conditions": [{ "type": "Initialized", "status": "True" },
                    { "type": "Ready", "status": "True" }] },
        }))
    };
    let runs = || state(true, json!({ "running": {} }));
    let running = pod("Running", runs(), runs());
    assert_eq!((&running[1], &running[2]), (&json!("2/2"), &json!("Running")));
    let killed = json!({ "terminated": { "exitCode": 143, "reason": "Error" } });
    let ended = json!({ "terminated": { "exitCode": 0, "reason": "Completed" } });
    let done = pod("Succeeded", state(false, ended), state(false, killed));
    assert_eq!((&done[1], &done[2]), (&json!("0/2"), &json!("Completed")));
}

#[test]
fn ingress_columns_show_hosts() {
    let cells = row(json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": { "name": "web" },
        "spec": { "tls": [{}], "rules": [{ "host": "a" }, { "host": "b" }, {}, { "host": "d" },
            { "host": "e" }] },
    }));
    let expected = ["web", "<none>", "a,b,d + 2 more...", "", "80, 443"].map(|text| json!(text));
    assert_eq!(cells[..5], expected);
}

#[test]
fn service_columns_show_ports() {
    let cells = row(json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "web" },
        "spec": { "type": "NodePort", "clusterIP": "10.0.0.1", "ports": [
            { "port": 80, "nodePort": 30080, "protocol": "TCP" }, { "port": 53, "protocol": "UDP" },
        ] },
    }));
    assert_eq!(cells[4], "80:30080/TCP,53/UDP");
}

#[test]
fn binding_columns_show_the_role() {
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
        "metadata": { "name": "b", "creationTimestamp": "2026-01-01T00:00:00Z" },
        "roleRef": { "kind": "ClusterRole", "name": "view" },
        "subjects": [{ "kind": "ServiceAccount", "namespace": "a", "name": "b" }],
    });
    assert_eq!(row(binding), [json!("b"), json!("ClusterRole/view"), json!("60s")]);
}
