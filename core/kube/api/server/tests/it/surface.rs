//! Requests that do not concern stored objects: metrics, documents, other API versions, resource usage.

use crate::client::{Client, MAPS, map, read};
use crate::world::create;
use http_body_util::BodyExt;
use quorate_resources::{GroupKind, Selector};
use serde_json::{Value, json};

const BUDGET: &str = "/apis/policy/v1beta1/namespaces/default/poddisruptionbudgets";

#[tokio::test]
async fn requests_objects_and_the_process_are_counted() {
    let (world, mut client) = Client::with_world().await;
    client.create(MAPS, map("a")).await;
    assert_eq!(client.post(MAPS, map("a")).await.0, 409);
    for path in [
        "/apis/invented/v1/things",
        &format!("{MAPS}/a/invented"),
        "/apis/authorization.k8s.io/v1/invented",
    ] {
        assert_eq!(client.get(path).await.0, 404, "{path}");
    }
    let mut watcher = Client::new(&world).await;
    let watch = watcher.send("GET", &format!("{MAPS}?watch=true"), &[], "").await;
    let response = client.send("GET", "/metrics", &[], "").await;
    assert!(response.headers()["content-type"].to_str().unwrap().starts_with("text/plain"));
    // These headers tell clients that they need no rate limit of their own.
    assert!(response.headers().contains_key("x-kubernetes-pf-flowschema-uid"));
    let (code, page) = read(response).await;
    let page = page.as_str().unwrap();
    assert_eq!(code, 200);
    let line = |name: &str, parts: &[&str]| -> Option<String> {
        let mut lines = page.lines().filter(|line| line.starts_with(name));
        let found = lines.find(|line| parts.iter().all(|part| line.contains(part)))?;
        found.rsplit(' ').next().map(str::to_owned)
    };
    let posts = [r#"verb="POST""#, r#"resource="configmaps""#, r#"scope="namespace""#];
    for (code, count) in [("201", "1"), ("409", "1")] {
        let code = format!("code=\"{code}\"");
        let parts = [&posts[..], &[code.as_str()]].concat();
        assert_eq!(line("apiserver_request_total", &parts).as_deref(), Some(count), "{page}");
    }
    assert_eq!(line("apiserver_request_duration_seconds_count", &posts).as_deref(), Some("2"));
    let watches = [r#"verb="WATCH""#, r#"resource="configmaps""#];
    assert_eq!(line("apiserver_longrunning_requests", &watches).as_deref(), Some("1"));
    assert!(line("apiserver_current_inflight_requests", &["readOnly"]).is_some());
    let refused = [r#"priority_level="writes""#, r#"reason="queue-full""#];
    let refused = line("apiserver_flowcontrol_rejected_requests_total", &refused);
    assert_eq!(refused.as_deref(), Some("0"));
    let (kind, all) = (GroupKind::new("", "ConfigMap"), Selector::everything());
    let count = world.objects.list(&kind, None, &all).await.unwrap().items.len().to_string();
    assert_eq!(line("apiserver_storage_objects", &[r#"resource="configmaps""#]), Some(count));
    assert!(line("process_resident_memory_bytes", &[]).is_some());
    let controller = [r#"controller="replicaset""#];
    assert!(line("workqueue_depth", &controller).is_some(), "other parts add theirs: {page}");
    assert!(!page.contains("invented"), "labels are no place for what clients invent");
    drop(watch);
}

#[tokio::test]
async fn older_versions_are_other_views_of_the_same_objects() {
    let (_world, mut client) = Client::with_world().await;
    let budget = json!({
        "apiVersion": "policy/v1beta1", "kind": "PodDisruptionBudget", "metadata": { "name": "a" },
        "spec": { "minAvailable": 1, "selector": { "matchLabels": { "a": "b" } } },
    });
    let (code, created) = client.post(BUDGET, budget).await;
    assert_eq!((code, &created["apiVersion"]), (201, &json!("policy/v1beta1")), "{created}");
    let one = format!("{BUDGET}/a");
    let (_, patched) = client.patch(&one, json!({ "spec": { "minAvailable": 2 } })).await;
    assert_eq!(patched["spec"]["minAvailable"], 2);
    let newer = one.replace("v1beta1", "v1");
    let (_, stored) = client.get(&newer).await;
    assert_eq!((&stored["apiVersion"], &stored["spec"]), (&json!("policy/v1"), &patched["spec"]));
    let (_, list) = client.get(BUDGET).await;
    assert_eq!(list["apiVersion"], "policy/v1beta1");
    assert_eq!(list["items"][0].get("apiVersion"), None);
    let wrong = json!({ "apiVersion": "apps/v1", "kind": "PodDisruptionBudget" });
    assert_eq!(client.json("PUT", &one, wrong).await.0, 400);
    // Fields that the older version cannot express are preserved.
    let scalers = "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers";
    let metric = |name: &str| {
        json!({ "type": "Resource", "resource": { "name": name,
            "target": { "type": "Utilization", "averageUtilization": 50 } } })
    };
    let scaler = json!({ "metadata": { "name": "web" }, "spec": {
        "scaleTargetRef": { "apiVersion": "apps/v1", "kind": "Deployment", "name": "web" },
        "maxReplicas": 3, "metrics": [metric("cpu"), metric("memory")] } });
    client.create(scalers, scaler).await;
    let older = format!("{}/web", scalers.replace("v2", "v1"));
    let change = json!({ "spec": { "targetCPUUtilizationPercentage": 80 } });
    let (code, changed) = client.patch(&older, change).await;
    assert_eq!((code, &changed["spec"]["targetCPUUtilizationPercentage"]), (200, &json!(80)));
    let (_, stored) = client.get(&format!("{scalers}/web")).await;
    let metrics = &stored["spec"]["metrics"];
    assert_eq!(metrics[0]["resource"]["target"]["averageUtilization"], 80);
    assert_eq!(metrics[1], metric("memory"));
}

#[tokio::test]
async fn watches_convert_to_older_versions() {
    let (world, mut client) = Client::with_world().await;
    let event = json!({
        "apiVersion": "v1", "kind": "Event", "metadata": { "name": "e", "namespace": "default" },
        "involvedObject": { "kind": "Pod", "name": "p" }, "message": "hello",
    });
    create(&world.objects, event).await;
    let path = "/apis/events.k8s.io/v1/namespaces/default/events?watch=true&resourceVersion=0";
    let mut body = client.send("GET", path, &[], "").await.into_body();
    let frame = body.frame().await.unwrap().unwrap().into_data().unwrap();
    let first = frame.split(|byte| *byte == b'\n').next().unwrap();
    let told: Value = serde_json::from_slice(first).unwrap();
    assert_eq!(told["object"]["apiVersion"], "events.k8s.io/v1");
    assert_eq!(told["object"]["note"], "hello");
    assert_eq!(told["object"]["regarding"]["name"], "p");
}

#[tokio::test]
async fn the_node_proxy_serves_kubelet_endpoints() {
    let (_world, mut client) = Client::with_world().await;
    let pod = json!({ "metadata": { "name": "a" }, "spec": { "containers": [{ "name": "main", "image": "a:1" }] } });
    client.create("/api/v1/namespaces/default/pods", pod).await;
    let node = "/api/v1/nodes/node-1/proxy";
    let summary = loop {
        let (code, summary) = client.get(&format!("{node}/stats/summary")).await;
        assert_eq!(code, 200, "{summary}");
        if summary["pods"][0].is_object() {
            break summary;
        }
        tokio::task::yield_now().await;
    };
    let used = &summary["pods"][0];
    assert_eq!(used["podRef"]["name"], "a");
    assert_eq!(used["containers"][0]["name"], "main");
    assert_eq!(used["cpu"]["usageNanoCores"], 250_000_000);
    assert_eq!(summary["node"]["memory"]["workingSetBytes"], 32 << 20);
    let (_, pods) = client.get(&format!("{node}/pods")).await;
    assert_eq!(pods["kind"], "PodList");
    assert_eq!(pods["items"][0]["metadata"]["name"], "a");
    assert_eq!(client.get(&format!("{node}/configz")).await.0, 404);
    assert_eq!(client.get(&format!("{node}/healthz")).await.0, 404, "no agent answers");
    assert_eq!(client.get("/api/v1/nodes/none/proxy/pods").await.0, 404);
}

#[tokio::test]
async fn component_statuses_are_healthy() {
    let (_world, mut client) = Client::with_world().await;
    let path = "/api/v1/componentstatuses";
    let (code, list) = client.get(path).await;
    assert_eq!((code, list["items"].as_array().unwrap().len()), (200, 3), "{list}");
    assert_eq!(list["items"][0]["conditions"][0]["status"], "True");
    let accept = [("accept", "application/json;as=Table;v=v1;g=meta.k8s.io")];
    let (_, table) = client.ask("GET", path, &accept, "").await;
    assert_eq!(table["rows"][2]["cells"], json!(["etcd-0", "Healthy", "ok", ""]));
    assert_eq!(client.get(&format!("{path}/scheduler")).await.1["kind"], "ComponentStatus");
    assert_eq!(client.get(&format!("{path}/none")).await.0, 404);
}

#[tokio::test]
async fn openapi_v2_has_every_kind_and_no_dangling_references() {
    let (_world, mut client) = Client::with_world().await;
    let (code, document) = client.get("/openapi/v2").await;
    assert_eq!((code, &document["swagger"]), (200, &json!("2.0")));
    let definitions = document["definitions"].as_object().unwrap();
    let text = document.to_string();
    for reference in text.split("\"$ref\":\"").skip(1) {
        let name = reference.split('"').next().unwrap().strip_prefix("#/definitions/").unwrap();
        assert!(definitions.contains_key(name), "{name}");
    }
    let pod = &definitions["io.k8s.api.core.v1.Pod"];
    assert_eq!(pod["properties"]["spec"]["$ref"], "#/definitions/io.k8s.api.core.v1.PodSpec");
    assert!(definitions.contains_key("io.k8s.api.autoscaling.v1.HorizontalPodAutoscaler"));
    let patch = &document["paths"]["/api/v1/namespaces/{namespace}/pods/{name}"]["patch"];
    assert_eq!(patch["x-kubernetes-group-version-kind"]["kind"], "Pod");
    assert!(patch["parameters"].as_array().unwrap().iter().any(|it| it["name"] == "dryRun"));
    let accept = [("accept", "application/com.github.proto-openapi.spec.v2@v1.0+protobuf")];
    let response = client.send("GET", "/openapi/v2", &accept, "").await;
    let bytes = response.into_body().collect().await.unwrap().to_bytes();
    // The first field is the version of the format.
    assert_eq!(&bytes[..5], b"\x0a\x032.0");
}

#[tokio::test]
async fn large_responses_are_compressed_if_accepted() {
    let (_world, mut client) = Client::with_world().await;
    let path = "/openapi/v3/api/v1";
    let plain = client.send("GET", path, &[], "").await;
    assert!(!plain.headers().contains_key("content-encoding"));
    let plain = plain.into_body().collect().await.unwrap().to_bytes();
    let packed = client.send("GET", path, &[("accept-encoding", "gzip")], "").await;
    assert_eq!(packed.headers()["content-encoding"], "gzip");
    let packed = packed.into_body().collect().await.unwrap().to_bytes();
    assert!(packed.len() < plain.len() / 3, "{} of {}", packed.len(), plain.len());
}
