//! Invalid input is rejected with the right status, and nothing is written.

use crate::client::{APPLY, Client, DEPLOYMENTS, MAPS, MERGE, PODS, map};
use crate::world::{self, create};
use quorate_kinds::registry;
use quorate_resources::{Kind, KindInfo, Objects};
use quorate_seams::Seams;
use quorate_server::Api;
use quorate_store::MemoryStore;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Anchors that double what they refer to, thirty times.
fn bomb() -> String {
    let lines = (1..30).map(|at| format!("a{at}: &a{at} [*a{0}, *a{0}]\n", at - 1));
    format!("a0: &a0 [x, x]\n{}", lines.collect::<String>())
}

#[tokio::test]
async fn bodies_that_are_no_objects_are_refused() {
    let (_world, mut client) = Client::with_world().await;
    let deep = "[".repeat(5000);
    let cases: [(&str, &[u8]); 9] = [
        ("application/json", b""),
        ("application/json", b"\xff\xfe{}"),
        ("application/json", b"[]"),
        ("application/json", b"\"x\""),
        ("application/json", b"{\"kind\":7}"),
        ("application/json", b"{\"metadata\":[]}"),
        ("application/json", deep.as_bytes()),
        ("application/yaml", b"a: [1"),
        ("application/vnd.kubernetes.protobuf", b"k8s\0\x0a\xff"),
    ];
    for (media_type, body) in cases {
        let headers = [("content-type", media_type)];
        let (code, status) = client.ask("POST", MAPS, &headers, body.to_vec()).await;
        let text = String::from_utf8_lossy(body);
        assert_eq!((code, &status["kind"]), (400, &json!("Status")), "{text:.40}: {status}");
    }
    let yaml = [("content-type", "application/yaml")];
    let (code, status) = client.ask("POST", MAPS, &yaml, bomb()).await;
    assert_eq!(code, 400, "{status}");
    // Controllers create objects in every namespace, but no ConfigMaps.
    let (_, all) = client.get(MAPS).await;
    assert_eq!(all["items"], json!([]), "nothing was written");
}

#[tokio::test]
async fn invalid_objects_name_every_field_at_fault() {
    let (_world, mut client) = Client::with_world().await;
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "Web!", "labels": { "a": "-" } },
        "spec": { "replicas": -1, "selector": { "matchLabels": { "a": "b" } }, "template": {
            "metadata": { "labels": { "a": "c" } }, "spec": { "containers": [{ "name": "C" }] } } },
    });
    let (code, status) = client.post(DEPLOYMENTS, deployment).await;
    assert_eq!((code, &status["reason"]), (422, &json!("Invalid")));
    assert_eq!(status["details"]["kind"], "Deployment");
    assert_eq!(status["details"]["group"], "apps");
    let causes = status["details"]["causes"].as_array().unwrap();
    let fields: Vec<&str> = causes.iter().map(|cause| cause["field"].as_str().unwrap()).collect();
    for field in [
        "metadata.name",
        "metadata.labels",
        "spec.replicas",
        "spec.template.metadata.labels",
        "spec.template.spec.containers[0].name",
    ] {
        assert!(fields.contains(&field), "{field} in {fields:?}");
    }
    assert_eq!(client.get(&format!("{DEPLOYMENTS}/Web!")).await.0, 404);
}

#[tokio::test]
async fn what_cannot_be_decoded_is_not_validated() {
    let (_world, mut client) = Client::with_world().await;
    let (metadata, spec) = (json!({ "name": "a" }), json!({ "request": "Not valid!" }));
    for (path, object) in [
        (
            "/apis/events.k8s.io/v1/namespaces/default/events",
            json!({ "metadata": metadata, "deprecatedFirstTimestamp": "Not valid!" }),
        ),
        (
            "/apis/certificates.k8s.io/v1/certificatesigningrequests",
            json!({ "metadata": metadata, "spec": spec }),
        ),
    ] {
        let (code, status) = client.post(path, object).await;
        assert_eq!(code, 400, "{status}");
    }
}

/// The errors of a real Kubernetes API server for the same objects: each object with the field and reason
/// of the first cause.
#[tokio::test]
async fn faults_have_the_place_and_reason_that_kubernetes_gives_them() {
    let (_world, mut client) = Client::with_world().await;
    let services = "/api/v1/namespaces/default/services";
    let deployment = |spec: Value| {
        let template = json!({ "metadata": { "labels": { "app": "a" } },
            "spec": { "containers": [{ "name": "a", "image": "a:1" }] } });
        let mut whole =
            json!({ "selector": { "matchLabels": { "app": "a" } }, "template": template });
        quorate_resources::patch::merge_patch(&mut whole, &spec);
        (DEPLOYMENTS, json!({ "spec": whole }))
    };
    let pod = |spec: Value| (PODS, json!({ "spec": spec }));
    let container = |fields: Value| {
        let mut whole = json!({ "name": "a", "image": "a:1" });
        quorate_resources::patch::merge_patch(&mut whole, &fields);
        (PODS, json!({ "spec": { "containers": [whole] } }))
    };
    let service = |spec: Value| (services, json!({ "spec": spec }));
    let either = json!([{ "key": "app", "operator": "In" }]);
    let mut refuses = async |(path, mut object): (&str, Value), field: &str, reason: &str| {
        object["metadata"] = json!({ "name": "a" });
        let (code, status) = client.post(path, object).await;
        let cause = &status["details"]["causes"][0];
        let expected = json!([field, format!("FieldValue{reason}")]);
        assert_eq!((code, json!([cause["field"], cause["reason"]])), (422, expected), "{status}");
    };
    refuses(pod(json!({})), "spec.containers", "Required").await;
    refuses(container(json!({ "image": null })), "spec.containers[0].image", "Required").await;
    let zero = json!({ "ports": [{ "containerPort": 0 }] });
    refuses(container(zero), "spec.containers[0].ports[0].containerPort", "Required").await;
    let sometimes = json!({ "imagePullPolicy": "Sometimes" });
    refuses(container(sometimes), "spec.containers[0].imagePullPolicy", "NotSupported").await;
    let excess = json!({ "resources": { "requests": { "cpu": "2" }, "limits": { "cpu": "1" } } });
    refuses(container(excess), "spec.containers[0].resources.requests", "Invalid").await;
    let mount = json!({ "volumeMounts": [{ "name": "data", "mountPath": "/data" }] });
    refuses(container(mount), "spec.containers[0].volumeMounts[0].name", "NotFound").await;
    let no_handler = json!({ "livenessProbe": { "periodSeconds": 5 } });
    refuses(container(no_handler), "spec.containers[0].livenessProbe", "Required").await;
    refuses((MAPS, json!({ "data": { "a b": "x" } })), "data[a b]", "Invalid").await;
    refuses(service(json!({ "selector": { "app": "a" } })), "spec.ports", "Required").await;
    let internal = json!({ "type": "Internal", "ports": [{ "port": 80 }] });
    refuses(service(internal), "spec.type", "NotSupported").await;
    let unnamed = json!({ "ports": [{ "port": 80 }, { "port": 81 }] });
    refuses(service(unnamed), "spec.ports[0].name", "Required").await;
    refuses(deployment(json!({ "selector": null })), "spec.selector", "Required").await;
    let empty = deployment(json!({ "selector": { "matchLabels": null } }));
    refuses(empty, "spec.selector", "Invalid").await;
    let other_labels = json!({ "selector": { "matchLabels": { "app": "b" } } });
    refuses(deployment(other_labels), "spec.template.metadata.labels", "Invalid").await;
    let bare = json!({ "selector": { "matchExpressions": either } });
    refuses(deployment(bare), "spec.selector.matchExpressions[0].values", "Required").await;
    refuses(deployment(json!({ "replicas": -1 })), "spec.replicas", "Invalid").await;
    let recreate =
        json!({ "strategy": { "type": "Recreate", "rollingUpdate": { "maxSurge": 1 } } });
    refuses(deployment(recreate), "spec.strategy.rollingUpdate", "Forbidden").await;
    let never = json!({ "template": { "spec": { "restartPolicy": "Never" } } });
    refuses(deployment(never), "spec.template.spec.restartPolicy", "NotSupported").await;
}

#[tokio::test]
async fn patches_that_make_no_sense_are_refused() {
    let (_world, mut client) = Client::with_world().await;
    let (_, before) = client.post(MAPS, map("a")).await;
    let operations = "application/json-patch+json";
    let strategic = "application/strategic-merge-patch+json";
    let cases = [
        (operations, "", "{}", 400),
        (operations, "", "[{\"op\":\"remove\",\"path\":\"/x\"}]", 422),
        (operations, "", "[{\"op\":\"replace\",\"path\":\"/kind\",\"value\":\"Pod\"}]", 400),
        (MERGE.1, "", "7", 400),
        (MERGE.1, "", "{\"metadata\":{\"name\":\"b\"}}", 400),
        (MERGE.1, "", "{\"metadata\":{\"uid\":\"b\"}}", 409),
        (strategic, "", "[]", 400),
        (strategic, "", "{\"$patch\":\"grow\"}", 400),
        ("application/json", "", "{}", 415),
        (APPLY.1, "", "{}", 422),
        (APPLY.1, "?fieldManager=m", "metadata: { managedFields: [{}] }", 400),
        (APPLY.1, "?fieldManager=m", "metadata: { name: b }", 400),
        (APPLY.1, "?fieldManager=m", "kind: Pod", 400),
        (APPLY.1, "?fieldManager=m&force=maybe", "data: {}", 400),
    ];
    for (media_type, query, body, expected) in cases {
        let path = format!("{MAPS}/a{query}");
        let (code, status) =
            client.ask("PATCH", &path, &[("content-type", media_type)], body).await;
        assert_eq!(code, expected, "{media_type} {body}: {status}");
    }
    assert_eq!(client.get(&format!("{MAPS}/a")).await.1, before, "nothing was half applied");
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Site {
    spec: SiteSpec,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct SiteSpec {
    domain: String,
    #[serde(default)]
    pages: u32,
}

impl Kind for Site {
    const GROUP: &'static str = "example.com";
    const VERSION: &'static str = "v1";
    const KIND: &'static str = "Site";
    const PLURAL: &'static str = "sites";
    const NAMESPACED: bool = true;
}

#[tokio::test]
async fn rust_types_are_served_like_any_kind_and_held_to_their_schema() {
    let schema = json!({ "type": "object", "properties": { "spec": {
        "type": "object", "properties": {
            "domain": { "type": "string", "minLength": 3 },
            "pages": { "type": "integer", "default": 1, "maximum": 9 },
        } } } });
    let mut registry = registry();
    registry.register(KindInfo::of::<Site>().with_schema(schema)).unwrap();
    let seams = Seams::system();
    let store = MemoryStore::new(seams.clock.clone());
    let objects = Objects::new(store, registry.into(), seams);
    create(&objects, world::namespace("default")).await;
    let (server, mut client) = Client::with_server(Api::new(objects)).await;
    let sites = "/apis/example.com/v1/namespaces/default/sites";
    let site = |spec: Value| json!({ "apiVersion": "example.com/v1", "kind": "Site", "metadata": { "generateName": "s" }, "spec": spec });
    let (code, made) = client.post(sites, site(json!({ "domain": "a.b", "colour": 1 }))).await;
    assert_eq!((code, &made["spec"]), (201, &json!({ "domain": "a.b", "pages": 1 })));
    let (code, status) = client.post(sites, site(json!({ "domain": "a", "pages": 10 }))).await;
    assert_eq!(code, 422);
    assert_eq!(status["details"]["causes"].as_array().unwrap().len(), 2, "{status}");
    assert_eq!(client.post(sites, site(json!({ "domain": 1 }))).await.0, 400);
    let (_, groups) = client.get("/apis").await;
    assert!(groups.to_string().contains("example.com/v1"));
    assert_eq!(client.get("/openapi/v3/apis/example.com/v1").await.0, 200);
    server.stop().await;
}
