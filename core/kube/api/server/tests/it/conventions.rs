//! What all kinds share, in the details that Kubernetes' clients see: codes, owners of fields, and encodings.

use crate::client::{APPLY, Client, JSON, MAPS, MERGE, PODS, map, read};
use crate::world::empty_objects;
use http_body_util::BodyExt;
use quorate_seams::Seams;
use quorate_server::Api;
use serde_json::{Value, json};

const PROTOBUF: (&str, &str) = ("accept", "application/vnd.kubernetes.protobuf");

fn pod() -> Value {
    let container = json!({ "name": "a", "image": "a:1", "env": [{ "name": "A", "value": "" }] });
    json!({ "metadata": { "name": "a" }, "spec": { "containers": [container] } })
}

#[tokio::test]
async fn refusals_have_the_codes_and_fields_of_kubernetes() {
    let (_world, mut client) = Client::with_world().await;
    client.post(MAPS, map("a")).await;
    let owner = r#"{"metadata": {"name": "b", "ownerReferences": [{"name": "a", "kind": "A", "uid": "1"}]}}"#;
    for (method, path, media_type, body, code, field) in [
        ("GET", "?resourceVersionMatch=Exact", JSON, "", 422, "resourceVersionMatch"),
        ("GET", "?sendInitialEvents=true", JSON, "", 422, "sendInitialEvents"),
        ("GET", "?watch=1&sendInitialEvents=true", JSON, "", 422, "resourceVersionMatch"),
        ("POST", "?dryRun=yes", JSON, "{}", 422, "dryRun"),
        ("POST", "", JSON, owner, 422, "metadata.ownerReferences.apiVersion"),
        (
            "POST",
            "",
            JSON,
            r#"{"metadata": {"name": "b", "generateName": "B"}}"#,
            422,
            "metadata.generateName",
        ),
        ("POST", "", JSON, r#"{"binaryData": {"a": "other"}}"#, 400, ""),
        ("POST", "?fieldValidation=Strict", JSON, r#"{"data": {}, "data": {}}"#, 400, ""),
        ("PATCH", "/a?fieldValidation=Strict", MERGE, r#"{"dta": {}}"#, 422, "patch"),
        ("PATCH", "/a?force=true", MERGE, "{}", 422, "force"),
        ("PATCH", "/a", APPLY, "{}", 422, "fieldManager"),
        ("PATCH", "/a?fieldManager=a", APPLY, "dta: {}", 500, ""),
        ("PATCH", "/a?fieldManager=a&fieldValidation=Strict", APPLY, "data: {}\ndata: {}", 400, ""),
        ("DELETE", "/a?propagationPolicy=Later", JSON, "", 422, "propagationPolicy"),
    ] {
        let (found, status) =
            client.ask(method, &format!("{MAPS}{path}"), &[media_type], body).await;
        let named = status["details"]["causes"][0]["field"].as_str().unwrap_or_default();
        assert_eq!((found, named), (code, field), "{method} {path} {body}: {status}");
    }
}

#[tokio::test]
async fn the_creator_owns_defaults_and_the_objects_that_it_has_added() {
    let (_world, mut client) = Client::with_world().await;
    let (_, created) = client.post(&format!("{PODS}?dryRun=All"), pod()).await;
    let spec = &created["metadata"]["managedFields"][0]["fieldsV1"]["f:spec"];
    let container = &spec["f:containers"][r#"k:{"name":"a"}"#];
    assert_eq!(
        container["f:env"],
        json!({ ".": {}, r#"k:{"name":"A"}"#: { ".": {}, "f:name": {} } })
    );
    assert_eq!((&spec["."], &spec["f:dnsPolicy"]), (&Value::Null, &json!({})));
}

#[tokio::test]
async fn a_status_write_keeps_annotations_and_bindings_assign_a_node() {
    // Without an agent, which would bind the pod.
    let objects = empty_objects(Seams::system());
    let (_server, mut client) = Client::with_server(Api::new(objects)).await;
    client.post("/api/v1/namespaces", json!({ "metadata": { "name": "default" } })).await;
    client.post(PODS, pod()).await;
    let patch = json!({ "metadata": { "annotations": { "a": "b" } }, "spec": { "hostname": "a" } });
    let (_, patched) = client.patch(&format!("{PODS}/a/status"), patch).await;
    assert_eq!(patched["metadata"]["annotations"]["a"], "b");
    assert_eq!(patched["spec"]["hostname"], Value::Null);
    let binding = json!({ "metadata": { "name": "a" }, "target": { "name": "node-1" } });
    client.create("/api/v1/namespaces/default/bindings", binding).await;
    assert_eq!(client.get(&format!("{PODS}/a")).await.1["spec"]["nodeName"], "node-1");
    let mirror = json!({ "metadata": { "annotations": { "kubernetes.io/config.mirror": "7" } } });
    let (code, refusal) = client.patch(&format!("{PODS}/a/status"), mirror).await;
    assert_eq!(code, 422, "{refusal}");
}

#[tokio::test]
async fn a_client_that_accepts_only_protobuf_gets_it() {
    let (_world, mut client) = Client::with_world().await;
    client.post(MAPS, map("a")).await;
    let answer = client.send("GET", &format!("{MAPS}/a"), &[PROTOBUF], "").await;
    assert_eq!(answer.headers()["content-type"], PROTOBUF.1);
    let object = answer.into_body().collect().await.unwrap().to_bytes();
    assert!(object.starts_with(b"k8s\0\n\x0f\n\x02v1\x12\tConfigMap"), "{object:?}");

    let watch = format!("{MAPS}?watch=true&labelSelector=n");
    let mut events = client.send("GET", &watch, &[PROTOBUF], "").await.into_body();
    let frame = events.frame().await.unwrap().unwrap().into_data().unwrap();
    assert_eq!(frame[..4], u32::try_from(frame.len() - 4).unwrap().to_be_bytes());
    assert!(frame[4..].starts_with(b"\n\x05ADDED") && frame.ends_with(&object), "{frame:?}");
}

#[tokio::test]
async fn a_document_that_the_client_has_is_not_sent_again() {
    let (_world, mut client) = Client::with_world().await;
    let path = "/openapi/v3/apis/authorization.k8s.io/v1";
    let first = client.send("GET", path, &[], "").await;
    let tag = first.headers()["etag"].to_str().unwrap().to_owned();
    let (_, document) = read(first).await;
    assert!(
        document["paths"]["/apis/authorization.k8s.io/v1/subjectaccessreviews"]["post"].is_object()
    );
    assert_eq!(client.send("GET", path, &[("if-none-match", &tag)], "").await.status(), 304);
}

#[tokio::test]
async fn aggregated_discovery_is_not_sent_again_while_it_is_unchanged() {
    let (_world, mut client) = Client::with_world().await;
    let accept = ("accept", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList");
    let first = client.send("GET", "/apis", &[accept], "").await;
    let tag = first.headers()["etag"].to_str().unwrap().to_owned();
    assert_eq!(read(first).await.1["kind"], "APIGroupDiscoveryList");
    let headers = [accept, ("if-none-match", &tag)];
    assert_eq!(client.send("GET", "/apis", &headers, "").await.status(), 304);
    assert_eq!(client.send("GET", "/api", &headers, "").await.status(), 200);
}

#[tokio::test]
async fn a_stray_resource_version_and_the_zero_time_of_go_are_accepted() {
    let (_world, mut client) = Client::with_world().await;
    let path = "/api/v1/namespaces/default/services";
    let metadata = json!({ "name": "a", "resourceVersion": "v1" });
    client
        .create(path, json!({ "metadata": metadata, "spec": { "ports": [{ "port": 80 }] } }))
        .await;
    let condition = json!({ "type": "Seen", "status": "True", "lastTransitionTime": null });
    let status = json!({ "status": { "conditions": [condition] } });
    let (code, service) = client.patch(&format!("{path}/a/status"), status).await;
    assert_eq!(code, 200, "{service}");
    serde_json::from_value::<quorate_kinds::Service>(service).unwrap();
}
