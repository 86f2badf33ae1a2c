//! CustomResourceDefinitions that are changed or deleted while there are objects of their kind.

use crate::client::{Client, read};
use serde_json::{Value, json};

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const DEFINITION: &str =
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/sites.example.com";
const SITES: &str = "/apis/example.com/v1/sites";
const SITE: &str = "/apis/example.com/v1/sites/a";

/// Defines a kind, and creates an object with a finalizer.
async fn define(client: &mut Client) {
    let schema = json!({ "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
    let version = json!({ "name": "v1", "served": true, "storage": true, "schema": schema });
    let definition = json!({ "metadata": { "name": "sites.example.com" }, "spec": {
        "group": "example.com", "scope": "Cluster", "names": { "plural": "sites", "kind": "Site" },
        "versions": [version] } });
    assert_eq!(client.json("POST", DEFINITIONS, definition).await.0, 201);
    let site = json!({ "metadata": { "name": "a", "finalizers": ["example.com/tidy-up"] } });
    assert_eq!(client.json("POST", SITES, site).await.0, 201);
}

#[tokio::test]
async fn a_definition_outlives_the_finalizers_of_its_objects() {
    let (_world, mut client) = Client::with_world().await;
    define(&mut client).await;
    let (code, marked) = client.json("DELETE", DEFINITION, Value::Null).await;
    assert_eq!(
        (code, &marked["metadata"]["finalizers"]),
        (200, &json!([quorate_resources::custom::CLEANUP]))
    );
    assert!(client.get(SITE).await.1["metadata"]["deletionTimestamp"].is_string());
    let done = json!({ "metadata": { "finalizers": null } });
    assert_eq!(client.json("PATCH", SITE, done).await.0, 200);
    // As the controller of definitions does.
    assert_eq!(client.json("DELETE", DEFINITION, Value::Null).await.0, 200);
    assert_eq!(client.get(DEFINITION).await.0, 404);
}

#[tokio::test]
async fn a_definition_that_is_not_deleted_keeps_its_objects() {
    let (_world, mut client) = Client::with_world().await;
    define(&mut client).await;
    let another = json!({ "preconditions": { "uid": "another" } });
    assert_eq!(client.json("DELETE", DEFINITION, another).await.0, 409);
    let (_, site) = client.get(SITE).await;
    assert_eq!(
        (&site["kind"], &site["metadata"]["deletionTimestamp"]),
        (&json!("Site"), &Value::Null)
    );
}

#[tokio::test]
async fn a_definition_whose_kind_belongs_to_another_takes_no_objects_with_it() {
    let (_world, mut client) = Client::with_world().await;
    define(&mut client).await;
    let (_, mut twin) = client.get(DEFINITION).await;
    twin["metadata"] = json!({ "name": "sitez.example.com" });
    twin["spec"]["names"] = json!({ "plural": "sitez", "kind": "Site" });
    assert_eq!(client.json("POST", DEFINITIONS, twin).await.0, 201);
    let twin = DEFINITION.replace("sites", "sitez");
    let (code, answer) = client.json("DELETE", &twin, Value::Null).await;
    assert_eq!(code, 200, "{answer}");
    let (_, site) = client.get(SITE).await;
    assert_eq!(
        (&site["kind"], &site["metadata"]["deletionTimestamp"]),
        (&json!("Site"), &Value::Null)
    );
}

#[tokio::test]
async fn a_new_default_applies_to_the_objects_that_exist() {
    let (_world, mut client) = Client::with_world().await;
    define(&mut client).await;
    let size = json!({ "type": "integer", "default": 3 });
    let schema = json!({ "type": "object", "properties": { "size": size } });
    let version = json!({ "name": "v1", "served": true, "storage": true,
        "schema": { "openAPIV3Schema": schema } });
    let versions = json!({ "spec": { "versions": [version] } });
    assert_eq!(client.json("PATCH", DEFINITION, versions).await.0, 200);
    let (_, site) = client.get(SITE).await;
    let (_, sites) = client.get(SITES).await;
    let (_, event) = client.get(&format!("{SITES}?watch=true&timeoutSeconds=1")).await;
    for site in [&site, &sites["items"][0], &event["object"]] {
        assert_eq!(site["size"], 3, "{site}");
    }
}

/// With Flux, a null in the values of a Helm release removes a default of its chart.
#[tokio::test]
async fn a_null_stays_whichever_way_it_is_sent() {
    let (_world, mut client) = Client::with_world().await;
    define(&mut client).await;
    let site = |limits: Value| {
        json!({ "apiVersion": "example.com/v1", "kind": "Site", "metadata": { "name": "b" },
            "values": { "limits": limits } })
    };
    let (code, created) = client.json("POST", SITES, site(Value::Null)).await;
    assert_eq!((code, &created["values"]), (201, &site(Value::Null)["values"]));
    let (path, headers) = (
        format!("{SITES}/b?fieldManager=flux&force=true"),
        [("content-type", "application/apply-patch+yaml")],
    );
    for limits in [json!({ "cpu": 1 }), Value::Null, Value::Null] {
        let body = site(limits.clone()).to_string();
        let (code, applied) = read(client.send("PATCH", &path, &headers, body).await).await;
        assert_eq!((code, &applied["values"]), (200, &site(limits)["values"]), "{applied}");
    }
}

#[tokio::test]
async fn objects_are_stored_only_if_they_can_be_read_again() {
    let (_world, mut client) = Client::with_world().await;
    define(&mut client).await;
    let schema = |schema: Value| {
        let version = json!({ "name": "v1", "served": true, "storage": true,
            "schema": { "openAPIV3Schema": schema } });
        json!({ "spec": { "versions": [version] } })
    };
    // Six levels lie above this field.
    for (levels, expected) in [(74, 200), (75, 422), (115, 422)] {
        let list = |items, _| json!({ "type": "array", "items": items });
        let lists = (1..levels).fold(json!({ "type": "integer" }), list);
        let deep = schema(json!({ "type": "object", "properties": { "lists": lists } }));
        assert_eq!(client.json("PATCH", DEFINITION, deep).await.0, expected, "{levels}");
    }

    let open = schema(json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true }));
    assert_eq!(client.json("PATCH", DEFINITION, open).await.0, 200);
    for (levels, expected) in [(80, 200), (81, 422), (125, 422)] {
        let spec = (0..levels).fold(json!(1), |inner, _| json!({ "a": inner }));
        let (code, answer) = client.json("PATCH", SITE, json!({ "spec": spec })).await;
        assert_eq!(code, expected, "{levels}: {answer}");
        let (code, list) = client.get(&format!("{SITES}?labelSelector=!other")).await;
        assert_eq!((code, &list["items"][0]["kind"]), (200, &json!("Site")), "{levels}");
    }
}
