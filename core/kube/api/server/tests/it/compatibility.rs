//! Input that users already have: manifests rendered from charts, scripts that search the output, objects
//! that the server itself has returned.

use crate::approval::{ALICE, signing_request};
use crate::client::{
    APPLY, Client, DEFINITIONS, DEPLOYMENTS, JSON, MAPS, MERGE, PODS, assert_refused, map, read,
};
use crate::corpus::path;
use serde_json::{Value, json};

/// The fields that a valid object of a kind needs besides its metadata.
fn body(kind: &str) -> Value {
    let selector = json!({ "matchLabels": { "app": "web" } });
    let pod = json!({ "containers": [{ "name": "web", "image": "web:1" }] });
    let template = json!({ "metadata": { "labels": { "app": "web" } }, "spec": pod });
    let mut job = json!({ "template": template });
    job["template"]["spec"]["restartPolicy"] = json!("Never");
    let workload = json!({ "spec": { "replicas": 0, "selector": selector, "template": template } });
    let role =
        json!({ "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view" });
    let rule = json!({ "operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"],
        "resources": ["none"] });
    let hooks = json!({ "webhooks": [{ "name": "a.example.com", "sideEffects": "None",
        "admissionReviewVersions": ["v1"], "clientConfig": { "url": "https://127.0.0.1:1/" },
        "rules": [rule] }] });
    match kind {
        "CertificateSigningRequest" => signing_request("a", ALICE),
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" => hooks,
        "MutatingAdmissionPolicy" => json!({ "spec": {
            "matchConstraints": { "resourceRules": [rule] }, "reinvocationPolicy": "Never",
            "mutations": [{ "patchType": "ApplyConfiguration", "applyConfiguration": { "expression": "Object{}" } }] } }),
        "MutatingAdmissionPolicyBinding" => json!({ "spec": { "policyName": "a" } }),
        "ValidatingAdmissionPolicy" => json!({ "spec": {
            "matchConstraints": { "resourceRules": [rule] }, "validations": [{ "expression": "true" }] } }),
        "ValidatingAdmissionPolicyBinding" => {
            json!({ "spec": { "policyName": "a", "validationActions": ["Deny"] } })
        }
        "APIService" => json!({ "spec": { "group": "example.com", "version": "v1",
            "groupPriorityMinimum": 100, "versionPriority": 100 } }),
        "ClusterRoleBinding" | "RoleBinding" => json!({ "roleRef": role }),
        "ControllerRevision" => json!({ "revision": 1, "data": { "a": 1 } }),
        "CronJob" => json!({ "spec": { "schedule": "@yearly", "jobTemplate": { "spec": job } } }),
        "CustomResourceDefinition" => json!({ "spec": definition()["spec"] }),
        "CSIStorageCapacity" => json!({ "storageClassName": "disk", "capacity": "1Gi" }),
        "CSIDriver" => json!({ "spec": { "tokenRequests": [{ "audience": "" }] } }),
        "CSINode" => json!({ "spec": { "drivers": [] } }),
        "VolumeAttachment" => json!({ "spec": { "attacher": "example.com", "nodeName": "n1",
            "source": { "persistentVolumeName": "v" } } }),
        "FlowSchema" => json!({ "spec": { "priorityLevelConfiguration": { "name": "exempt" } } }),
        "PriorityLevelConfiguration" => json!({ "spec": { "type": "Limited",
            "limited": { "limitResponse": { "type": "Reject" } } } }),
        "DeviceClass" | "ResourceClaim" => json!({ "spec": {} }),
        "ResourceClaimTemplate" => json!({ "spec": { "spec": {} } }),
        "ResourceSlice" => json!({ "spec": { "driver": "example.com", "allNodes": true,
            "pool": { "name": "a", "generation": 1, "resourceSliceCount": 1 } } }),
        "IPAddress" => json!({ "spec": { "parentRef": { "resource": "services", "name": "a" } } }),
        "ServiceCIDR" => json!({ "spec": { "cidrs": ["192.0.2.0/24"] } }),
        "VolumeAttributesClass" => {
            json!({ "driverName": "example.com", "parameters": { "a": "b" } })
        }
        "DaemonSet" => json!({ "spec": { "selector": selector, "template": template } }),
        "Deployment" | "ReplicaSet" | "StatefulSet" => workload,
        "EndpointSlice" => json!({ "addressType": "IPv4", "endpoints": [] }),
        "Event" => json!({ "involvedObject": { "kind": "Pod", "name": "a" }, "reason": "Tested" }),
        "HorizontalPodAutoscaler" => json!({ "spec": { "maxReplicas": 2, "scaleTargetRef": {
            "apiVersion": "apps/v1", "kind": "Deployment", "name": "web" } } }),
        "Ingress" => json!({ "spec": { "defaultBackend": { "service": {
            "name": "web", "port": { "number": 80 } } } } }),
        "IngressClass" => json!({ "spec": { "controller": "example.com/ingress" } }),
        "Job" => json!({ "spec": job }),
        "LimitRange" => {
            json!({ "spec": { "limits": [{ "type": "Container", "default": { "cpu": "1" } }] } })
        }
        "NetworkPolicy" => json!({ "spec": { "podSelector": {} } }),
        "PersistentVolume" => json!({ "spec": { "capacity": { "storage": "1Gi" },
            "accessModes": ["ReadWriteOnce"], "hostPath": { "path": "/srv" } } }),
        "PersistentVolumeClaim" => json!({ "spec": { "accessModes": ["ReadWriteOnce"],
            "resources": { "requests": { "storage": "1Gi" } } } }),
        "Pod" => json!({ "spec": pod }),
        "PodDisruptionBudget" => json!({ "spec": { "minAvailable": 1, "selector": selector } }),
        "PodTemplate" => json!({ "template": template }),
        "PriorityClass" => json!({ "value": 5 }),
        "ReplicationController" => json!({ "spec": { "replicas": 0, "template": template } }),
        "RuntimeClass" => json!({ "handler": "process" }),
        "Service" => json!({ "spec": { "ports": [{ "port": 80 }] } }),
        "StorageClass" => json!({ "provisioner": "example.com/disk" }),
        _ => json!({}),
    }
}

/// A valid object of a kind.
pub(crate) fn named(kind: &str, name: &str) -> Value {
    let mut object = body(kind);
    object["metadata"] = json!({ "name": name });
    object
}

/// A kind with two served versions, one of which is deprecated.
fn definition() -> Value {
    let schema = json!({ "openAPIV3Schema": { "type": "object",
        "x-kubernetes-preserve-unknown-fields": true } });
    json!({ "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "tools.example.com" }, "spec": {
            "group": "example.com", "scope": "Namespaced", "names": { "plural": "tools", "kind": "Tool" },
            "versions": [
                { "name": "v1", "served": true, "storage": true, "schema": schema },
                { "name": "v1beta1", "served": true, "storage": false, "deprecated": true, "schema": schema },
            ] } })
}

#[tokio::test]
async fn server_output_can_be_created_again_for_every_kind() {
    let (_world, mut client) = Client::with_world().await;
    for info in quorate_kinds::registry().kinds() {
        let path = path(info);
        // Some kinds determine the names of their objects.
        let name = match info.kind.as_str() {
            "APIService" => "v1.example.com",
            "CustomResourceDefinition" => "tools.example.com",
            "IPAddress" => "192.0.2.1",
            _ => "original",
        };
        client.create(&path, named(&info.kind, name)).await;
        let (_, mut output) = client.get(&format!("{path}/{name}")).await;
        if name != "original" {
            assert_eq!(client.delete(&format!("{path}/{name}")).await.0, 200);
        } else {
            output["metadata"]["name"] = json!("copy");
        }
        client.create(&path, output).await;
    }
}

/// Sends an object and returns the code and the warnings.
async fn warned(client: &mut Client, path: &str, object: &Value) -> (u16, Vec<String>) {
    let response = client.send("POST", path, &[JSON], object.to_string()).await;
    let texts = response.headers().get_all("warning").iter();
    let texts = texts.map(|text| String::from_utf8_lossy(text.as_bytes()).into_owned()).collect();
    (read(response).await.0, texts)
}

#[tokio::test]
async fn objects_with_warnings_are_accepted() {
    let (_world, mut client) = Client::with_world().await;
    let mut pod = named("Pod", "a");
    assert_eq!(warned(&mut client, PODS, &pod).await, (201, Vec::new()), "nothing to tell");
    pod["metadata"]["name"] = json!("b");
    pod["spec"]["containers"][0]["env"] =
        json!([{ "name": "MODE", "value": "1" }, { "name": "MODE", "value": "2" }]);
    pod["spec"]["securityContext"] = json!({ "fsGroupChangePolicy": "Always" });
    let (code, texts) = warned(&mut client, PODS, &pod).await;
    let [hides, ignored] = &texts[..] else { panic!("{texts:?}") };
    assert_eq!(code, 201);
    assert!(hides.contains("env[1]: hides previous definition of \\\"MODE\\\""), "{hides}");
    assert!(ignored.contains("fsGroupChangePolicy: accepted without effect"), "{ignored}");
}

#[tokio::test]
async fn only_the_update_that_sets_a_field_without_effect_is_warned() {
    let (_world, mut client) = Client::with_world().await;
    let deployment = named("Deployment", "web");
    assert_eq!(warned(&mut client, DEPLOYMENTS, &deployment).await, (201, Vec::new()));
    let path = format!("{DEPLOYMENTS}/web");
    let ignored = json!({ "template": { "spec": { "securityContext": { "fsGroupChangePolicy": "Always" } } } });
    for (spec, count) in [(ignored, 1), (json!({ "replicas": 7 }), 0)] {
        let patch = json!({ "spec": spec }).to_string();
        let response = client.send("PATCH", &path, &[MERGE], patch).await;
        let warnings = response.headers().get_all("warning").iter().count();
        assert_eq!((read(response).await.0, warnings), (200, count), "{spec}");
    }
}

#[tokio::test]
async fn causes_begin_with_the_words_that_tools_look_for() {
    let (_world, mut client) = Client::with_world().await;
    client.create(DEPLOYMENTS, named("Deployment", "web")).await;
    let message = async |client: &mut Client, method: &str, path: &str, body: Value| {
        let (code, status) = client.json(method, path, body).await;
        assert_eq!((code, &status["reason"]), (422, &json!("Invalid")), "{status}");
        status["details"]["causes"][0]["message"].as_str().unwrap().to_owned()
    };
    let other = json!({ "matchLabels": { "app": "web", "tier": "a" } });
    let labels = json!({ "app": "web", "tier": "a" });
    let patch =
        json!({ "spec": { "selector": other, "template": { "metadata": { "labels": labels } } } });
    let one = format!("{DEPLOYMENTS}/web");
    let immutable = message(&mut client, "PATCH", &one, patch).await;
    assert!(immutable.starts_with("Invalid value: field is immutable"), "{immutable}");
    for (field, value, words) in [
        (
            "restartPolicy",
            json!("Sometimes"),
            "Unsupported value: \"Sometimes\": supported values: ",
        ),
        ("containers", json!([]), "Required value: "),
        (
            "containers",
            json!([{ "name": "a", "image": "a" }, { "name": "a", "image": "a" }]),
            "Duplicate value: \"a\"",
        ),
        ("ephemeralContainers", json!([{ "name": "a", "image": "a" }]), "Forbidden: "),
        ("activeDeadlineSeconds", json!(-1), "Invalid value: "),
    ] {
        let mut pod = named("Pod", "bad");
        pod["spec"][field] = value;
        let found = message(&mut client, "POST", PODS, pod).await;
        assert!(found.starts_with(words), "{field}: {found}");
    }
    let big = json!({ "metadata": { "name": "big" }, "data": { "a": "x".repeat(1_100_000) } });
    assert!(message(&mut client, "POST", MAPS, big).await.starts_with("Too long: "));
}

#[tokio::test]
async fn a_probe_changes_its_handler_by_server_side_apply() {
    let (_world, mut client) = Client::with_world().await;
    for (handler, other) in [("httpGet", "tcpSocket"), ("tcpSocket", "httpGet")] {
        let mut deployment = named("Deployment", "web");
        deployment["apiVersion"] = json!("apps/v1");
        deployment["kind"] = json!("Deployment");
        deployment["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] =
            json!({ handler: { "port": 80 } });
        let path = format!("{DEPLOYMENTS}/web?fieldManager=test");
        let (code, applied) = client.ask("PATCH", &path, &[APPLY], deployment.to_string()).await;
        assert!(matches!(code, 200 | 201), "{handler}: {applied}");
        let probe = &applied["spec"]["template"]["spec"]["containers"][0]["readinessProbe"];
        assert_eq!((&probe[handler]["port"], &probe[other]), (&json!(80), &Value::Null));
    }
}

#[tokio::test]
async fn every_version_that_a_definition_serves_is_served() {
    let (_world, mut client) = Client::with_world().await;
    client.create(DEFINITIONS, definition()).await;
    let in_version =
        |version: &str| format!("/apis/example.com/{version}/namespaces/default/tools");
    let tool = json!({ "apiVersion": "example.com/v1beta1", "kind": "Tool", "metadata": { "name": "a" },
        "spec": { "size": 1 } });
    let (code, texts) = warned(&mut client, &in_version("v1beta1"), &tool).await;
    assert_eq!(code, 201);
    assert!(texts[0].contains("example.com/v1beta1 Tool is deprecated"), "{texts:?}");
    for version in ["v1", "v1beta1"] {
        let (code, read) = client.get(&format!("{}/a", in_version(version))).await;
        assert_eq!((code, &read["spec"]["size"]), (200, &json!(1)), "{read}");
        assert_eq!(read["apiVersion"], format!("example.com/{version}"));
        let (code, list) = client.get(&format!("/apis/example.com/{version}")).await;
        assert_eq!((code, &list["resources"][0]["kind"]), (200, &json!("Tool")));
        assert_eq!(client.get(&format!("/openapi/v3/apis/example.com/{version}")).await.0, 200);
    }
    assert_eq!(client.get("/apis/example.com/v1alpha1").await.0, 404);
}

#[tokio::test]
async fn pages_are_of_the_version_that_was_asked_for() {
    let (_world, mut client) = Client::with_world().await;
    let (_, first) = client.post(MAPS, map("page-a")).await;
    let version = first["metadata"]["resourceVersion"].as_str().unwrap();
    client.create(MAPS, map("page-b")).await;
    let list = format!("{MAPS}?labelSelector=n&limit=100&resourceVersion={version}");
    let (code, then) = client.get(&list).await;
    assert_eq!((code, &then["metadata"]["resourceVersion"]), (200, &json!(version)), "{then}");
    assert_eq!(then["items"].as_array().unwrap().len(), 1);
    let (_, now) = client.get(&format!("{list}&resourceVersionMatch=NotOlderThan")).await;
    assert_eq!(now["items"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn resources_change_only_through_the_resize_subresource() {
    let (_world, mut client) = Client::with_world().await;
    let with = |name: &str, image: &str, resources: Value| {
        let containers = json!([{ "name": name, "image": image, "resources": resources }]);
        json!({ "metadata": { "name": "a" }, "spec": { "containers": containers } })
    };
    let cpu = |amount: &str| json!({ "requests": { "cpu": amount } });
    client.create(PODS, with("a", "a:1", cpu("1"))).await;
    let (one, resize) = (format!("{PODS}/a"), format!("{PODS}/a/resize"));
    let (code, resized) = client.patch(&resize, with("a", "a:2", cpu("2"))).await;
    let container = &resized["spec"]["containers"][0];
    assert_eq!((code, &container["resources"]), (200, &cpu("2")), "{resized}");
    assert_eq!(container["image"], "a:1");
    assert_eq!(resized["metadata"]["generation"], 2);
    assert_eq!(client.json("PUT", &one, with("a", "a:1", cpu("2000m"))).await.0, 200);
    let guaranteed = json!({ "limits": { "cpu": "1", "memory": "1Gi" } });
    for (path, pod, words) in [
        (&one, with("a", "a:1", cpu("3")), "subresource resize"),
        (&resize, with("b", "a:1", cpu("3")), "may not be renamed"),
        (&resize, with("a", "a:1", guaranteed), "QOS Class may not change"),
        (
            &resize,
            json!({ "spec": { "resources": cpu("3") } }),
            "pod-level resources cannot be resized",
        ),
    ] {
        assert_refused(client.patch(path, pod).await, 422, words);
    }
}

#[tokio::test]
async fn a_daemon_set_counts_its_templates() {
    let (_world, mut client) = Client::with_world().await;
    let (sets, mut set) = ("/apis/apps/v1/namespaces/default/daemonsets", named("DaemonSet", "a"));
    let count = |set: Value| {
        set["metadata"]["annotations"]["deprecated.daemonset.template.generation"].clone()
    };
    assert_eq!(count(client.post(sets, set.clone()).await.1), "1");
    assert_eq!(count(client.json("PUT", &format!("{sets}/a"), set.clone()).await.1), "1");
    set["spec"]["template"]["spec"]["hostname"] = json!("other");
    assert_eq!(count(client.json("PUT", &format!("{sets}/a"), set).await.1), "2");
}

#[tokio::test]
async fn ephemeral_containers_are_added_through_their_subresource() {
    let (_world, mut client) = Client::with_world().await;
    let with = |container: Value| json!({ "spec": { "ephemeralContainers": [container] } });
    let container = json!({ "name": "look", "image": "a:1", "targetContainerName": "web" });
    let mut pod = named("Pod", "a");
    pod["spec"]["ephemeralContainers"] = json!([container]);
    assert_eq!(client.post(PODS, pod.clone()).await.0, 422, "nothing runs yet");
    pod["spec"]["ephemeralContainers"] = json!([]);
    client.create(PODS, pod).await;
    let (one, door) = (format!("{PODS}/a"), format!("{PODS}/a/ephemeralcontainers"));
    assert_refused(client.patch(&one, with(container.clone())).await, 422, "kubectl debug");
    let mut more = with(container.clone());
    more["metadata"] = json!({ "labels": { "other": "yes" } });
    let (code, debugged) = client.patch(&door, more).await;
    assert_eq!((code, &debugged["metadata"]["labels"]), (200, &Value::Null), "{debugged}");
    assert_eq!(debugged["spec"]["ephemeralContainers"][0]["name"], "look");
    for (name, value, words) in [
        ("image", json!("b:1"), "may not be changed"),
        ("name", json!("new"), "may not be removed"),
        ("ports", json!([{ "containerPort": 1 }]), "cannot be set for an Ephemeral Container"),
        ("targetContainerName", json!("none"), "is not a container of the pod"),
    ] {
        let mut other = container.clone();
        other[name] = value;
        assert_refused(client.patch(&door, with(other)).await, 422, words);
    }
}

#[tokio::test]
async fn yaml_is_read_in_every_form_in_which_people_save_it() {
    let (_world, mut client) = Client::with_world().await;
    let secret = "---\r\nkind: Pod\r\nmetadata: {name: NAME}\r\nspec:\r\n  containers: [{name: a, image: a}]\r\n  \
                  volumes: [{name: v, secret: {secretName: s, defaultMode: 0400}}]\r\n  \
                  hostNetwork: no\r\n---\r\n";
    let of = |name: &str| secret.replace("NAME", name);
    let marked = format!("\u{feff}{}", of("marked"));
    let wide = format!("\u{feff}{}", of("wide"));
    let wide: Vec<u8> = wide.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let all =
        [("plain", of("plain").into_bytes()), ("marked", marked.into_bytes()), ("wide", wide)];
    for (name, bytes) in all {
        let headers = [("content-type", "application/yaml")];
        let (code, pod) = client.ask("POST", PODS, &headers, bytes).await;
        assert_eq!((code, &pod["metadata"]["name"]), (201, &json!(name)), "{pod}");
        assert_eq!(pod["spec"]["volumes"][0]["secret"]["defaultMode"], 0o400);
    }
}

#[tokio::test]
async fn an_unchanged_manifest_replaces_a_pod_that_runs() {
    let (_world, mut client) = Client::with_world().await;
    let mut pod = named("Pod", "a");
    client.create(PODS, pod.clone()).await;
    let one = format!("{PODS}/a");
    while client.get(&one).await.1["spec"]["nodeName"].is_null() {
        tokio::task::yield_now().await;
    }
    pod["metadata"]["labels"] = json!({ "tier": "front" });
    let (code, replaced) = client.json("PUT", &one, pod).await;
    assert_eq!((code, &replaced["spec"]["nodeName"]), (200, &json!("node-1")), "{replaced}");
}
