//! Kinds of `#[derive(CustomResource)]`: registered with one line, or defined at run time.

use crate::site::{Site, SiteSpec};
use hyper::Request as HttpRequest;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Api, ListParams, Patch, PatchParams, PostParams};
use kube::core::Request;
use kube::runtime::{conditions, wait::await_condition};
use kube::{Client, CustomResourceExt};
use quorate_testing::ControlPlane;
use serde_json::{Value, json};

/// Requests a table, as `kubectl get` does.
async fn table(client: &Client, path: &str) -> Value {
    let accept = "application/json;as=Table;v=v1;g=meta.k8s.io";
    let request = HttpRequest::get(path).header("accept", accept).body(Vec::new()).unwrap();
    client.request(request).await.unwrap()
}

async fn serves_sites(client: Client) {
    let sites = Api::<Site>::default_namespaced(client.clone());
    let raw = |body: Value| {
        let request = Request::new("/apis/example.dev/v1/namespaces/default/sites");
        let body = serde_json::to_vec(&body).unwrap();
        request.create(&PostParams::default(), body).unwrap()
    };
    let site = json!({
        "apiVersion": "example.dev/v1", "kind": "Site", "metadata": { "name": "home" },
        "spec": { "domain": "home.dev", "unheard": "of" }, "status": { "ready": 9 },
    });
    let created: Value = client.request(raw(site.clone())).await.unwrap();
    assert_eq!(
        created["spec"],
        json!({ "domain": "home.dev", "replicas": 2 }),
        "filled and pruned"
    );
    assert_eq!(created.get("status"), None, "the status has a door of its own");

    let status = Patch::Merge(json!({ "status": { "ready": 1 }, "spec": { "domain": "other" } }));
    let with_status = sites.patch_status("home", &PatchParams::default(), &status).await.unwrap();
    assert_eq!(with_status.status.unwrap().ready, 1);
    assert_eq!(with_status.spec.domain, "home.dev");

    let scale = Patch::Merge(json!({ "spec": { "replicas": 5 } }));
    let scale = sites.patch_scale("home", &PatchParams::default(), &scale).await.unwrap();
    assert_eq!(scale.spec.unwrap().replicas, Some(5));
    assert_eq!(scale.status.unwrap().replicas, 1);
    assert_eq!(sites.get("home").await.unwrap().spec.replicas, 5);

    let spec = SiteSpec { domain: "x".to_owned(), replicas: 1, note: None };
    let refused =
        sites.create(&PostParams::default(), &Site::new("short", spec)).await.unwrap_err();
    let kube::Error::Api(status) = refused else { panic!("{refused}") };
    assert_eq!(status.code, 422);
    assert!(status.message.contains("spec.domain"), "{}", status.message);

    let of = |domain: &str| ListParams::default().fields(&format!("spec.domain={domain}"));
    assert_eq!(sites.list(&of("home.dev")).await.unwrap().items.len(), 1);
    assert_eq!(sites.list(&of("other.dev")).await.unwrap().items.len(), 0);

    let table = table(&client, "/apis/example.dev/v1/namespaces/default/sites").await;
    let columns = table["columnDefinitions"].as_array().unwrap().iter();
    let names: Vec<&str> = columns.map(|column| column["name"].as_str().unwrap()).collect();
    assert_eq!(names, ["Name", "Domain", "Ready"]);
    assert_eq!(table["rows"][0]["cells"], json!(["home", "home.dev", 1]));
}

#[tokio::test]
async fn a_derived_kind_is_registered_with_one_line() {
    let plane = ControlPlane::builder().custom_resource::<Site>().bare().start().await.unwrap();
    let definitions = Api::<CustomResourceDefinition>::all(plane.client());
    assert!(definitions.get(Site::crd_name()).await.is_ok(), "as in a cluster that has it");
    serves_sites(plane.client()).await;
}

#[tokio::test]
async fn an_operator_may_bring_its_definition_along() {
    let plane = ControlPlane::builder().bare().start().await.unwrap();
    let client = plane.client();
    let definitions = Api::<CustomResourceDefinition>::all(client.clone());
    let apply = PatchParams::apply("site-operator").force();
    definitions.patch(Site::crd_name(), &apply, &Patch::Apply(Site::crd())).await.unwrap();
    let established = conditions::is_crd_established();
    await_condition(definitions, Site::crd_name(), established).await.unwrap();
    serves_sites(client).await;
}
