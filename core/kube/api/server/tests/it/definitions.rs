//! CustomResourceDefinitions that are changed or deleted while there are objects of their kind.

use crate::client::{APPLY, Client, DEFINITIONS};
use crate::world::World;
use serde_json::{Value, json};

const DEFINITION: &str =
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/sites.example.com";
const SITES: &str = "/apis/example.com/v1/sites";
const SITE: &str = "/apis/example.com/v1/sites/a";

/// The part of a definition that gives its only version a schema.
fn with_schema(schema: Value) -> Value {
    let version = json!({ "name": "v1", "served": true, "storage": true,
        "schema": { "openAPIV3Schema": schema } });
    json!({ "spec": { "versions": [version] } })
}

/// The definition of a cluster-scoped kind.
pub(crate) fn sites(schema: Value) -> Value {
    json!({ "metadata": { "name": "sites.example.com" }, "spec": {
        "group": "example.com", "scope": "Cluster", "names": { "plural": "sites", "kind": "Site" },
        "versions": with_schema(schema)["spec"]["versions"] } })
}

/// Defines a kind, and creates an object with a finalizer.
async fn with_site() -> (World, Client) {
    let (world, mut client) = Client::with_world().await;
    let open = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    client.create(DEFINITIONS, sites(open)).await;
    let site = json!({ "metadata": { "name": "a", "finalizers": ["example.com/tidy-up"] } });
    client.create(SITES, site).await;
    (world, client)
}

#[tokio::test]
async fn a_definition_outlives_the_finalizers_of_its_objects() {
    let (_world, mut client) = with_site().await;
    let (code, marked) = client.delete(DEFINITION).await;
    assert_eq!(code, 200);
    assert_eq!(marked["metadata"]["finalizers"], json!([quorate_resources::custom::CLEANUP]));
    assert!(client.get(SITE).await.1["metadata"]["deletionTimestamp"].is_string());
    let done = json!({ "metadata": { "finalizers": null } });
    assert_eq!(client.patch(SITE, done).await.0, 200);
    assert_eq!(client.get(DEFINITION).await.0, 404);
}

#[tokio::test]
async fn a_definition_that_is_not_deleted_keeps_its_objects() {
    let (_world, mut client) = with_site().await;
    let another = json!({ "preconditions": { "uid": "another" } });
    assert_eq!(client.json("DELETE", DEFINITION, another).await.0, 409);
    let (_, site) = client.get(SITE).await;
    assert_eq!(site["kind"], "Site");
    assert_eq!(site["metadata"]["deletionTimestamp"], Value::Null);
}

#[tokio::test]
async fn a_definition_whose_kind_belongs_to_another_takes_no_objects_with_it() {
    let (_world, mut client) = with_site().await;
    let (_, mut twin) = client.get(DEFINITION).await;
    twin["metadata"] = json!({ "name": "sitez.example.com" });
    twin["spec"]["names"] = json!({ "plural": "sitez", "kind": "Site" });
    client.create(DEFINITIONS, twin).await;
    let twin = DEFINITION.replace("sites", "sitez");
    let (code, answer) = client.delete(&twin).await;
    assert_eq!(code, 200, "{answer}");
    let (_, site) = client.get(SITE).await;
    assert_eq!(site["kind"], "Site");
    assert_eq!(site["metadata"]["deletionTimestamp"], Value::Null);
}

#[tokio::test]
async fn a_new_default_applies_to_the_objects_that_exist() {
    let (_world, mut client) = with_site().await;
    let size = json!({ "type": "integer", "default": 3 });
    let schema = json!({ "type": "object", "properties": { "size": size } });
    assert_eq!(client.patch(DEFINITION, with_schema(schema)).await.0, 200);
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
    let (_world, mut client) = with_site().await;
    let site = |limits: Value| {
        json!({ "apiVersion": "example.com/v1", "kind": "Site", "metadata": { "name": "b" },
            "values": { "limits": limits } })
    };
    let (code, created) = client.post(SITES, site(Value::Null)).await;
    assert_eq!((code, &created["values"]), (201, &site(Value::Null)["values"]));
    let path = format!("{SITES}/b?fieldManager=flux&force=true");
    for limits in [json!({ "cpu": 1 }), Value::Null, Value::Null] {
        let body = site(limits.clone()).to_string();
        let (code, applied) = client.ask("PATCH", &path, &[APPLY], body).await;
        assert_eq!((code, &applied["values"]), (200, &site(limits)["values"]), "{applied}");
    }
}

#[tokio::test]
async fn objects_are_stored_only_if_they_can_be_read_again() {
    let (_world, mut client) = with_site().await;
    // Six levels lie above this field.
    for (levels, expected) in [(74, 200), (75, 422), (115, 422)] {
        let list = |items, _| json!({ "type": "array", "items": items });
        let lists = (1..levels).fold(json!({ "type": "integer" }), list);
        let deep = with_schema(json!({ "type": "object", "properties": { "lists": lists } }));
        assert_eq!(client.patch(DEFINITION, deep).await.0, expected, "{levels}");
    }

    let open =
        with_schema(json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true }));
    assert_eq!(client.patch(DEFINITION, open).await.0, 200);
    for (levels, expected) in [(80, 200), (81, 422), (125, 422)] {
        let spec = (0..levels).fold(json!(1), |inner, _| json!({ "a": inner }));
        let (code, answer) = client.patch(SITE, json!({ "spec": spec })).await;
        assert_eq!(code, expected, "{levels}: {answer}");
        let (code, list) = client.get(&format!("{SITES}?labelSelector=!other")).await;
        assert_eq!((code, &list["items"][0]["kind"]), (200, &json!("Site")), "{levels}");
    }
}
