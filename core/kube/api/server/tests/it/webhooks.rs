//! Admission webhooks, conversion webhooks and policies, with servers on this machine.

use crate::client::{APPLY, Client, DEPLOYMENTS, JSON, MAPS, PODS, map};
use crate::compatibility::named;
use crate::extension::server_tls;
use crate::mutating_policies;
use crate::policies::create_policy;
use crate::world::{self, create};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use quorate_resources::{GroupKind, ObjectKey, Objects};
use quorate_seams::{Seams, SystemClock, Task, spawn};
use quorate_server::pki::Authority;
use quorate_server::{Api, Server, Webhooks};
use quorate_test_support::eventually;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

const MUTATING: &str = "MutatingWebhookConfiguration";
const VALIDATING: &str = "ValidatingWebhookConfiguration";

/// A server that answers reviews, and records the requests.
struct Hook {
    client: Value,
    asked: Arc<Mutex<Vec<Value>>>,
    /// Every connection so far. Dropping one closes it.
    connections: Arc<Mutex<Vec<Task<()>>>>,
    _task: Task<()>,
}

impl Hook {
    /// The function maps the request of a review to its response, without the identifier.
    async fn start(answer: fn(&Value) -> Value) -> Self {
        let (tls, bundle) = server_tls("127.0.0.1", None);
        let tls = TlsAcceptor::from(tls);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}/review", listener.local_addr().unwrap());
        let client = json!({ "url": url, "caBundle": bundle });
        let asked = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&asked);
        let connections = Arc::new(Mutex::new(Vec::new()));
        let accepted = Arc::clone(&connections);
        let task = spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (tls, seen) = (tls.clone(), Arc::clone(&seen));
                accepted.lock().unwrap().push(spawn(async move {
                    let Ok(stream) = tls.accept(stream).await else { return };
                    let service = service_fn(|request| review(request, answer, &seen));
                    let _ =
                        http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
                }));
            }
        });
        Self { client, asked, connections, _task: task }
    }

    fn asked(&self) -> Vec<Value> {
        std::mem::take(&mut *self.asked.lock().unwrap())
    }
}

async fn review(
    request: Request<Incoming>,
    answer: fn(&Value) -> Value,
    seen: &Mutex<Vec<Value>>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let body = request.into_body().collect().await.unwrap().to_bytes();
    let review: Value = serde_json::from_slice(&body).unwrap();
    let mut response = answer(&review["request"]);
    response["uid"] = review["request"]["uid"].clone();
    seen.lock().unwrap().push(review["request"].clone());
    let answer =
        json!({ "apiVersion": review["apiVersion"], "kind": review["kind"], "response": response });
    Ok(Response::new(answer.to_string().into()))
}

/// A configuration with one webhook.
fn configuration(kind: &str, client: &Value, more: &Value) -> Value {
    let mut hook = json!({ "name": "hook.example.com", "sideEffects": "None", "clientConfig": client,
        "admissionReviewVersions": ["v1"], "rules": [{ "operations": ["*"], "apiGroups": [""],
            "apiVersions": ["v1"], "resources": ["configmaps", "pods"] }] });
    hook.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    json!({ "apiVersion": "admissionregistration.k8s.io/v1", "kind": kind,
        "metadata": { "name": kind.to_lowercase() }, "webhooks": [hook] })
}

fn deployment(replicas: i32) -> Value {
    let mut deployment = named("Deployment", "web");
    deployment["spec"]["replicas"] = json!(replicas);
    deployment
}

fn patched(path: &str, value: Value) -> Value {
    let patch = json!([{ "op": "add", "path": path, "value": value }]).to_string();
    json!({ "allowed": true, "patchType": "JSONPatch", "patch": STANDARD.encode(patch) })
}

#[tokio::test]
async fn a_mutating_webhook_applies_to_clients_and_controllers() {
    let (world, mut client) = Client::with_world().await;
    let hook = Hook::start(|_| patched("/metadata/annotations", json!({ "seen": "yes" }))).await;
    create(&world.objects, configuration(MUTATING, &hook.client, &json!({}))).await;
    let (code, created) = client.post(&format!("{MAPS}?dryRun=All"), map("a")).await;
    assert_eq!(code, 201, "{created}");
    assert_eq!(created["metadata"]["annotations"]["seen"], "yes", "{created}");
    let [asked] = &hook.asked()[..] else { panic!("it is asked once") };
    assert_eq!((&asked["operation"], &asked["dryRun"]), (&json!("CREATE"), &json!(true)));
    assert_eq!((&asked["name"], &asked["namespace"]), (&json!("a"), &json!("default")));
    assert_eq!(
        asked["resource"],
        json!({ "group": "", "version": "v1", "resource": "configmaps" })
    );
    assert_eq!(asked["userInfo"]["username"], "system:admin");

    client.create(DEPLOYMENTS, deployment(1)).await;
    let pod = eventually("a pod", async || client.get(PODS).await.1["items"].get(0).cloned()).await;
    assert_eq!(pod["metadata"]["annotations"]["seen"], "yes", "nobody gets around it");
}

#[tokio::test]
async fn policies_mutate_before_webhooks_and_again_if_they_ask_for_it() {
    let (world, mut client) = Client::with_world().await;
    let hook = Hook::start(|request| {
        let trace = request["object"]["data"]["a"].as_str().unwrap_or_default();
        patched("/data/a", json!(format!("{trace} hook")))
    });
    let hook = hook.await;
    let only = json!({ "objectSelector": { "matchLabels": { "n": "a" } }, "reinvocationPolicy": "IfNeeded" });
    create(&world.objects, configuration(MUTATING, &hook.client, &only)).await;
    for (name, reinvocation) in [("once", "Never"), ("again", "IfNeeded")] {
        let append = format!("Object{{data: {{'a': object.data.a + ' {name}'}}}}");
        let spec = json!({ "mutations": [mutating_policies::apply(&append)], "reinvocationPolicy": reinvocation,
            "matchConditions": [{ "name": "named", "expression": "request.name == 'a'" }] });
        mutating_policies::bind(&world.objects, name, "configmaps", spec, json!({})).await;
    }
    let created = client.create(MAPS, map("a")).await;
    assert_eq!(created["data"]["a"], "1 again once hook again hook");
}

#[tokio::test]
async fn a_validating_webhook_denies_with_its_message_and_gets_only_matching_requests() {
    let (world, mut client) = Client::with_world().await;
    let hook = Hook::start(|request| {
        let object =
            if request["object"].is_null() { &request["oldObject"] } else { &request["object"] };
        let allowed = object["data"]["a"] != "bad";
        json!({ "allowed": allowed, "warnings": ["look out"], "status": { "message": "a is bad", "code": 409 } })
    });
    let hook = hook.await;
    let only = json!({ "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": "default" } },
        "matchConditions": [{ "name": "named", "expression": "request.name != 'free'" }] });
    create(&world.objects, configuration(VALIDATING, &hook.client, &only)).await;
    let response = client.send("POST", MAPS, &[JSON], map("a").to_string()).await;
    assert_eq!(response.headers()["warning"], "299 - \"look out\"");
    drop(response);
    let mut client = Client::new(&world).await;
    let one = format!("{MAPS}/a");
    let (code, status) = client.patch(&one, json!({ "data": { "a": "bad" } })).await;
    let message = "admission webhook \"hook.example.com\" denied the request: a is bad";
    assert_eq!((code, &status["message"]), (409, &json!(message)), "{status}");
    hook.asked();
    assert_eq!(client.delete(&one).await.0, 200);
    let asked = hook.asked();
    assert_eq!((&asked[0]["operation"], &asked[0]["object"]), (&json!("DELETE"), &Value::Null));
    let mut free = map("free");
    free["data"]["a"] = json!("bad");
    assert_eq!(client.post(MAPS, free).await.0, 201, "a condition leaves it out");
    let elsewhere = MAPS.replace("default", "kube-system");
    client.create(&elsewhere, map("a")).await;
    assert!(hook.asked().is_empty());
}

#[tokio::test]
async fn an_unreachable_webhook_follows_its_failure_policy() {
    let (world, mut client) = Client::with_world().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    // A listener that accepts connections but never responds.
    let url = format!("https://{}/", listener.local_addr().unwrap());
    let authority = Authority::create("hooks", SystemClock::shared().wall()).unwrap();
    let silent = json!({ "url": url, "caBundle": STANDARD.encode(authority.certificate()) });
    let mut hook = configuration(VALIDATING, &silent, &json!({ "timeoutSeconds": 1 }));
    create(&world.objects, hook.clone()).await;
    let (code, status) = client.post(MAPS, map("a")).await;
    let message = status["message"].as_str().unwrap();
    let words = "Internal error occurred: failed calling webhook \"hook.example.com\": failed to call webhook: Post";
    assert!(code == 500 && message.starts_with(words), "{status}");
    assert!(message.ends_with("context deadline exceeded"), "{message}");
    hook["webhooks"][0]["failurePolicy"] = json!("Ignore");
    let name = VALIDATING.to_lowercase();
    let path = format!("/apis/admissionregistration.k8s.io/v1/{name}s/{name}");
    assert_eq!(client.json("PUT", &path, hook).await.0, 200, "nobody is asked about webhooks");
    client.create(MAPS, map("a")).await;
}

#[tokio::test]
async fn a_policy_judges_by_its_expressions_and_parameters() {
    let (world, mut client) = Client::with_world().await;
    let group = "admissionregistration.k8s.io/v1";
    let policy = json!({ "apiVersion": group, "kind": "ValidatingAdmissionPolicy",
        "metadata": { "name": "few" }, "spec": {
            "paramKind": { "apiVersion": "v1", "kind": "ConfigMap" },
            "matchConstraints": { "resourceRules": [{ "operations": ["CREATE", "UPDATE"],
                "apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments"] }] },
            "variables": [{ "name": "most", "expression": "int(params.data.most)" }],
            "validations": [{ "expression": "object.spec.replicas <= variables.most",
                "messageExpression": "'at most ' + string(variables.most)" }] } });
    let binding = json!({ "apiVersion": group, "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": { "name": "few" }, "spec": { "policyName": "few", "validationActions": ["Deny"],
            "paramRef": { "name": "limits", "namespace": "default", "parameterNotFoundAction": "Deny" } } });
    create(&world.objects, policy).await;
    create(&world.objects, binding).await;
    assert_eq!(client.post(DEPLOYMENTS, deployment(1)).await.0, 422, "there are no parameters");
    let mut limits = map("limits");
    limits["data"] = json!({ "most": "3" });
    client.create(MAPS, limits).await;
    let (code, status) = client.post(DEPLOYMENTS, deployment(4)).await;
    let message = "deployments.apps \"web\" is forbidden: ValidatingAdmissionPolicy 'few' with binding 'few' \
                   denied request: at most 3";
    assert_eq!((code, &status["message"]), (422, &json!(message)));
    let (_, cause) = message.split_once("is forbidden: ").unwrap();
    assert_eq!(
        status["details"]["causes"],
        json!([{ "message": cause }]),
        "kubectl shows only this"
    );
    client.create(DEPLOYMENTS, deployment(3)).await;
}

#[tokio::test]
async fn a_policy_applies_to_pod_connections_and_evictions() {
    let (world, mut client) = Client::with_world().await;
    for (name, operation, resource, expression) in [
        ("shells", "CONNECT", "pods/exec", "object.command[0] != 'sh'"),
        (
            "kept",
            "CREATE",
            "pods/eviction",
            "request.name != 'kept' || request.kind.kind != 'Eviction'",
        ),
    ] {
        let rule = json!({ "operations": [operation], "apiGroups": [""], "apiVersions": ["v1"],
            "resources": [resource] });
        let spec = json!({ "matchConstraints": { "resourceRules": [rule] },
            "validations": [{ "expression": expression, "message": "stay out" }] });
        create_policy(&world.objects, name, spec, "Deny").await;
    }
    for name in ["kept", "other"] {
        client.create(PODS, named("Pod", name)).await;
    }
    let (code, status) = client.get(&format!("{PODS}/kept/exec?command=sh&stdout=true")).await;
    assert!(code == 422 && status["message"].as_str().unwrap().ends_with("stay out"), "{status}");
    // This server has no access to pods.
    assert_eq!(client.get(&format!("{PODS}/kept/exec?command=ls&stdout=true")).await.0, 404);
    let evict = async |client: &mut Client, name: &str| {
        let eviction =
            json!({ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": name } });
        client.post(&format!("{PODS}/{name}/eviction"), eviction).await.0
    };
    assert_eq!((evict(&mut client, "kept").await, evict(&mut client, "other").await), (422, 201));
}

fn rules(resources: &[&str]) -> Value {
    json!({ "rules": [{ "operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": resources }] })
}

/// A server without controllers, so that only the test's requests are admitted, with a Deployment and a pod.
async fn without_controllers() -> (Objects, Server, Client) {
    let objects =
        world::objects(Seams::system()).await.with_admission(Arc::new(Webhooks::default()));
    let (server, mut client) = Client::with_server(Api::new(objects.clone())).await;
    let labels = json!({ "app": "a" });
    let pod = json!({ "metadata": { "name": "a", "labels": labels }, "spec": { "containers": [{ "name": "a", "image": "a:1" }] } });
    let template = json!({ "metadata": { "labels": labels }, "spec": pod["spec"] });
    let deployment = json!({ "metadata": { "name": "a" }, "spec": { "template": template, "selector": { "matchLabels": labels } } });
    client.create(DEPLOYMENTS, deployment).await;
    client.create(PODS, pod).await;
    (objects, server, client)
}

#[tokio::test]
async fn a_webhook_gets_each_subresource_with_its_own_kind() {
    let (objects, _server, mut client) = without_controllers().await;
    let hook = Hook::start(|request| json!({ "allowed": request["dryRun"] })).await;
    create(&objects, configuration(VALIDATING, &hook.client, &rules(&["*/*"]))).await;
    let (pod, deployment) = (format!("{PODS}/a"), format!("{DEPLOYMENTS}/a"));
    let (account, service) =
        (pod.replace("pods", "serviceaccounts"), pod.replace("pods", "services"));
    let named = json!({ "name": "a" });
    let binding = json!({ "metadata": named, "target": { "kind": "Node", "name": "n" } });
    let (scale, token) = (json!({ "spec": { "replicas": 3 } }), json!({ "spec": {} }));
    for (method, path, part, body, operation, kind) in [
        ("PATCH", &pod, "status", json!({ "status": { "message": "a" } }), "UPDATE", "v1 Pod"),
        ("PATCH", &deployment, "scale", scale, "UPDATE", "autoscaling/v1 Scale"),
        ("POST", &pod, "binding", binding, "CREATE", "v1 Binding"),
        ("POST", &pod, "eviction", json!({ "metadata": named }), "CREATE", "policy/v1 Eviction"),
        ("POST", &account, "token", token, "CREATE", "authentication.k8s.io/v1 TokenRequest"),
        ("GET", &pod, "attach", Value::Null, "CONNECT", "v1 PodAttachOptions"),
        ("GET", &pod, "portforward", Value::Null, "CONNECT", "v1 PodPortForwardOptions"),
        ("GET", &pod, "proxy", Value::Null, "CONNECT", "v1 PodProxyOptions"),
        ("GET", &service, "proxy", Value::Null, "CONNECT", "v1 ServiceProxyOptions"),
    ] {
        let (_, status) = client.json(method, &format!("{path}/{part}"), body).await;
        assert!(
            status["message"].as_str().is_some_and(|it| it.contains("denied")),
            "{part}: {status}"
        );
        let [asked] = &hook.asked()[..] else { panic!("it is asked once for {part}") };
        let (version, kind) = kind.split_once(' ').unwrap();
        assert_eq!(asked["subResource"], part);
        assert_eq!(asked["operation"], operation, "{part}");
        assert_eq!(asked["kind"]["kind"], kind);
        assert_eq!(asked["object"]["apiVersion"], version, "{part}");
        assert_eq!(asked["oldObject"].is_object(), operation == "UPDATE", "{part}");
    }
    let eviction = format!("{pod}/eviction?dryRun=All");
    client.create(&eviction, json!({ "metadata": named })).await;
    assert_eq!(hook.asked().len(), 1, "the deletion is part of the eviction");
}

#[tokio::test]
async fn a_webhook_changes_only_what_a_subresource_can() {
    let (objects, _server, mut client) = without_controllers().await;
    let hook = Hook::start(|request| match request["subResource"].as_str() {
        Some("scale") => patched("/spec/replicas", json!(5)),
        Some("binding") => patched("/metadata/annotations", json!({ "zone": "a" })),
        _ if request["object"]["status"]["message"] == "spec" => {
            patched("/spec/hostname", json!("b"))
        }
        _ => patched("/status/message", json!("changed")),
    });
    let (hook, parts) = (hook.await, rules(&["*/scale", "*/status", "pods/binding"]));
    create(&objects, configuration(MUTATING, &hook.client, &parts)).await;
    let (pod, deployment) = (format!("{PODS}/a"), format!("{DEPLOYMENTS}/a"));
    client.patch(&format!("{deployment}/scale"), json!({ "spec": { "replicas": 3 } })).await;
    assert_eq!(client.get(&deployment).await.1["spec"]["replicas"], 5);
    for (sent, expected) in [("a", "changed"), ("spec", "spec")] {
        let status = json!({ "status": { "message": sent } });
        let (_, pod) = client.patch(&format!("{pod}/status"), status).await;
        assert_eq!(
            json!([pod["status"]["message"], pod["spec"]["hostname"]]),
            json!([expected, null])
        );
    }
    let binding = json!({ "metadata": { "name": "a" }, "target": { "kind": "Node", "name": "n" } });
    client.create(&format!("{pod}/binding"), binding).await;
    assert_eq!(client.get(&pod).await.1["metadata"]["annotations"]["zone"], "a");
}

#[tokio::test]
async fn unknown_fields_that_a_webhook_adds_are_pruned() {
    let (objects, _server, mut client) = without_controllers().await;
    let hook = Hook::start(|_| patched("/unknown", json!(1))).await;
    let mut definition = sites(&hook, "v2");
    definition["spec"].as_object_mut().unwrap().remove("conversion");
    create(&objects, definition).await;
    create(&objects, configuration(MUTATING, &hook.client, &rules(&["*"]))).await;
    for path in [MAPS, "/apis/example.com/v2/sites"] {
        let (code, created) = client.post(path, json!({ "metadata": { "name": "a" } })).await;
        assert_eq!(code, 201, "{created}");
        assert_eq!(created["unknown"], Value::Null, "{created}");
        assert_eq!(hook.asked().len(), 1, "{created}");
    }
}

/// Converts between two versions: the field is `size` in one, and `spec.size` in the other.
fn converted(request: &Value) -> Value {
    let wanted = &request["desiredAPIVersion"];
    let objects = request["objects"].as_array().unwrap().iter().map(|object| {
        let (kind, metadata) = (&object["kind"], &object["metadata"]);
        let mut converted = json!({ "apiVersion": wanted, "kind": kind, "metadata": metadata });
        match wanted.as_str() {
            Some("example.com/v2") => converted["spec"] = json!({ "size": object["size"] }),
            _ => converted["size"] = object["spec"]["size"].clone(),
        }
        if let Some(status) = object.get("status") {
            converted["status"] = status.clone();
        }
        converted
    });
    json!({ "result": { "status": "Success" }, "convertedObjects": objects.collect::<Vec<_>>() })
}

/// A definition with these two versions, one of which is stored.
fn sites(hook: &Hook, stored: &str) -> Value {
    let size = json!({ "type": "integer", "default": 7 });
    let nested = json!({ "type": "object", "properties": { "size": { "type": "integer" } } });
    let version = |name: &str, field: &str, schema: &Value| {
        let status = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
        let fields = json!({ field: schema, "status": status });
        json!({ "name": name, "served": true, "storage": name == stored,
            "subresources": { "status": {} },
            "schema": { "openAPIV3Schema": { "type": "object", "properties": fields } } })
    };
    json!({ "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "sites.example.com" }, "spec": {
            "group": "example.com", "scope": "Cluster", "names": { "plural": "sites", "kind": "Site" },
            "conversion": { "strategy": "Webhook", "webhook": {
                "clientConfig": hook.client, "conversionReviewVersions": ["v1"] } },
            "versions": [version("v2", "spec", &nested), version("v1", "size", &size)] } })
}

#[tokio::test]
async fn a_webhook_converts_between_the_versions_of_a_kind() {
    let (world, mut client) = Client::with_world().await;
    let hook = Hook::start(converted).await;
    create(&world.objects, sites(&hook, "v2")).await;
    let [old, new] = ["v1", "v2"].map(|version| format!("/apis/example.com/{version}/sites"));
    let site = json!({ "apiVersion": "example.com/v1", "kind": "Site", "metadata": { "name": "a" }, "size": 3 });
    let (code, created) = client.post(&old, site).await;
    assert_eq!((code, &created["size"]), (201, &json!(3)), "{created}");
    let (_, stored) = client.get(&format!("{new}/a")).await;
    assert_eq!(stored["apiVersion"], "example.com/v2");
    assert_eq!(stored["spec"], json!({ "size": 3 }));
    let (code, changed) = client.patch(&format!("{old}/a"), json!({ "size": 4 })).await;
    assert_eq!((code, &changed["size"]), (200, &json!(4)), "{changed}");
    let (_, list) = client.get(&old).await;
    assert_eq!((&list["items"][0]["size"], &list["items"][0]["spec"]), (&json!(4), &Value::Null));
    assert_eq!(client.get(&format!("{new}/a")).await.1["spec"]["size"], 4);
    let (code, created) = client.post(&old, json!({ "metadata": { "name": "b" } })).await;
    assert_eq!((code, &created["size"]), (201, &json!(7)), "the default of this version");
}

#[tokio::test]
async fn field_selectors_apply_to_objects_after_their_conversion() {
    let (world, mut client) = Client::with_world().await;
    let hook = Hook::start(converted).await;
    let mut definition = sites(&hook, "v2");
    definition["spec"]["versions"][1]["selectableFields"] = json!([{ "jsonPath": ".size" }]);
    create(&world.objects, definition).await;
    let path = "/apis/example.com/v1/sites";
    for (name, size) in [("a", 3), ("b", 4)] {
        client.post(path, json!({ "metadata": { "name": name }, "size": size })).await;
    }
    let selected = format!("{path}?fieldSelector=size%3D4");
    let (_, list) = client.get(&selected).await;
    assert_eq!(list["items"].as_array().map(Vec::len), Some(1), "{list}");
    let watch = format!("{selected}&watch=true");
    let mut events = crate::client::Events::at(world.server.address(), &watch).await;
    events.expect("ADDED", "b").await;
    for (name, size, event) in [("a", 4, "ADDED"), ("b", 5, "DELETED")] {
        client.patch(&format!("{path}/{name}"), json!({ "size": size })).await;
        events.expect(event, name).await;
    }
}

#[tokio::test]
async fn a_connection_is_kept_until_the_webhook_closes_it_or_loses_trust() {
    let (world, mut client) = Client::with_world().await;
    let hook = Hook::start(|_| json!({ "allowed": true })).await;
    let own =
        json!({ "objectSelector": { "matchExpressions": [{ "key": "n", "operator": "Exists" }] } });
    let mut stored = create(&world.objects, configuration(VALIDATING, &hook.client, &own)).await;
    for names in [["a", "b", "c"], ["d", "e", "f"]] {
        hook.connections.lock().unwrap().clear();
        for name in names {
            client.create(MAPS, map(name)).await;
        }
        assert_eq!(hook.connections.lock().unwrap().len(), 1);
    }
    stored.body["webhooks"][0]["clientConfig"]["caBundle"] = json!(server_tls("127.0.0.1", None).1);
    world.objects.update(stored).await.unwrap();
    assert_eq!(client.post(MAPS, map("g")).await.0, 500);
}

#[tokio::test]
async fn an_event_is_converted_once_for_all_watchers() {
    let (world, mut client) = Client::with_world().await;
    let hook = Hook::start(converted).await;
    create(&world.objects, sites(&hook, "v2")).await;
    let mut watches = Vec::new();
    for _ in 0..5 {
        let path = "/apis/example.com/v1/sites?watch=true";
        watches.push(crate::client::Events::at(world.server.address(), path).await);
    }
    let site = json!({ "metadata": { "name": "a" }, "spec": { "size": 3 } });
    client.create("/apis/example.com/v2/sites", site).await;
    for watch in &mut watches {
        assert_eq!(watch.expect("ADDED", "a").await["object"]["size"], 3);
    }
    assert_eq!(hook.asked().len(), 1);
}

#[tokio::test]
async fn lists_have_an_object_converted_once_for_each_change() {
    let objects = world::objects(Seams::system()).await;
    let hook = Hook::start(converted).await;
    create(&objects, sites(&hook, "v2")).await;
    let cache = quorate_reconcile::Cache::start(objects.clone()).await.unwrap();
    let (_server, mut client) =
        Client::with_server(Api::new(objects.clone()).with_cache(cache.clone())).await;
    let [old, new] = ["v1", "v2"].map(|version| format!("/apis/example.com/{version}/sites"));
    for name in ["a", "b"] {
        client.create(&new, json!({ "metadata": { "name": name }, "spec": { "size": 3 } })).await;
    }
    for (size, expected) in [(4, 2), (5, 1), (5, 0)] {
        client.patch(&format!("{new}/b"), json!({ "spec": { "size": size } })).await;
        cache.wait_for(objects.store().status().revision).await;
        let (_, list) = client.get(&old).await;
        assert_eq!(json!([list["items"][0]["size"], list["items"][1]["size"]]), json!([3, size]));
        let reviews = hook.asked();
        let sent = reviews.iter().map(|review| review["objects"].as_array().unwrap().len());
        assert_eq!(sent.sum::<usize>(), expected, "{reviews:?}");
    }
}

#[tokio::test]
async fn a_page_is_converted_in_bounded_reviews() {
    let (world, mut client) = Client::with_world().await;
    let hook = Hook::start(converted).await;
    create(&world.objects, sites(&hook, "v2")).await;
    for number in 0..16 {
        let metadata =
            json!({ "name": format!("s{number}"), "annotations": { "a": "x".repeat(220_000) } });
        let site = json!({ "apiVersion": "example.com/v2", "kind": "Site", "metadata": metadata, "spec": { "size": 3 } });
        create(&world.objects, site).await;
    }
    let (code, list) = client.get("/apis/example.com/v1/sites?limit=500").await;
    assert_eq!((code, &list["items"][15]["size"]), (200, &json!(3)));
    assert!(hook.asked().iter().all(|review| review["objects"].as_array().unwrap().len() <= 4));
}

/// Operators write the status of all their objects as soon as their new version runs.
#[tokio::test]
async fn an_object_that_is_stored_in_an_older_version_keeps_its_fields() {
    let (world, mut client) = Client::with_world().await;
    let hook = Hook::start(converted).await;
    create(&world.objects, sites(&hook, "v1")).await;
    let [old, new] = ["v1", "v2"].map(|version| format!("/apis/example.com/{version}/sites"));
    for name in ["a", "b"] {
        let site = json!({ "metadata": { "name": name }, "size": 3 });
        client.create(&old, site).await;
    }
    let definition = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/sites.example.com";
    let versions = sites(&hook, "v2")["spec"]["versions"].clone();
    let (code, answer) =
        client.patch(definition, json!({ "spec": { "versions": versions } })).await;
    assert_eq!(code, 200, "{answer}");

    let status = json!({ "status": { "ready": true } });
    let (code, a) = client.patch(&format!("{new}/a/status"), status).await;
    assert_eq!(code, 200);
    assert_eq!(a["spec"], json!({ "size": 3 }));
    assert_eq!(a["status"]["ready"], true);
    let key = ObjectKey::cluster("a");
    let stored = world.objects.get(&GroupKind::new("example.com", "Site"), &key).await.unwrap();
    assert_eq!(stored.api_version, "example.com/v2");
    let config = json!({ "apiVersion": "example.com/v2", "kind": "Site",
        "metadata": { "name": "b", "labels": { "tier": "a" } } });
    let path = format!("{new}/b?fieldManager=flux");
    let (code, b) = client.ask("PATCH", &path, &[APPLY], config.to_string()).await;
    assert_eq!((code, &b["spec"]), (200, &json!({ "size": 3 })), "{b}");
    assert_eq!(client.get(&format!("{old}/a")).await.1["size"], 3);
}

#[tokio::test]
async fn an_admission_webhook_gets_and_changes_objects_in_its_own_version() {
    let objects =
        world::objects(Seams::system()).await.with_admission(Arc::new(Webhooks::default()));
    let converter = Hook::start(converted).await;
    create(&objects, sites(&converter, "v2")).await;
    let doubler = Hook::start(|request| {
        let size = request["object"]["size"].as_i64().unwrap() * 2;
        let patch = json!([{ "op": "add", "path": "/size", "value": size }]).to_string();
        json!({ "allowed": true, "patchType": "JSONPatch", "patch": STANDARD.encode(patch) })
    })
    .await;
    let rules = json!([{ "operations": ["CREATE"], "apiGroups": ["example.com"], "apiVersions": ["v1"], "resources": ["sites"] }]);
    create(&objects, configuration(MUTATING, &doubler.client, &json!({ "rules": rules }))).await;
    let exact = Hook::start(|_| json!({ "allowed": false })).await;
    create(
        &objects,
        configuration(
            VALIDATING,
            &exact.client,
            &json!({ "rules": rules, "matchPolicy": "Exact" }),
        ),
    )
    .await;
    let (_server, mut client) = Client::with_server(Api::new(objects)).await;
    let site = json!({ "metadata": { "name": "a" }, "spec": { "size": 3 } });
    assert_eq!(client.create("/apis/example.com/v2/sites", site).await["spec"]["size"], 6);
    assert_eq!(doubler.asked()[0]["requestKind"]["version"], "v2");
    let site = json!({ "metadata": { "name": "b" } });
    assert_eq!(client.post("/apis/example.com/v1/sites", site).await.0, 400);
}

#[tokio::test]
async fn a_conversion_must_not_change_the_identity_of_an_object() {
    let (world, mut client) = Client::with_world().await;
    let hook = Hook::start(|request| {
        let mut response = converted(request);
        response["convertedObjects"][0]["metadata"]["uid"] = json!("another");
        response
    })
    .await;
    create(&world.objects, sites(&hook, "v2")).await;
    let refused =
        client.post("/apis/example.com/v1/sites", json!({ "metadata": { "name": "a" } })).await;
    crate::client::assert_refused(refused, 500, "must have the same UID");
}

#[tokio::test]
async fn a_denial_has_the_details_and_warnings_of_its_webhook() {
    let (world, mut client) = Client::with_world().await;
    let hook = Hook::start(|request| {
        let mut status = json!({ "code": 422, "reason": "Invalid", "message": "no" });
        if request["name"] == "detailed" {
            status["details"] = json!({ "causes": [{ "field": "data", "message": "too short" }] });
        }
        json!({ "allowed": false, "status": status, "warnings": ["careful"] })
    })
    .await;
    create(&world.objects, configuration(VALIDATING, &hook.client, &json!({}))).await;
    let (_, status) = client.post(MAPS, map("detailed")).await;
    assert_eq!(
        status["details"],
        json!({ "causes": [{ "field": "data", "message": "too short" }] })
    );
    let response = client.send("POST", MAPS, &[JSON], map("plain").to_string()).await;
    assert_eq!(response.headers()["warning"], "299 - \"careful\"");
    let (code, status) = crate::client::read(response).await;
    assert_eq!((code, status.get("details")), (422, None), "kubectl would not show the message");
}

#[tokio::test]
async fn a_deletion_whose_conversion_fails_deletes_nothing() {
    let (world, mut client) = Client::with_world().await;
    let hook = Hook::start(|_| json!({ "result": { "status": "Success" } })).await;
    create(&world.objects, sites(&hook, "v2")).await;
    client.create("/apis/example.com/v2/sites", json!({ "metadata": { "name": "a" } })).await;
    for path in ["/apis/example.com/v1/sites/a", "/apis/example.com/v1/sites"] {
        crate::client::assert_refused(
            client.delete(path).await,
            500,
            "returned 0 objects, expected 1",
        );
    }
    assert_eq!(client.delete("/apis/example.com/v2/sites/a").await.0, 200);
}
