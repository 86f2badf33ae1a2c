//! CustomResourceDefinitions with several versions and changing schemas. The answers are those of Kubernetes 1.34.

use crate::client::{APPLY, Client, DEFINITIONS, assert_refused, events};
use crate::definitions::sites;
use crate::world::admitted_objects;
use http_body_util::BodyExt;
use quorate_server::{Api, Server};
use serde_json::{Value, json};

const DEFINITION: &str =
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/sites.example.com";
const V1: &str = "/apis/example.com/v1/sites";
const V2: &str = "/apis/example.com/v2/sites";

fn object(properties: Value) -> Value {
    json!({ "type": "object", "properties": properties })
}

/// A version with these fields in its spec. `v1` is stored.
fn version(name: &str, spec: Value) -> Value {
    let status = object(json!({ "count": { "type": "integer", "minimum": 0 } }));
    json!({ "name": name, "served": true, "storage": name == "v1",
        "schema": { "openAPIV3Schema": object(json!({ "spec": object(spec), "status": status })) } })
}

async fn define(versions: Value) -> (Server, Client) {
    let (server, mut client) = Client::with_server(Api::new(admitted_objects())).await;
    let mut definition = sites(Value::Null);
    definition["spec"]["versions"] = versions;
    client.create(DEFINITIONS, definition).await;
    (server, client)
}

async fn redefine(client: &mut Client, versions: Value) {
    let (code, answer) =
        client.patch(DEFINITION, json!({ "spec": { "versions": versions } })).await;
    assert_eq!(code, 200, "{answer}");
}

fn site(spec: Value) -> Value {
    json!({ "metadata": { "name": "a" }, "spec": spec })
}

fn reason<'v>(definition: &'v Value, condition: &str) -> &'v Value {
    let mut all = definition["status"]["conditions"].as_array().unwrap().iter();
    &all.find(|it| it["type"] == condition).unwrap()["reason"]
}

#[tokio::test]
async fn each_version_validates_defaults_and_prunes_its_requests() {
    let text = |default: &str| json!({ "type": "string", "default": default });
    let one = json!({ "size": { "type": "integer", "maximum": 10 }, "old": text("one"), "both": text("one") });
    let two = json!({ "size": { "type": "integer", "minimum": 5 }, "new": text("two"), "both": text("two") });
    let (_server, mut client) = define(json!([version("v1", one), version("v2", two)])).await;
    assert_refused(
        client.post(V2, site(json!({ "size": 1 }))).await,
        422,
        "greater than or equal to 5",
    );
    let created = client.create(V2, site(json!({ "size": 50, "old": "x" }))).await;
    assert_eq!(created["spec"], json!({ "size": 50, "both": "two" }));
    assert_eq!(client.get(V2).await.1["items"][0], created);
    let path = format!("{V1}/a");
    let (_, changed) = client.patch(&path, site(json!({ "both": "x" }))).await;
    assert_eq!(changed["spec"], json!({ "size": 50, "both": "x", "old": "one" }));
    assert_refused(
        client.patch(&path, site(json!({ "size": 51 }))).await,
        422,
        "less than or equal to 10",
    );
}

#[tokio::test]
async fn each_version_has_its_columns_subresources_and_documents() {
    let [mut one, mut two] =
        ["v1", "v2"].map(|it| version(it, json!({ "size": { "type": "integer" } })));
    one["served"] = json!(false);
    two["additionalPrinterColumns"] =
        json!([{ "name": "Size", "type": "integer", "jsonPath": ".spec.size" }]);
    two["selectableFields"] = json!([{ "jsonPath": ".spec.size" }]);
    two["subresources"] = json!({ "status": {},
        "scale": { "specReplicasPath": ".spec.size", "statusReplicasPath": ".status.count" } });
    let schema = &mut two["schema"]["openAPIV3Schema"];
    schema["properties"]["status"]["properties"]["count"]["default"] = json!(1);
    schema["x-kubernetes-validations"] =
        json!([{ "rule": "!has(self.status) || self.status.count <= self.spec.size" }]);
    let (_server, mut client) = define(json!([one, two])).await;
    client.create(V2, site(json!({ "size": 3 }))).await;

    assert_eq!(client.get(V1).await.0, 404);
    assert_eq!(client.get("/apis/example.com").await.1["versions"].as_array().unwrap().len(), 1);
    assert_eq!(client.get("/apis/example.com/v2").await.1["resources"][1]["name"], "sites/status");
    let (_, document) = client.get("/openapi/v3/apis/example.com/v2").await;
    let published = &document["components"]["schemas"]["com.example.v2.Site"];
    assert_eq!(published["x-kubernetes-selectable-fields"], json!([{ "fieldPath": "spec.size" }]));
    let table = ("accept", "application/json;as=Table;v=v1;g=meta.k8s.io");
    assert_eq!(
        client.ask("GET", V2, &[table], String::new()).await.1["rows"][0]["cells"],
        json!(["a", 3])
    );

    let status = format!("{V2}/a/status");
    assert_eq!(client.patch(&status, json!({ "status": {} })).await.1["status"]["count"], 1);
    for (count, words) in [
        (9, r#"<nil>: Invalid value: "object": failed rule: !has"#),
        (-1, "status.count: Invalid value: -1: count in body should be greater"),
    ] {
        assert_refused(
            client.patch(&status, json!({ "status": { "count": count } })).await,
            422,
            words,
        );
    }

    let strategic = ("content-type", "application/strategic-merge-patch+json");
    assert_eq!(client.ask("PATCH", &format!("{V2}/a/scale"), &[strategic], "{}").await.0, 415);
    let scale =
        json!({ "apiVersion": "autoscaling/v1", "kind": "Scale", "spec": { "replicas": 4 } });
    for (force, code, size) in [(false, 409, 3), (true, 200, 4)] {
        let path = format!("{V2}/a/scale?fieldManager=scaler&force={force}");
        assert_eq!(client.ask("PATCH", &path, &[APPLY], scale.to_string()).await.0, code);
        assert_eq!(client.get(&format!("{V2}/a/scale")).await.1["spec"]["replicas"], size);
    }
}

#[tokio::test]
async fn only_unchanged_values_are_spared_by_a_stricter_schema() {
    let versions = |least: u32, longest: u32| {
        let mut port = object(
            json!({ "name": { "type": "string" }, "port": { "type": "integer", "minimum": least } }),
        );
        port["required"] = json!(["name"]);
        let ports = json!({ "type": "array", "items": port,
            "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"] });
        json!([version(
            "v1",
            json!({ "ports": ports, "code": { "type": "string", "maxLength": longest } })
        )])
    };
    let (_server, mut client) = define(versions(1, 9)).await;
    let web = json!({ "name": "web", "port": 80 });
    client
        .create(
            V1,
            site(json!({ "code": "aaa", "ports": [{ "name": "admin", "port": 9000 }, web] })),
        )
        .await;
    redefine(&mut client, versions(1024, 2)).await;
    for (spec, code) in [
        (json!({ "ports": [web] }), 200),
        (json!({ "ports": [{ "name": "other", "port": 80 }] }), 422),
        (json!({ "code": "bbb" }), 422),
    ] {
        assert_eq!(client.patch(&format!("{V1}/a"), site(spec.clone())).await.0, code, "{spec}");
    }
}

#[tokio::test]
async fn refusals_have_the_words_of_kubernetes() {
    let spec = json!({
        "code": { "type": "string", "pattern": "^a" },
        "ratio": { "type": "number", "maximum": 3e6 },
        "tags": { "type": "array", "maxItems": 1, "x-kubernetes-list-type": "set",
            "items": { "type": "string", "anyOf": [{ "misspelt": true }] } },
        "pod": { "type": "object", "x-kubernetes-embedded-resource": true, "x-kubernetes-preserve-unknown-fields": true },
    });
    let (_server, mut client) = define(json!([version("v1", spec)])).await;
    for (spec, code, words) in [
        (
            json!({ "code": "b" }),
            422,
            r#"spec.code: Invalid value: "b": spec.code in body should match '^a'"#,
        ),
        (
            json!({ "code": 1 }),
            422,
            r#""integer": spec.code in body must be of type string: "integer""#,
        ),
        (
            json!({ "ratio": 4_000_000.5 }),
            422,
            "4.0000005e+06: spec.ratio in body should be less than or equal to 3e+06",
        ),
        (
            json!({ "tags": ["x", "x"] }),
            422,
            r#"Too many: 2: must have at most 1 item, spec.tags[1]: Duplicate value: "x"]"#,
        ),
        (
            json!({ "pod": {} }),
            422,
            "[spec.pod.apiVersion: Required value, spec.pod.kind: Required value]",
        ),
        (json!({ "pod": { "metadata": { "name": 1 } } }), 400, "spec.pod.metadata: Invalid value"),
    ] {
        assert_refused(client.post(V1, site(spec)).await, code, words);
    }
}

#[tokio::test]
async fn a_definition_is_served_once_another_has_freed_its_names() {
    let (_server, mut client) = define(json!([version("v1", json!({}))])).await;
    client
        .create(V1, json!({ "metadata": { "name": "a", "finalizers": ["example.com/hold"] } }))
        .await;
    let mut racks = sites(object(json!({})));
    racks["metadata"]["name"] = json!("racks.example.com");
    racks["spec"]["names"] = json!({ "plural": "racks", "kind": "Rack", "shortNames": ["site"] });
    let racks = client.create(DEFINITIONS, racks).await;
    assert_eq!(reason(&racks, "NamesAccepted"), "ShortNamesConflict");
    assert_eq!(reason(&racks, "Established"), "NotAccepted");

    assert_eq!(
        reason(&client.delete(DEFINITION).await.1, "Terminating"),
        "InstanceDeletionInProgress"
    );
    assert_refused(
        client.post(V1, json!({ "metadata": { "name": "b" } })).await,
        403,
        "is terminating",
    );
    assert_eq!(client.get("/apis/example.com/v1/racks").await.0, 404);
    client.patch(&format!("{V1}/a"), json!({ "metadata": { "finalizers": null } })).await;
    assert_eq!(client.get(DEFINITION).await.0, 404);
    assert_eq!(client.get("/apis/example.com/v1/racks").await.0, 200);
}

#[tokio::test]
async fn conditions_tell_of_approval_and_of_a_bundle_without_certificates() {
    let (_server, mut client) = Client::with_server(Api::new(admitted_objects())).await;
    let mut definition = sites(object(json!({})));
    definition["metadata"] = json!({ "name": "sites.a.k8s.io", "annotations": { "api-approved.kubernetes.io": "unapproved" } });
    definition["spec"]["group"] = json!("a.k8s.io");
    definition["spec"]["conversion"] = json!({ "strategy": "Webhook", "webhook": {
        "conversionReviewVersions": ["v1"], "clientConfig": { "url": "https://127.0.0.1:1", "caBundle": "Cg==" } } });
    let created = client.create(DEFINITIONS, definition).await;
    assert_eq!(reason(&created, "KubernetesAPIApprovalPolicyConformant"), "UnapprovedAnnotation");
    assert_eq!(reason(&created, "Established"), "InvalidCABundle");
    let path = format!("{DEFINITIONS}/sites.a.k8s.io");
    let (_, mended) = client.patch(&path, json!({ "spec": { "conversion": null } })).await;
    assert_eq!(reason(&mended, "Established"), "InitialNamesAccepted");
}

#[tokio::test]
async fn a_definition_keeps_the_observed_generation_that_a_client_writes() {
    let (_server, mut client) = define(json!([version("v1", json!({}))])).await;
    let status = json!({ "status": { "observedGeneration": 1 } });
    assert_eq!(client.patch(&format!("{DEFINITION}/status"), status).await.0, 200);
    let short = json!({ "spec": { "names": { "shortNames": ["st"] } } });
    let (_, changed) = client.patch(DEFINITION, short).await;
    assert_eq!(changed["metadata"]["generation"], 2, "{changed}");
    assert_eq!(changed["status"]["observedGeneration"], 1, "{changed}");
}

#[tokio::test]
async fn a_changed_definition_ends_its_watches_and_renews_its_document() {
    let (server, mut client) = define(json!([version("v1", json!({}))])).await;
    let document = "/openapi/v3/apis/example.com/v1";
    assert!(!client.get(document).await.1.to_string().contains("colour"));
    client.create(V1, site(json!({}))).await;
    let mut watcher = Client::to(server.address()).await;
    let watch = watcher.send("GET", &format!("{V1}?watch=true"), &[], String::new()).await;
    redefine(&mut client, json!([version("v1", json!({ "colour": { "type": "string" } }))])).await;
    assert_eq!(events(&watch.into_body().collect().await.unwrap().to_bytes()).count(), 1);
    assert!(client.get(document).await.1.to_string().contains("colour"));
}

#[tokio::test]
async fn a_field_is_hidden_while_the_schema_lacks_it() {
    let text = json!({ "type": "string" });
    let both = json!([version("v1", json!({ "a": text, "b": text }))]);
    let (_server, mut client) = define(both.clone()).await;
    let created = client.create(V1, site(json!({ "a": "x", "b": "y" }))).await;
    redefine(&mut client, json!([version("v1", json!({ "a": text }))])).await;
    assert_eq!(client.get(&format!("{V1}/a")).await.1["spec"], json!({ "a": "x" }));
    assert_eq!(client.get(V1).await.1["items"][0]["spec"], json!({ "a": "x" }));
    redefine(&mut client, both).await;
    assert_eq!(client.get(&format!("{V1}/a")).await.1, created);
}

#[tokio::test]
async fn a_write_of_the_status_stores_no_default_in_the_spec() {
    let one = version("v1", json!({ "a": { "type": "string" } }));
    let mut two = version("v2", json!({ "a": { "type": "string", "default": "x" } }));
    two["subresources"] = json!({ "status": {} });
    let (_server, mut client) = define(json!([one, two])).await;
    client.create(V1, site(json!({}))).await;
    let (_, written) =
        client.patch(&format!("{V2}/a/status"), json!({ "status": { "count": 1 } })).await;
    assert_eq!(written["spec"], json!({}));
    assert_eq!(written["status"]["count"], 1);
}

#[tokio::test]
async fn defaults_add_no_unknown_field_to_embedded_metadata() {
    let default =
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "b", "odd": 1 } });
    let pod = json!({ "type": "object", "default": default,
        "x-kubernetes-embedded-resource": true, "x-kubernetes-preserve-unknown-fields": true });
    let (_server, mut client) = define(json!([version("v1", json!({ "pod": pod }))])).await;
    let created = client.create(V1, site(json!({}))).await;
    assert_eq!(created["spec"]["pod"]["metadata"], json!({ "name": "b" }));
}

#[tokio::test]
async fn an_update_without_a_change_obeys_transition_rules_and_the_schema_of_its_type() {
    let rising =
        json!({ "type": "integer", "x-kubernetes-validations": [{ "rule": "self > oldSelf" }] });
    let mut two = version("v2", json!({ "size": { "type": "integer" } }));
    two["schema"]["openAPIV3Schema"]["properties"]["apiVersion"] =
        json!({ "type": "string", "pattern": "v1$" });
    let (_server, mut client) =
        define(json!([version("v1", json!({ "size": rising })), two])).await;
    client.create(V1, site(json!({ "size": 1 }))).await;
    assert_refused(client.patch(&format!("{V1}/a"), json!({})).await, 422, "failed rule");
    assert_refused(client.patch(&format!("{V2}/a"), json!({})).await, 422, "apiVersion in body");
}

#[tokio::test]
async fn a_namespaced_kind_is_only_listed_without_a_namespace() {
    let (_server, mut client) = Client::with_server(Api::new(admitted_objects())).await;
    let mut definition = sites(Value::Null);
    definition["spec"]["versions"] = json!([version("v1", json!({}))]);
    definition["spec"]["scope"] = json!("Namespaced");
    client.create(DEFINITIONS, definition).await;
    assert_eq!(client.get(V1).await.0, 200);
    assert_eq!(client.post(V1, site(json!({}))).await.0, 404);
    assert_eq!(client.delete(V1).await.0, 404);
}
