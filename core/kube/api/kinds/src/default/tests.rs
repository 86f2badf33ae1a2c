use crate::tests::manifest;
use quorate_resources::Object;
use serde_json::{Value, json};

fn defaulted(value: Value) -> Object {
    let mut object = Object::from_value(value).unwrap();
    let registry = crate::registry();
    let info = registry.resolve(&object.api_version, &object.kind).unwrap();
    (info.default)(&mut object);
    let once = object.clone();
    (info.default)(&mut object);
    assert_eq!(object, once, "defaults are idempotent");
    (info.check)(&object).unwrap();
    object
}

fn with_spec(kind: &str, spec: Value) -> Object {
    defaulted(manifest(kind, spec))
}

fn get<'o>(object: &'o Object, pointer: &str) -> &'o Value {
    object.pointer(pointer).unwrap_or(&Value::Null)
}

fn metadata() -> Value {
    json!({ "name": "web", "namespace": "shop" })
}

#[test]
fn a_pod_gets_the_defaults_of_kubernetes() {
    let spec = json!({
        "containers": [{ "name": "a", "image": "web", "ports": [{ "containerPort": 80 }],
            "readinessProbe": { "httpGet": { "port": 80 } },
            "env": [{ "name": "IP", "valueFrom": { "fieldRef": { "fieldPath": "status.podIP" } } }],
            "resources": { "limits": { "cpu": "1", "memory": "1Gi" }, "requests": { "cpu": "250m" } } },
          { "name": "b", "image": "host:5000/web:1.2", "imagePullPolicy": "Never" }],
        "volumes": [{ "name": "v", "configMap": { "name": "c" } }] });
    let pod = with_spec("Pod", spec);
    for (pointer, expected) in [
        ("/spec/restartPolicy", json!("Always")),
        ("/spec/terminationGracePeriodSeconds", json!(30)),
        ("/spec/dnsPolicy", json!("ClusterFirst")),
        ("/spec/schedulerName", json!("default-scheduler")),
        ("/spec/containers/0/imagePullPolicy", json!("Always")),
        ("/spec/containers/0/terminationMessagePath", json!("/dev/termination-log")),
        ("/spec/containers/0/ports/0/protocol", json!("TCP")),
        ("/spec/containers/0/readinessProbe/timeoutSeconds", json!(1)),
        ("/spec/containers/0/readinessProbe/periodSeconds", json!(10)),
        ("/spec/containers/0/readinessProbe/successThreshold", json!(1)),
        ("/spec/containers/0/readinessProbe/failureThreshold", json!(3)),
        ("/spec/containers/0/readinessProbe/httpGet/path", json!("/")),
        ("/spec/containers/0/readinessProbe/httpGet/scheme", json!("HTTP")),
        ("/spec/containers/0/env/0/valueFrom/fieldRef/apiVersion", json!("v1")),
        ("/spec/containers/0/resources/requests", json!({ "cpu": "250m", "memory": "1Gi" })),
        ("/spec/containers/1/imagePullPolicy", json!("Never")),
        ("/spec/volumes/0/configMap/defaultMode", json!(420)),
        ("/status/phase", json!("Pending")),
    ] {
        assert_eq!(get(&pod, pointer), &expected, "{pointer}");
    }
}

#[test]
fn the_pull_policy_follows_the_tag() {
    for (image, policy) in [
        ("web", "Always"),
        ("web:latest", "Always"),
        ("web:1", "IfNotPresent"),
        ("host:5000/web", "Always"),
        ("web@sha256:00", "IfNotPresent"),
    ] {
        let pod = with_spec("Pod", json!({ "containers": [{ "name": "a", "image": image }] }));
        assert_eq!(get(&pod, "/spec/containers/0/imagePullPolicy"), policy, "{image}");
    }
}

#[test]
fn a_deployment_and_its_template_are_filled_in() {
    let spec = json!({ "selector": { "matchLabels": { "a": "b" } }, "template": {
            "metadata": { "labels": { "a": "b" } }, "spec": { "containers": [{ "name": "a" }] } } });
    let deployment = with_spec("Deployment", spec);
    assert_eq!(get(&deployment, "/spec/replicas"), 1);
    assert_eq!(get(&deployment, "/spec/revisionHistoryLimit"), 10);
    assert_eq!(get(&deployment, "/spec/progressDeadlineSeconds"), 600);
    let rolling = json!({ "type": "RollingUpdate", "rollingUpdate": { "maxSurge": "25%", "maxUnavailable": "25%" } });
    assert_eq!(get(&deployment, "/spec/strategy"), &rolling);
    assert_eq!(get(&deployment, "/spec/template/spec/restartPolicy"), "Always");
}

#[test]
fn defaults_do_not_override_set_fields() {
    let spec = json!({ "replicas": 0, "strategy": { "type": "Recreate" },
            "selector": {}, "template": { "spec": { "containers": [], "terminationGracePeriodSeconds": 0 } } });
    let deployment = with_spec("Deployment", spec);
    assert_eq!(get(&deployment, "/spec/replicas"), 0);
    assert_eq!(get(&deployment, "/spec/strategy"), &json!({ "type": "Recreate" }));
    assert_eq!(get(&deployment, "/spec/template/spec/terminationGracePeriodSeconds"), 0);
}

#[test]
fn a_service_targets_the_port_it_offers() {
    let spec =
        json!({ "ports": [{ "port": 80 }, { "name": "x", "port": 81, "targetPort": "http" }] });
    let service = with_spec("Service", spec);
    assert_eq!(get(&service, "/spec/type"), "ClusterIP");
    assert_eq!(get(&service, "/spec/sessionAffinity"), "None");
    assert_eq!(
        get(&service, "/spec/ports/0"),
        &json!({ "port": 80, "protocol": "TCP", "targetPort": 80 })
    );
    assert_eq!(get(&service, "/spec/ports/1/targetPort"), "http");
}

#[test]
fn plain_secret_data_is_encoded() {
    let secret = defaulted(json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata(),
        "data": { "a": "YQ==" }, "stringData": { "b": "hi" } }));
    assert_eq!(get(&secret, "/data"), &json!({ "a": "YQ==", "b": "aGk=" }));
    assert!(!secret.body.contains_key("stringData"));
}

#[test]
fn a_job_selects_the_pods_of_its_own() {
    let mut metadata = metadata();
    metadata["uid"] = json!("u1");
    let template = json!({ "spec": { "restartPolicy": "Never", "containers": [{ "name": "a" }] } });
    let job = |spec: Value| {
        defaulted(json!({ "apiVersion": "batch/v1", "kind": "Job", "metadata": metadata,
            "spec": spec }))
    };
    let plain = job(json!({ "template": template }));
    for (pointer, expected) in [
        ("/spec/completions", json!(1)),
        ("/spec/parallelism", json!(1)),
        ("/spec/backoffLimit", json!(6)),
        ("/spec/completionMode", json!("NonIndexed")),
        ("/spec/suspend", json!(false)),
        ("/spec/selector/matchLabels/batch.kubernetes.io~1controller-uid", json!("u1")),
        ("/spec/template/metadata/labels/batch.kubernetes.io~1job-name", json!("web")),
    ] {
        assert_eq!(get(&plain, pointer), &expected, "{pointer}");
    }
    let queue = job(json!({ "parallelism": 3, "template": template }));
    assert_eq!(get(&queue, "/spec/completions"), &Value::Null, "a work queue has none");
    let manual = job(json!({ "manualSelector": true, "template": template }));
    assert_eq!(get(&manual, "/spec/selector"), &Value::Null);
}

#[test]
fn a_job_without_labels_has_those_of_its_template() {
    let labels = |own: Value| {
        let template =
            json!({ "metadata": { "labels": { "app": "web" } }, "spec": { "containers": [] } });
        let metadata = json!({ "name": "web", "namespace": "shop", "uid": "u1", "labels": own });
        let job = defaulted(json!({ "apiVersion": "batch/v1", "kind": "Job", "metadata": metadata,
            "spec": { "template": template } }));
        json!(job.metadata.labels)
    };
    assert_eq!(labels(json!({ "tier": "front" })), json!({ "tier": "front" }));
    assert_eq!(
        labels(json!({})),
        json!({ "app": "web", "controller-uid": "u1", "job-name": "web",
        "batch.kubernetes.io/controller-uid": "u1", "batch.kubernetes.io/job-name": "web" })
    );
}

#[test]
fn limits_of_containers_follow_from_each_other() {
    let spec = json!({ "limits": [{ "type": "Container", "max": { "cpu": "2" }, "min": { "memory": "1Mi" } }] });
    let range = with_spec("LimitRange", spec);
    let limit = get(&range, "/spec/limits/0");
    assert_eq!(limit["default"], json!({ "cpu": "2" }));
    assert_eq!(limit["defaultRequest"], json!({ "cpu": "2", "memory": "1Mi" }));
}

#[test]
fn new_objects_get_an_initial_status() {
    for (version, kind, status) in [
        ("apps/v1", "Deployment", json!({})),
        ("apps/v1", "ReplicaSet", json!({ "replicas": 0 })),
        ("apps/v1", "StatefulSet", json!({ "replicas": 0, "availableReplicas": 0 })),
        ("batch/v1", "Job", json!({})),
        ("v1", "Node", json!({})),
        ("v1", "Service", json!({ "loadBalancer": {} })),
    ] {
        let object =
            defaulted(json!({ "apiVersion": version, "kind": kind, "metadata": metadata() }));
        assert_eq!(get(&object, "/status"), &status, "{kind}");
    }
}

/// Every field with a default, set to an empty value as Helm charts render it.
#[test]
fn an_empty_value_gets_the_default_of_a_missing_one() {
    let container = json!({ "name": "a", "image": "a:1", "imagePullPolicy": "",
        "terminationMessagePath": "", "terminationMessagePolicy": "",
        "ports": [{ "containerPort": 80, "protocol": "" }],
        "readinessProbe": { "periodSeconds": 0, "timeoutSeconds": 0, "successThreshold": 0,
            "failureThreshold": 0, "httpGet": { "port": 80, "path": "", "scheme": "" } },
        "env": [{ "name": "A", "valueFrom": { "fieldRef": { "fieldPath": "x", "apiVersion": "" } } }] });
    let pod = json!({ "restartPolicy": "", "dnsPolicy": "", "schedulerName": "",
        "containers": [container], "volumes": [{ "name": "v", "emptyDir": null }, { "name": "w" }] });
    let pod = with_spec("Pod", pod);
    assert_eq!(get(&pod, "/spec/restartPolicy"), "Always");
    assert_eq!(get(&pod, "/spec/dnsPolicy"), "ClusterFirst");
    assert_eq!(get(&pod, "/spec/schedulerName"), "default-scheduler");
    assert_eq!(get(&pod, "/spec/containers/0/imagePullPolicy"), "IfNotPresent");
    assert_eq!(get(&pod, "/spec/containers/0/terminationMessagePath"), "/dev/termination-log");
    assert_eq!(get(&pod, "/spec/containers/0/terminationMessagePolicy"), "File");
    assert_eq!(get(&pod, "/spec/containers/0/ports/0/protocol"), "TCP");
    assert_eq!(get(&pod, "/spec/containers/0/readinessProbe/periodSeconds"), 10);
    assert_eq!(get(&pod, "/spec/containers/0/readinessProbe/timeoutSeconds"), 1);
    assert_eq!(get(&pod, "/spec/containers/0/readinessProbe/successThreshold"), 1);
    assert_eq!(get(&pod, "/spec/containers/0/readinessProbe/failureThreshold"), 3);
    assert_eq!(get(&pod, "/spec/containers/0/readinessProbe/httpGet/path"), "/");
    assert_eq!(get(&pod, "/spec/containers/0/readinessProbe/httpGet/scheme"), "HTTP");
    assert_eq!(get(&pod, "/spec/containers/0/env/0/valueFrom/fieldRef/apiVersion"), "v1");
    assert_eq!(get(&pod, "/spec/volumes/0/emptyDir"), &json!({}));
    assert_eq!(get(&pod, "/spec/volumes/1/emptyDir"), &json!({}));

    let spec = json!({ "type": "", "sessionAffinity": "",
        "ports": [{ "port": 80, "protocol": "", "targetPort": 0 }, { "port": 81, "targetPort": "" }] });
    let service = with_spec("Service", spec);
    assert_eq!(get(&service, "/spec/type"), "ClusterIP");
    assert_eq!(get(&service, "/spec/sessionAffinity"), "None");
    assert_eq!(get(&service, "/spec/ports/0/protocol"), "TCP");
    assert_eq!(get(&service, "/spec/ports/0/targetPort"), 80);
    assert_eq!(get(&service, "/spec/ports/1/targetPort"), 81);

    let deployment = with_spec("Deployment", json!({ "strategy": { "type": "" } }));
    assert_eq!(get(&deployment, "/spec/strategy/type"), "RollingUpdate");

    let spec = json!({ "podManagementPolicy": "", "updateStrategy": { "type": "" },
        "persistentVolumeClaimRetentionPolicy": { "whenScaled": "" } });
    let set = with_spec("StatefulSet", spec);
    assert_eq!(get(&set, "/spec/podManagementPolicy"), "OrderedReady");
    assert_eq!(get(&set, "/spec/updateStrategy/type"), "RollingUpdate");
    assert_eq!(get(&set, "/spec/persistentVolumeClaimRetentionPolicy/whenScaled"), "Retain");

    let cron = with_spec("CronJob", json!({ "concurrencyPolicy": "" }));
    assert_eq!(get(&cron, "/spec/concurrencyPolicy"), "Allow");

    let volume = with_spec(
        "PersistentVolume",
        json!({ "persistentVolumeReclaimPolicy": "", "rbd": { "pool": "" } }),
    );
    assert_eq!(get(&volume, "/spec/persistentVolumeReclaimPolicy"), "Retain");
    assert_eq!(get(&volume, "/spec/rbd/pool"), "rbd");
    let secret =
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata(), "type": "" });
    assert_eq!(get(&defaulted(secret), "/type"), "Opaque");
}

#[test]
fn a_zero_that_is_a_value_stays() {
    let spec = json!({
        "terminationGracePeriodSeconds": 0, "enableServiceLinks": false, "containers": [],
        "volumes": [{ "name": "v", "secret": { "secretName": "s", "defaultMode": 0 } }] });
    let pod = with_spec("Pod", spec);
    assert_eq!(get(&pod, "/spec/terminationGracePeriodSeconds"), 0);
    assert_eq!(get(&pod, "/spec/enableServiceLinks"), false);
    assert_eq!(get(&pod, "/spec/volumes/0/secret/defaultMode"), 0);
    assert_eq!(get(&pod, "/spec/volumes/0/emptyDir"), &Value::Null);
}

#[test]
fn a_new_pod_gets_what_follows_from_its_metadata() {
    let term = json!({ "maxSkew": 1, "topologyKey": "a", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {}, "matchLabelKeys": ["app", "none"] });
    let mut pod = json!({ "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": "a", "uid": "u", "labels": { "app": "web" }, "creationTimestamp": "2026-01-01T00:00:00Z",
            "annotations": { "container.apparmor.security.beta.kubernetes.io/a": "unconfined" } },
        "spec": { "schedulingGates": [{ "name": "a" }], "topologySpreadConstraints": [term],
            "containers": [{ "name": "a" }] } });
    let new = defaulted(pod.clone());
    pod["metadata"]["resourceVersion"] = json!("7");
    let stored = defaulted(pod);
    for (pointer, expected) in [
        ("/status/conditions/0/reason", json!("SchedulingGated")),
        ("/spec/containers/0/securityContext/appArmorProfile/type", json!("Unconfined")),
        (
            "/spec/topologySpreadConstraints/0/labelSelector/matchExpressions",
            json!([{ "key": "app", "operator": "In", "values": ["web"] }]),
        ),
    ] {
        assert_eq!((get(&new, pointer), get(&stored, pointer)), (&expected, &Value::Null));
    }
}

#[test]
fn a_pod_with_limits_requests_what_its_containers_do() {
    let container =
        json!({ "name": "a", "resources": { "requests": { "memory": "1G", "cpu": "100u" } } });
    let spec = json!({
        "resources": { "limits": { "cpu": "1", "hugepages-2Mi": "2Mi" } }, "containers": [container, container] });
    let pod = with_spec("Pod", spec);
    let expected = json!({ "cpu": "2m", "memory": "2000000000", "hugepages-2Mi": "2Mi" });
    assert_eq!(get(&pod, "/spec/resources/requests"), &expected);
}

#[test]
fn gated_fields_are_dropped_unless_they_have_an_effect() {
    let container = |signal: &str| json!({ "name": "a", "lifecycle": { "stopSignal": signal } });
    let sources = json!([{ "clusterTrustBundle": { "name": "a", "path": "a" } }]);
    let spec = json!({ "volumes": [{ "name": "v", "projected": { "sources": sources } }],
        "containers": [container("SIGINT"), container("soft")] });
    let pod = with_spec("Pod", spec);
    for (pointer, expected) in [
        ("/spec/volumes/0/projected/sources/0/clusterTrustBundle", Value::Null),
        ("/spec/containers/0/lifecycle/stopSignal", json!("SIGINT")),
        ("/spec/containers/1/lifecycle", Value::Null),
    ] {
        assert_eq!(get(&pod, pointer), &expected, "{pointer}");
    }
}

#[test]
fn image_volumes_and_variables_from_files_get_their_defaults() {
    let volume = |reference: &str| json!({ "name": "v", "image": { "reference": reference } });
    let file = json!({ "fileKeyRef": { "volumeName": "v", "path": "env", "key": "A" } });
    let spec = json!({ "volumes": [volume("model"), volume("model:1")],
        "containers": [{ "name": "a", "env": [{ "name": "A", "valueFrom": file }] }] });
    let pod = with_spec("Pod", spec);
    for (pointer, expected) in [
        ("/spec/volumes/0/image/pullPolicy", json!("Always")),
        ("/spec/volumes/1/image/pullPolicy", json!("IfNotPresent")),
        ("/spec/containers/0/env/0/valueFrom/fileKeyRef/optional", json!(false)),
    ] {
        assert_eq!(get(&pod, pointer), &expected, "{pointer}");
    }
}

#[test]
fn a_job_made_from_the_output_of_another_selects_its_own_pods() {
    let labels = json!({ "app": "web", "batch.kubernetes.io/controller-uid": "old",
        "controller-uid": "old", "batch.kubernetes.io/job-name": "before", "job-name": "before" });
    let job = defaulted(json!({ "apiVersion": "batch/v1", "kind": "Job",
        "metadata": { "name": "web", "namespace": "shop", "uid": "new" }, "spec": {
            "selector": { "matchLabels": { "batch.kubernetes.io/controller-uid": "old" } },
            "template": { "metadata": { "labels": labels }, "spec": { "containers": [] } } } }));
    let selected = get(&job, "/spec/selector/matchLabels/batch.kubernetes.io~1controller-uid");
    assert_eq!(selected, "new");
    let labels = get(&job, "/spec/template/metadata/labels");
    assert_eq!((&labels["app"], &labels["job-name"]), (&json!("web"), &json!("web")));
    assert_eq!(labels["controller-uid"], "new");
}

#[test]
fn requests_are_not_defaulted_in_templates() {
    let (limits, yes) = (json!({ "memory": "64Mi" }), json!(true));
    let spec = json!({ "containers": [{ "name": "a", "image": "a:1", "resources": { "limits": limits } }] });
    for (kind, place) in [("Deployment", "/spec/template/spec"), ("Pod", "/spec")] {
        let own =
            if kind == "Pod" { spec.clone() } else { json!({ "template": { "spec": spec } }) };
        let object = with_spec(kind, own);
        let requests = get(&object, &format!("{place}/containers/0/resources/requests"));
        let links = get(&object, &format!("{place}/enableServiceLinks"));
        let expected = if kind == "Pod" { (&limits, &yes) } else { (&Value::Null, &Value::Null) };
        assert_eq!((requests, links), expected, "{kind}");
    }
}

#[test]
fn a_headless_service_has_none_in_both_fields() {
    let service = with_spec("Service", json!({ "clusterIP": "None", "ports": [{ "port": 80 }] }));
    assert_eq!(get(&service, "/spec/clusterIPs"), &json!(["None"]));
}

#[test]
fn host_network_defaults_host_ports() {
    let spec = json!({ "hostNetwork": true, "containers": [
        { "name": "a", "image": "a:1", "ports": [{ "containerPort": 80 }] }] });
    let template = json!({ "template": { "spec": spec } });
    let pod = with_spec("Pod", spec);
    assert_eq!(get(&pod, "/spec/containers/0/ports/0/hostPort"), &json!(80));
    let set = with_spec("DaemonSet", template);
    let port = "/spec/template/spec/containers/0/ports/0/hostPort";
    assert_eq!(get(&set, port), &Value::Null, "a template has none");
}
