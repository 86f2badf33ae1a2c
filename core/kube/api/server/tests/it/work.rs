//! The work of a request follows what it sends or changes, and not what else is stored. Work is counted in
//! allocations, with one and with ten times the data: decoding takes at least one for each field.

use crate::allocations::counted;
use crate::client::{read, send};
use crate::world::{self, create};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::Response;
use quorate_reconcile::Cache;
use quorate_resources::Objects;
use quorate_seams::{Seams, spawn};
use quorate_server::access::{Action, Authorizer, Rbac, User, Verdict};
use quorate_server::{Api, ResponseBody};
use quorate_test_support::soon;
use serde_json::{Value, json};
use std::sync::Arc;

const JSON: &str = "application/json";
const TABLE: &str = "application/json;as=Table;v=v1;g=meta.k8s.io";
const METADATA: &str = "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io";
const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";
const DEFINITION: &str =
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/sites.example.com";
const PODS: &str = "/api/v1/namespaces/default/pods";
const SITES: &str = "/apis/example.com/v1/namespaces/default/sites";

struct Server {
    objects: Objects,
    cache: Arc<Cache>,
    api: Api,
}

impl Server {
    async fn start() -> Self {
        let objects = world::objects(Seams::system()).await;
        create(&objects, definition(json!({ "zone": { "type": "string", "default": "a" } }))).await;
        Self::over(objects).await
    }

    async fn over(objects: Objects) -> Self {
        let cache = Cache::start(objects.clone()).await.unwrap();
        Self { api: Api::new(objects.clone()).with_cache(cache.clone()), objects, cache }
    }

    async fn add(&self, object: Value) {
        let created = create(&self.objects, object).await;
        self.cache.wait_for(created.metadata.resource_version.unwrap()).await;
    }

    async fn ask(&self, path: &str, accept: &str) -> Response<ResponseBody> {
        let request =
            hyper::Request::get(path).header("host", "localhost").header("accept", accept);
        let response = self.api.handle(request.body(Full::<Bytes>::default()).unwrap()).await;
        assert_eq!(response.status(), 200, "{path} as {accept}");
        response
    }

    async fn bytes(&self, path: &str, accept: &str) -> Bytes {
        self.ask(path, accept).await.collect().await.unwrap().to_bytes()
    }

    /// The work of a read that was made before.
    async fn work(&self, path: &str, accept: &str) -> u64 {
        self.bytes(path, accept).await;
        counted(self.bytes(path, accept)).await
    }
}

fn definition(fields: Value) -> Value {
    let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true, "properties": fields });
    json!({ "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "sites.example.com" },
        "spec": { "group": "example.com", "scope": "Namespaced",
            "names": { "plural": "sites", "kind": "Site" },
            "versions": [{ "name": "v1", "served": true, "storage": true,
                "schema": { "openAPIV3Schema": schema },
                "selectableFields": [{ "jsonPath": ".zone" }] }] } })
}

/// A pod with this many arguments, and its name as a label.
fn pod(number: usize, arguments: usize) -> Value {
    let mut pod = world::pod(&format!("n{number}"), "web");
    pod["metadata"]["labels"] = json!({ "app": format!("n{number}") });
    pod["spec"]["containers"][0]["args"] = json!(vec!["--an-argument-of-some-length"; arguments]);
    pod
}

fn site(number: usize, arguments: usize) -> Value {
    let mut site = pod(number, arguments);
    site["apiVersion"] = json!("example.com/v1");
    site["kind"] = json!("Site");
    site
}

#[track_caller]
fn assert_level(small: u64, large: u64, what: &str) {
    assert!(large < small * 3 / 2, "{what}: from {small} to {large} allocations");
}

#[tokio::test]
async fn lists_of_any_kind_and_form_decode_no_bodies() {
    let servers = [Server::start().await, Server::start().await];
    for (server, arguments) in servers.iter().zip([100, 1000]) {
        for number in 0..5 {
            server.add(pod(number, arguments)).await;
            server.add(site(number, arguments)).await;
        }
    }
    for (path, field, forms) in [
        (PODS, "status.phase", &[JSON, METADATA, TABLE, PROTOBUF][..]),
        (SITES, "zone", &[JSON, METADATA, TABLE]),
    ] {
        for query in ["", "limit=3", "labelSelector=app", &format!("fieldSelector={field}!%3Dx")] {
            for form in forms {
                let path = format!("{path}?{query}");
                let small = servers[0].work(&path, form).await;
                assert_level(
                    small,
                    servers[1].work(&path, form).await,
                    &format!("{path} as {form}"),
                );
            }
        }
    }
}

#[tokio::test]
async fn objects_that_are_not_selected_are_not_read() {
    let servers = [Server::start().await, Server::start().await];
    for (server, count) in servers.iter().zip([10, 100]) {
        for number in 0..count {
            server.add(pod(number, 1)).await;
            server.add(site(number, 1)).await;
        }
    }
    for path in [
        &format!("{PODS}?limit=500&fieldSelector=status.phase%3DFailed"),
        &format!("{SITES}?labelSelector=app%3Dn1"),
        &format!("{SITES}?fieldSelector=zone%3Db"),
        "/apis/metrics.k8s.io/v1beta1/namespaces/default/pods?labelSelector=app%3Dn1",
    ] {
        assert_level(servers[0].work(path, JSON).await, servers[1].work(path, JSON).await, path);
    }
}

/// A cache that starts with more than 512 objects keeps only their JSON.
#[tokio::test]
async fn a_table_of_objects_that_are_not_decoded_is_that_of_the_store() {
    let objects = world::objects(Seams::system()).await;
    for number in 0..260 {
        create(&objects, pod(number, 100)).await;
        let secret = json!({ "apiVersion": "v1", "kind": "Secret",
            "metadata": { "name": format!("n{number}"), "namespace": "default" },
            "stringData": { "a": "x".repeat(3000), "b": "" } });
        create(&objects, secret).await;
    }
    let server = Server::over(objects.clone()).await;
    let uncached = Server { api: Api::new(objects.clone()), objects, cache: server.cache.clone() };
    for path in [PODS, "/api/v1/secrets"] {
        let rows = async |server: &Server| {
            let (_, mut table) = read(server.ask(path, TABLE).await).await;
            for row in table["rows"].as_array_mut().unwrap() {
                // The age may change between two requests.
                row["cells"].as_array_mut().unwrap().remove(if path == PODS { 4 } else { 3 });
            }
            table["rows"].take()
        };
        let expected = rows(&uncached).await;
        assert!(rows(&server).await == expected, "{path}");
        assert!(rows(&server).await == expected, "{path}, from the outlines");
    }
}

#[tokio::test]
async fn only_the_first_watcher_encodes_an_event() {
    let server = Server::start().await;
    for (number, form) in [JSON, METADATA, PROTOBUF].into_iter().enumerate() {
        let revision = server.objects.store().status().revision;
        let path = format!("{PODS}?watch=true&resourceVersion={revision}");
        let watches = [server.ask(&path, form).await, server.ask(&path, form).await];
        // Long events are sent without a copy.
        let mut pod = pod(number, 1);
        pod["metadata"]["annotations"] = json!({ "text": "x".repeat(10_000) });
        server.add(pod).await;
        let mut frames = Vec::new();
        for mut watch in watches {
            frames.push(watch.frame().await.unwrap().unwrap().into_data().unwrap());
        }
        assert_eq!(frames[0].as_ptr(), frames[1].as_ptr(), "{form}");
    }
}

#[tokio::test]
async fn a_list_in_protobuf_is_the_same_whether_it_is_streamed_or_one_page() {
    let server = Server::start().await;
    for number in 0..40 {
        server.add(pod(number, 1)).await;
    }
    let page = server.bytes(&format!("{PODS}?limit=500"), PROTOBUF).await;
    assert_eq!(server.bytes(PODS, PROTOBUF).await, page);
    let first = server.ask(PODS, PROTOBUF).await.frame().await.unwrap().unwrap();
    assert!(first.into_data().unwrap().len() < page.len());
}

#[tokio::test]
async fn a_client_that_prefers_protobuf_gets_it_for_lists_and_watches_of_built_in_kinds() {
    let server = Server::start().await;
    server.add(pod(0, 1)).await;
    let typed = format!("{PROTOBUF}, */*");
    for (path, accept, expected) in [
        (PODS, typed.as_str(), PROTOBUF),
        (&format!("{PODS}?limit=500"), &typed, PROTOBUF),
        (&format!("{PODS}?watch=true"), &typed, &format!("{PROTOBUF};stream=watch")),
        (PODS, &format!("{JSON},{PROTOBUF}"), JSON),
        (&format!("{PODS}/n0"), &typed, JSON),
        ("/api/v1/secrets", &typed, JSON),
        (SITES, &typed, JSON),
    ] {
        let response = server.ask(path, accept).await;
        assert_eq!(response.headers()["content-type"], expected, "{path} as {accept}");
    }
    assert_eq!(server.bytes(PODS, &typed).await, server.bytes(PODS, PROTOBUF).await);
}

#[tokio::test]
async fn a_page_of_long_metadata_has_each_object_once() {
    let server = Server::start().await;
    for number in 0..8 {
        let mut pod = pod(number, 1);
        pod["metadata"]["annotations"] = json!({ "text": "x".repeat(200_000) });
        server.add(pod).await;
    }
    let (_, list) = read(server.ask(&format!("{PODS}?limit=7"), METADATA).await).await;
    let names = list["items"].as_array().unwrap().iter().map(|it| it["metadata"]["name"].clone());
    assert_eq!(Value::from_iter(names), json!(["n0", "n1", "n2", "n3", "n4", "n5", "n6"]));
    assert_eq!(list["metadata"]["remainingItemCount"], 1);
}

#[tokio::test]
async fn what_is_known_of_an_object_ends_with_the_definition_of_its_kind() {
    let objects = world::objects(Seams::system()).await;
    create(&objects, definition(json!({ "zone": { "type": "string" } }))).await;
    create(&objects, site(0, 100)).await;
    let mut servers = Vec::new();
    for zone in ["a", "b"] {
        // The second cache has the object with the first default.
        let server = Server::over(objects.clone()).await;
        server.bytes(&format!("{SITES}?fieldSelector=zone!%3Dx"), JSON).await;
        servers.push(server);
        let changed = definition(json!({ "zone": { "type": "string", "default": zone } }));
        objects.update(serde_json::from_value(changed).unwrap()).await.unwrap();
        for server in &servers {
            for query in ["", "labelSelector=app%3Dn0", &format!("fieldSelector=zone%3D{zone}")] {
                let (_, list) = read(server.ask(&format!("{SITES}?{query}"), JSON).await).await;
                assert_eq!(list["items"][0]["zone"], zone, "{query}");
            }
        }
    }
}

#[tokio::test]
async fn a_new_role_binding_costs_the_same_beside_many() {
    let mut work = Vec::new();
    for count in [20, 200] {
        let objects = world::objects(Seams::system()).await;
        let rbac = Rbac::new(objects.clone());
        rbac.bootstrap().await.unwrap();
        let action = Action::resource("get", "", "pods").in_namespace("default");
        let mut last = 0;
        for name in (0..count).map(|number| format!("user{number}")) {
            let binding = json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
                "metadata": { "name": name, "namespace": "default" },
                "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit" },
                "subjects": [{ "kind": "User", "name": name }] });
            create(&objects, binding).await;
            let authorize = async {
                let verdict = rbac.authorize(&User::new(name), &action).await;
                assert!(matches!(verdict, Ok(Verdict::Allow(_))), "{verdict:?}");
            };
            last = counted(authorize).await;
        }
        work.push(last);
    }
    assert_level(work[0], work[1], "a binding");
    assert!(work[1] < 300, "{work:?}: are the default roles read again?");
}

#[tokio::test]
async fn a_new_api_service_costs_the_same_beside_many() {
    let mut work = Vec::new();
    for count in [10, 100] {
        let server = Server::start().await;
        let api = server.api.clone();
        let _aggregator = spawn(async move { api.run_aggregator().await });
        let mut last = 0;
        for version in (0..count).map(|number| format!("v1alpha{number}")) {
            let service = json!({ "apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService",
                "metadata": { "name": format!("{version}.apps") },
                "spec": { "group": "apps", "version": version, "groupPriorityMinimum": 1, "versionPriority": 1,
                    "service": { "namespace": "default", "name": "other" } } });
            // The aggregator answers each with one write: the condition that a built-in group is not passed on.
            let register = async {
                let created = create(&server.objects, service).await;
                soon(server.cache.wait_for(created.metadata.resource_version.unwrap().next()))
                    .await;
            };
            last = counted(register).await;
        }
        work.push(last);
    }
    assert_level(work[0], work[1], "an APIService");
}

#[tokio::test]
async fn the_metric_series_of_a_kind_end_with_it() {
    let server = Server::start().await;
    server.bytes(SITES, JSON).await;
    let has_series = async || {
        let page = server.bytes("/metrics", "*/*").await;
        str::from_utf8(&page).unwrap().contains(r#"resource="sites""#)
    };
    assert!(has_series().await);
    assert_eq!(send(&server.api, "DELETE", DEFINITION, &json!({})).await.0, 200);
    assert!(!has_series().await);
}
