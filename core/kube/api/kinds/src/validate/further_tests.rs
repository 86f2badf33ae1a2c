//! Tests for jobs, daemon sets, stateful sets, storage, and the kinds that restrict pods.

use super::tests::{Part, changed, expect, faults, paths};
use crate::tests::manifest;
use quorate_resources::FieldReason::{
    self, Forbidden, Immutable, Invalid, NotFound, NotSupported, Required,
};
use serde_json::{Value, json};

fn pod_template(policy: &str) -> Value {
    json!({ "metadata": { "labels": { "app": "web" } }, "spec": {
        "restartPolicy": policy,
        "containers": [{ "name": "web", "image": "web:1",
            "volumeMounts": [{ "name": "data", "mountPath": "/data" }] }],
        "volumes": [{ "name": "data", "emptyDir": {} }] } })
}

fn good(kind: &str) -> Value {
    let selector = json!({ "matchLabels": { "app": "web" } });
    let (modes, size) = (json!(["ReadWriteOnce"]), json!({ "storage": "1Gi" }));
    let claim = json!({ "accessModes": modes, "resources": { "requests": size } });
    let spec = match kind {
        "Job" => json!({ "template": pod_template("Never") }),
        "CronJob" => json!({ "schedule": "@hourly",
            "jobTemplate": { "spec": { "template": pod_template("OnFailure") } } }),
        "DaemonSet" => json!({ "selector": selector, "template": pod_template("Always") }),
        "StatefulSet" => {
            let mut template = pod_template("Always");
            template["spec"].as_object_mut().unwrap().remove("volumes");
            json!({ "selector": selector, "template": template, "serviceName": "web",
                "volumeClaimTemplates": [{ "metadata": { "name": "data" }, "spec": claim }] })
        }
        "PodDisruptionBudget" => json!({ "minAvailable": 1, "selector": selector }),
        "HorizontalPodAutoscaler" => json!({ "maxReplicas": 3, "behavior": { "scaleDown": {} },
            "scaleTargetRef": { "kind": "Deployment", "name": "web", "apiVersion": "apps/v1" } }),
        "ResourceQuota" => json!({ "hard": { "pods": "3" } }),
        "LimitRange" => json!({ "limits": [
            { "type": "Container", "max": { "cpu": "2" }, "min": { "cpu": "1" } }] }),
        "PersistentVolumeClaim" => claim,
        "PersistentVolume" => {
            json!({ "accessModes": modes, "capacity": size, "hostPath": { "path": "/data" } })
        }
        other => panic!("{other}"),
    };
    changed(manifest(kind, spec), "metadata.uid", json!("u"))
}

const KINDS: &[&str] = &[
    "Job",
    "CronJob",
    "DaemonSet",
    "StatefulSet",
    "PodDisruptionBudget",
    "HorizontalPodAutoscaler",
    "ResourceQuota",
    "LimitRange",
    "PersistentVolumeClaim",
    "PersistentVolume",
];

/// The valid object of a kind, with one field of its spec changed.
fn with(kind: &str, field: &str, value: Value) -> Value {
    changed(good(kind), &format!("spec.{field}"), value)
}

#[test]
fn good_objects_have_no_faults() {
    for kind in KINDS {
        assert_eq!(faults(good(kind), None), [], "{kind}");
        assert_eq!(faults(good(kind), Some(good(kind))), [], "{kind}");
    }
}

#[test]
fn the_group_of_a_data_source_is_checked_only_in_a_new_claim() {
    let claim = |group: &str| {
        let source = json!({ "apiGroup": group, "kind": "Backup", "name": "a" });
        with("PersistentVolumeClaim", "dataSourceRef", source)
    };
    expect(claim("Not valid!"), None, ("spec.dataSource.apiGroup", Invalid));
    assert_eq!(paths(claim("Not valid!"), Some(claim("example.com"))), ["spec"]);
}

#[test]
fn every_rule_names_its_field() {
    let job = Part::of(good("Job"), "spec.");
    job.refuses("parallelism", json!(-1), Invalid);
    job.refuses("completionMode", json!("Odd"), NotSupported);
    job.refuses("template.spec.restartPolicy", json!("Always"), Required);
    job.refuses("template.spec.restartPolicy", json!("Sometimes"), NotSupported);
    job.refuses("backoffLimitPerIndex", json!(1), Invalid);
    let policy = json!({ "rules": [{ "action": "Run", "onExitCodes": { "operator": "In", "values": [1] } }] });
    job.refuses_at("podFailurePolicy", policy, "podFailurePolicy.rules[0].action", NotSupported);
    let reported = "podFailurePolicy.rules[0].onExitCodes.values[0]";
    let policy = json!({ "rules": [{ "action": "Ignore", "onExitCodes": { "operator": "In", "values": [0] } }] });
    job.refuses_at("podFailurePolicy", policy, reported, Invalid);
    let policy = json!({ "rules": [{ "action": "Ignore" }] });
    job.refuses_at("podFailurePolicy", policy, "podFailurePolicy.rules[0]", Invalid);

    let cron = Part::of(good("CronJob"), "spec.");
    cron.refuses("schedule", json!("* *"), Invalid);
    cron.refuses("timeZone", json!("Mars/Base"), Invalid);
    cron.refuses("concurrencyPolicy", json!("Maybe"), NotSupported);
    cron.refuses("jobTemplate.spec.parallelism", json!(-1), Invalid);

    let daemons = Part::of(good("DaemonSet"), "spec.");
    let reported = "updateStrategy.rollingUpdate.maxUnavailable";
    let strategy = json!({ "rollingUpdate": { "maxUnavailable": 0 } });
    daemons.refuses_at("updateStrategy", strategy, reported, Invalid);
    let reported = "updateStrategy.rollingUpdate.maxSurge";
    let strategy = json!({ "rollingUpdate": { "maxSurge": 1 } });
    daemons.refuses_at("updateStrategy", strategy, reported, Invalid);
    let reported = "template.metadata.labels";
    daemons.refuses_at("template.metadata.labels.app", json!("db"), reported, Invalid);

    let set = Part::of(good("StatefulSet"), "spec.");
    set.refuses("replicas", json!(-1), Invalid);
    set.refuses("podManagementPolicy", json!("Random"), NotSupported);
    let strategy = json!({ "rollingUpdate": { "partition": -1 } });
    set.refuses_at("updateStrategy", strategy, "updateStrategy.rollingUpdate.partition", Invalid);
    let reported = "template.spec.containers[0].volumeMounts[0].name";
    set.refuses_at("volumeClaimTemplates[0].metadata.name", json!("other"), reported, NotFound);
    set.refuses("volumeClaimTemplates[0].spec.accessModes", json!([]), Required);

    let budget = Part::of(good("PodDisruptionBudget"), "");
    budget.refuses_at("spec.maxUnavailable", json!(1), "spec", Invalid);
    budget.refuses("spec.minAvailable", json!("many"), Invalid);
    budget.refuses("spec.minAvailable", json!("120%"), Invalid);

    let scaler = Part::of(good("HorizontalPodAutoscaler"), "spec.");
    scaler.refuses("maxReplicas", json!(0), Invalid);
    scaler.refuses_at("minReplicas", json!(4), "maxReplicas", Invalid);
    scaler.refuses("minReplicas", json!(-1), Invalid);
    scaler.refuses("minReplicas", json!(0), Invalid);
    scaler.refuses("scaleTargetRef.name", json!(""), Required);
    scaler.refuses_at("metrics", json!([{ "type": "Resource" }]), "metrics[0].resource", Required);
    let reported = "metrics[0].resource.target.averageUtilization";
    let metrics = json!([{ "type": "Resource", "resource": { "name": "cpu", "target": { "type": "Utilization" } } }]);
    scaler.refuses_at("metrics", metrics, reported, Required);
    scaler.refuses("behavior.scaleDown.stabilizationWindowSeconds", json!(4000), Invalid);

    let quota = Part::of(good("ResourceQuota"), "spec.");
    quota.refuses("hard[pods]", json!("-1"), Invalid);
    quota.refuses("hard[pod]", json!("1"), Invalid);
    quota.refuses("scopes", json!(["Sometimes"]), Invalid);

    let range = Part::of(good("LimitRange"), "spec.");
    range.refuses("limits[0].min[cpu]", json!("3"), Invalid);

    let claim = Part::of(good("PersistentVolumeClaim"), "spec.");
    claim.refuses_at("resources.requests", json!({}), "resources[storage]", Required);
    claim.refuses("accessModes", json!(["Some"]), NotSupported);

    let volume = Part::of(good("PersistentVolume"), "spec.");
    volume.refuses("local", json!({ "path": "/x" }), Forbidden);
}

#[test]
fn immutable_fields_cannot_be_updated() {
    let cases: Vec<(&str, &str, Value, &str, FieldReason)> = vec![
        ("Job", "completions", json!(2), "spec.completions", Immutable),
        ("Job", "template.spec.containers[0].image", json!("web:2"), "spec.template", Immutable),
        ("StatefulSet", "serviceName", json!("db"), "spec", Forbidden),
        ("StatefulSet", "podManagementPolicy", json!("Parallel"), "spec", Forbidden),
        ("PersistentVolumeClaim", "resources.requests.storage", json!("1Mi"), "spec", Forbidden),
        (
            "PersistentVolume",
            "hostPath.path",
            json!("/other"),
            "spec.persistentvolumesource",
            Forbidden,
        ),
    ];
    for (kind, field, value, path, reason) in cases {
        expect(with(kind, field, value), Some(good(kind)), (path, reason));
    }
    for (kind, field, value) in [
        ("Job", "backoffLimit", json!(3)),
        ("Job", "suspend", json!(true)),
        ("StatefulSet", "replicas", json!(5)),
        ("StatefulSet", "template.spec.containers[0].image", json!("web:2")),
        ("PersistentVolumeClaim", "volumeName", json!("v1")),
    ] {
        assert_eq!(faults(with(kind, field, value), Some(good(kind))), [], "{kind} {field}");
    }
}

#[test]
fn an_indexed_job_requires_completions() {
    let mut job = with("Job", "completionMode", json!("Indexed"));
    assert_eq!(faults(job.clone(), None), [], "one, if nothing is said");
    job["spec"]["parallelism"] = json!(2);
    expect(job, None, ("spec.completions", Required));
}

#[test]
fn scheduling_fields_of_an_unstarted_suspended_job_are_mutable() {
    let suspended = |label: &str| {
        let mut job = with("Job", "suspend", json!(true));
        job["spec"]["template"]["spec"]["nodeSelector"] = json!({ "zone": label });
        job
    };
    assert_eq!(faults(suspended("b"), Some(suspended("a"))), []);
    let mut begun = suspended("a");
    begun["status"] = json!({ "startTime": "2026-01-01T00:00:00Z" });
    assert_eq!(faults(suspended("b"), Some(begun))[0].path, "spec.template");
}

#[test]
fn system_priorities_are_reserved() {
    let class = |name: &str, value: i64| {
        faults(
            json!({ "apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass",
                "metadata": { "name": name }, "value": value }),
            None,
        )
    };
    assert_eq!(class("high", 1000), []);
    assert_eq!(class("high", 1_000_000_001)[0].path, "value");
    assert_eq!(class("system-mine", 5)[0].path, "metadata.name");
    assert_eq!(class("system-node-critical", 2_000_001_000), []);
}
