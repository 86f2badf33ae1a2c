//! Reconcilers, users and clients of kube-rs write the same objects.

use super::LIMIT;
use kube::api::{Patch, PatchParams};
use kube::{CustomResource, CustomResourceExt};
use quorate::kinds::Deployment;
use quorate::prelude::*;
use quorate::resources::{self, Action};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(CustomResource, Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[kube(group = "example.dev", version = "v1", kind = "Canary", namespaced, status = "Checks")]
struct CanarySpec {
    share: f32,
    factor: f64,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
struct Checks {
    latency: Option<f64>,
    errors: Option<u32>,
}

impl Kind for Canary {
    const GROUP: &'static str = "example.dev";
    const VERSION: &'static str = "v1";
    const KIND: &'static str = "Canary";
    const PLURAL: &'static str = "canaries";
    const NAMESPACED: bool = true;
}

#[derive(Clone, Debug, Serialize, Deserialize, Kind)]
#[kind(group = "example.dev", version = "v1")]
struct Release {
    metadata: Metadata,
    values: Value,
    checksum: u64,
    note: Option<String>,
}

fn context(cluster: &Cluster, name: &'static str) -> Context {
    Context::new(name, cluster.snapshot(), cluster.objects().clone())
}

fn web(container: Value) -> Value {
    let labels = json!({ "app": "web" });
    let template =
        json!({ "metadata": { "labels": labels }, "spec": { "containers": [container] } });
    json!({ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web", "namespace": "default" },
        "spec": { "selector": { "matchLabels": labels }, "template": template } })
}

#[tokio::test]
async fn a_reconciler_applies_its_container_beside_those_of_others() {
    let cluster = Cluster::builder().start().await.unwrap();
    let (cx, client) =
        (context(&cluster, "site"), kube::Api::<Deployment>::default_namespaced(cluster.client()));
    let probed =
        web(json!({ "name": "web", "image": "a", "livenessProbe": { "httpGet": { "port": 80 } },
        "resources": { "limits": { "cpu": "0.5" } } }));
    let key = cx.apply(probed.clone()).await.unwrap().object.key();
    let seen = |objects: &Snapshot| {
        objects.get::<Deployment>(&key).filter(|it| !it.metadata().annotations.is_empty())
    };
    let deployment = cluster.until(LIMIT, seen).await.unwrap();
    let logs = resources::Patch::Strategic(web(json!({ "name": "logs", "image": "b" })));
    let mut former = Object::clone(&deployment.object);
    former.metadata.uid = Some(quorate::types::Uid::from_random(1));
    let former = Typed::<Deployment>::decode(former).unwrap();
    for patch in [&logs, &resources::Patch::Json(json!([]))] {
        assert!(cx.patch(&former, patch).await.unwrap_err().is_stale());
    }
    cx.patch(&deployment, &logs).await.unwrap();
    let mesh = async |name| {
        client
            .patch(
                "web",
                &PatchParams::apply("mesh"),
                &Patch::Apply(web(json!({ "name": name, "image": "c" }))),
            )
            .await
    };
    mesh("proxy").await.unwrap();
    assert!(mesh("web").await.unwrap_err().to_string().contains(r#"conflict with "site""#));
    assert_eq!(cx.apply(probed).await.unwrap().action, Action::Unchanged);

    cx.apply(web(json!({ "name": "web", "image": "a" }))).await.unwrap();
    let containers = client.get("web").await.unwrap().spec.template.spec.unwrap().containers;
    assert!(
        containers.len() == 3 && containers.iter().all(|it| it.liveness_probe.is_none()),
        "{containers:?}"
    );
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn typed_writers_of_a_defined_kind_touch_only_what_they_mean() {
    let cluster = Cluster::builder()
        .kind(quorate::kinds::defined(&Canary::crd()).unwrap())
        .bare()
        .start()
        .await
        .unwrap();
    let manifest = "{apiVersion: example.dev/v1, kind: Canary, metadata: {name: a}, spec: {share: 0.1, factor: 2}}";
    cluster.load("a.yaml", manifest).await.unwrap();
    let api = cluster.handle().api::<Canary>(Some("default"));
    let read = api.get("a").await.unwrap();
    api.update(&read).await.unwrap();
    kube::Api::default_namespaced(cluster.client())
        .replace("a", &Default::default(), &*read)
        .await
        .unwrap();

    let latency = |it| Checks { latency: Some(it), errors: None };
    context(&cluster, "latency").apply_status(&read, latency(0.5)).await.unwrap();
    context(&cluster, "errors")
        .apply_status(&read, Checks { latency: None, errors: Some(1) })
        .await
        .unwrap();
    let read = api.get("a").await.unwrap();
    assert_eq!(read.metadata().generation, Some(1));
    assert_eq!(read.object.body["status"], json!({ "latency": 0.5, "errors": 1 }));
    let refused =
        context(&cluster, "latency").update_status(&read, latency(f64::NAN)).await.unwrap_err();
    assert_eq!(refused.object().unwrap().causes()[0].path, "status.latency");
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn manifests_and_clients_store_nulls_and_large_numbers() {
    let cluster = Cluster::builder().register::<Release>().bare().start().await.unwrap();
    let head = "apiVersion: example.dev/v1, kind: Release, metadata: {name: a}";
    cluster
        .load("a.yaml", &format!("{{{head}, values: {{cpu: null}}, checksum: {}}}", u64::MAX))
        .await
        .unwrap();
    let config = json!({ "apiVersion": "example.dev/v1", "kind": "Release", "values": { "memory": null }, "note": null });
    let releases = kube::core::Request::new("/apis/example.dev/v1/namespaces/default/releases");
    let request = releases.patch("a", &PatchParams::apply("test"), &Patch::Apply(config)).unwrap();
    let read: Object = cluster.client().request(request).await.unwrap();
    assert_eq!(
        json!(read.body),
        json!({ "values": { "cpu": null, "memory": null }, "checksum": u64::MAX })
    );
    cluster.shutdown().await.unwrap();
}
