use super::*;
use crate::Object;
use crate::tests::object;
use serde_json::{Value, json};

/// A pod that keeps every rule, with changes.
fn pod(changes: &[(&str, Value)]) -> Object {
    let mut pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": "web", "annotations": {} },
        "spec": {
            "runtimeClassName": "docker",
            "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
            "containers": [{ "name": "a", "securityContext": {
                "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] },
            } }],
            "volumes": [{ "name": "scratch", "emptyDir": {} }],
        },
    });
    for (pointer, value) in changes {
        let (parent, field) = pointer.rsplit_once('/').unwrap();
        let parent = pod.pointer_mut(parent).unwrap_or_else(|| panic!("{pointer} has no parent"));
        match parent {
            Value::Array(items) => items.push(value.clone()),
            fields => fields[field] = value.clone(),
        }
    }
    Object::from_value(pod).unwrap()
}

fn violation(level: Level, pod: &Object) -> Option<String> {
    let standard = Standard { level, ..Standard::default() };
    standard.violation(&PodView::of(pod).unwrap())
}

/// A change of the pod that keeps every rule, what is said about it, and the least strict level that forbids it.
type Case = (Level, &'static str, Value, &'static str);

const OWN: &str = "/spec/containers/0/securityContext";

fn cases() -> Vec<Case> {
    use Level::{Baseline, Restricted};
    let own = |field: &str| -> &'static str { format!("{OWN}/{field}").leak() };
    vec![
        (Baseline, "/spec/hostNetwork", json!(true), "host namespaces (hostNetwork=true)"),
        (Baseline, "/spec/hostPID", json!(true), "host namespaces (hostPID=true)"),
        (Baseline, "/spec/hostIPC", json!(true), "host namespaces (hostIPC=true)"),
        (
            Baseline,
            own("privileged"),
            json!(true),
            "privileged (container \"a\" must not set securityContext.privileged=true)",
        ),
        (
            Baseline,
            "/spec/containers/0/ports",
            json!([{ "containerPort": 80, "hostPort": 80 }, { "containerPort": 81, "hostPort": 0 }]),
            "hostPort (container \"a\" uses hostPort 80)",
        ),
        (
            Baseline,
            own("appArmorProfile"),
            json!({ "type": "Unconfined" }),
            "forbidden AppArmor profile (container \"a\" must not set AppArmor profile type to \"Unconfined\")",
        ),
        (
            Baseline,
            own("seLinuxOptions"),
            json!({ "type": "spc_t", "user": "root" }),
            "seLinuxOptions (container \"a\" set forbidden securityContext.seLinuxOptions: type \"spc_t\"; user may not be set)",
        ),
        (
            Baseline,
            own("procMount"),
            json!("Unmasked"),
            "procMount (container \"a\" must not set securityContext.procMount to \"Unmasked\")",
        ),
        (
            Baseline,
            "/spec/securityContext/sysctls",
            json!([{ "name": "kernel.msgmax", "value": "1" }, { "name": "net.ipv4.tcp_syncookies", "value": "1" }]),
            "forbidden sysctls (kernel.msgmax)",
        ),
        (
            Baseline,
            "/spec/securityContext/windowsOptions",
            json!({ "hostProcess": true }),
            "hostProcess (pod must not set securityContext.windowsOptions.hostProcess=true)",
        ),
        (
            Baseline,
            "/spec/containers/0/livenessProbe",
            json!({ "httpGet": { "host": "10.0.0.1", "port": 80 } }),
            "probe or lifecycle host (container \"a\" uses probe or lifecycle host \"10.0.0.1\")",
        ),
        (
            Baseline,
            "/spec/runtimeClassName",
            json!("process"),
            "pod runs as a process (it sees the files and processes of its node; set runtimeClassName to \"docker\" or \"wasm\")",
        ),
        (
            Restricted,
            own("allowPrivilegeEscalation"),
            json!(true),
            "allowPrivilegeEscalation != false (container \"a\" must set securityContext.allowPrivilegeEscalation=false)",
        ),
        (
            Restricted,
            own("capabilities"),
            json!({ "add": ["CHOWN"] }),
            "unrestricted capabilities (container \"a\" must set securityContext.capabilities.drop=[\"ALL\"]; container \"a\" must not include \"CHOWN\" in securityContext.capabilities.add)",
        ),
        (
            Restricted,
            "/spec/volumes/-",
            json!({ "name": "share", "nfs": { "server": "s", "path": "/" } }),
            "restricted volume types (volume \"share\" uses restricted volume type \"nfs\")",
        ),
        (
            Restricted,
            "/spec/securityContext/runAsNonRoot",
            json!(null),
            "runAsNonRoot != true (pod or container \"a\" must set securityContext.runAsNonRoot=true)",
        ),
        (
            Restricted,
            own("runAsNonRoot"),
            json!(false),
            "runAsNonRoot != true (container \"a\" must not set securityContext.runAsNonRoot=false)",
        ),
        (
            Restricted,
            "/spec/securityContext/runAsUser",
            json!(0),
            "runAsUser=0 (pod must not set runAsUser=0)",
        ),
        (
            Restricted,
            "/spec/securityContext/seccompProfile",
            json!(null),
            "seccompProfile (pod or container \"a\" must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\")",
        ),
    ]
}

#[test]
fn every_rule_is_broken_by_one_change_and_says_so_as_kubernetes_does() {
    let good = pod(&[]);
    for level in [Level::Privileged, Level::Baseline, Level::Restricted] {
        assert_eq!(violation(level, &good), None, "{level}");
    }
    for (least, pointer, value, words) in cases() {
        let bad = pod(&[(pointer, value)]);
        for level in [Level::Privileged, Level::Baseline, Level::Restricted] {
            let expected = (level >= least).then(|| words.to_owned());
            assert_eq!(violation(level, &bad), expected, "{pointer} at {level}");
        }
    }
}

/// If the restricted level has a stricter form of a rule, only that one is reported there.
#[test]
fn violations_of_both_levels_are_reported_once() {
    let cases = [
        (
            "/spec/containers/0/securityContext/capabilities",
            json!({ "add": ["NET_ADMIN"], "drop": ["ALL"] }),
            "non-default capabilities (container \"a\" must not include \"NET_ADMIN\" in securityContext.capabilities.add)",
            "unrestricted capabilities (container \"a\" must not include \"NET_ADMIN\" in securityContext.capabilities.add)",
        ),
        (
            "/spec/volumes/-",
            json!({ "name": "etc", "hostPath": { "path": "/etc" } }),
            "hostPath volumes (volume \"etc\")",
            "restricted volume types (volume \"etc\" uses restricted volume type \"hostPath\")",
        ),
        (
            "/spec/securityContext/seccompProfile",
            json!({ "type": "Unconfined" }),
            "seccompProfile (pod must not set securityContext.seccompProfile.type to \"Unconfined\")",
            "seccompProfile (pod must not set securityContext.seccompProfile.type to \"Unconfined\")",
        ),
    ];
    for (pointer, value, baseline, restricted) in cases {
        let bad = pod(&[(pointer, value)]);
        assert_eq!(violation(Level::Baseline, &bad).as_deref(), Some(baseline));
        assert_eq!(violation(Level::Restricted, &bad).as_deref(), Some(restricted));
    }
}

#[test]
fn no_probe_or_hook_of_any_container_may_name_a_host() {
    for list in ["containers", "initContainers", "ephemeralContainers"] {
        for field in ["livenessProbe", "readinessProbe", "startupProbe", "postStart", "preStop"] {
            for (call, host) in [("httpGet", "127.0.0.1"), ("tcpSocket", "::1"), ("httpGet", "")] {
                let mut container = json!({ field: { call: { "host": host, "port": 80 } } });
                if !field.ends_with("Probe") {
                    container = json!({ "lifecycle": container });
                }
                let bad = pod(&[(&format!("/spec/{list}"), json!([container]))]);
                let words = violation(Level::Baseline, &bad);
                assert_eq!(words.is_none(), host.is_empty(), "{list} {field} {host}: {words:?}");
            }
        }
    }
}

#[test]
fn a_pod_without_a_runtime_class_may_be_a_process() {
    let plain = pod(&[("/spec/runtimeClassName", Value::Null)]);
    let words = violation(Level::Baseline, &plain).unwrap();
    assert!(words.starts_with("pod runs as a process"), "{words}");
    assert_eq!(
        violation(Level::Baseline, &pod(&[("/spec/runtimeClassName", json!("wasm"))])),
        None
    );
}

#[test]
fn a_namespace_may_take_processes_that_have_no_rights_on_the_machine() {
    let labels = [(ENFORCE, "baseline"), ("quorate.dev/process-pods", "unprivileged")];
    let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let standard = Policy::of(&labels).enforce;
    let judged = |changes: &[(&str, Value)]| {
        let process = [&[("/spec/runtimeClassName", Value::Null)][..], changes].concat();
        standard.violation(&PodView::of(&pod(&process)).unwrap())
    };
    let [user, group, more, volumes] = ["runAsUser", "runAsGroup", "supplementalGroups", "fsGroup"]
        .map(|field| format!("/spec/securityContext/{field}"));
    let good = [(user.as_str(), json!(100_000)), (group.as_str(), json!(100_000))];
    assert_eq!(judged(&good), None);
    assert_eq!(judged(&[&good[..], &[(volumes.as_str(), json!(100_001))]].concat()), None);
    assert!(judged(&[]).is_some() && judged(&good[..1]).is_some(), "it would have those of root");
    let own = format!("{OWN}/runAsUser");
    let escalates = format!("{OWN}/allowPrivilegeEscalation");
    for (pointer, value) in [
        (&user, json!(0)),
        (&user, json!(1000)),
        (&own, json!(0)),
        (&group, json!(998)),
        (&more, json!([100_000, 998])),
        (&volumes, json!(6)),
        (&escalates, json!(true)),
    ] {
        let words = judged(&[&good[..], &[(pointer.as_str(), value.clone())]].concat());
        let words = words.unwrap_or_default();
        assert!(
            words.contains("container \"a\" must set securityContext.runAsUser"),
            "{pointer} {value}: {words}"
        );
    }
    let containers = pod(&[]);
    assert_eq!(standard.violation(&PodView::of(&containers).unwrap()), None, "it is a container");
}

#[test]
fn templates_are_judged_as_the_pods_that_they_make() {
    let annotation = "container.apparmor.security.beta.kubernetes.io/a";
    let template = json!({
        "metadata": { "annotations": { annotation: "unconfined" } },
        "spec": { "runtimeClassName": "docker", "containers": [{ "name": "a" }, { "name": "b" }] },
    });
    let job = json!({ "spec": { "template": template } });
    for (api_version, kind, body) in [
        ("apps/v1", "Deployment", job.clone()),
        ("batch/v1", "CronJob", json!({ "spec": { "jobTemplate": job } })),
    ] {
        let object = object(api_version, kind, body);
        let expected = format!(
            "forbidden AppArmor profile (annotation must not set AppArmor profile type to {:?})",
            format!("{annotation}=\"unconfined\"")
        );
        assert_eq!(violation(Level::Baseline, &object), Some(expected), "{kind}");
        let restricted = violation(Level::Restricted, &object).unwrap();
        assert!(restricted.contains("containers \"a\", \"b\" must set"), "{restricted}");
    }
    let service = json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": "web" } });
    assert!(PodView::of(&Object::from_value(service).unwrap()).is_none());
}

#[test]
fn the_restricted_level_allows_image_volumes_and_the_other_sources_of_kubernetes() {
    let allowed = [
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
    let judged = |volume: Value| violation(Level::Restricted, &pod(&[("/spec/volumes/-", volume)]));
    for source in allowed {
        assert_eq!(judged(json!({ "name": "v", source: {} })), None, "{source}");
        assert!(judged(json!({ "name": "v", source: {}, "hostPath": {} })).is_some(), "{source}");
    }
}
