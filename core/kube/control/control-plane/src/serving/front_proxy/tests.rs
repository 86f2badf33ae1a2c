use super::*;
use crate::serving::pod_api::published::object;
use quorate_controllers::Metrics;
use quorate_macros::async_impl;
use quorate_seams::spawn;
use quorate_server::access::{Access, Certificates, Rbac};
use quorate_server::{Api, PathReply, PathRequest, Paths, Server, ServerOptions, ServerTls};
use quorate_store::MemoryStore;
use quorate_test_support::eventually;
use quorate_types::{ObjectKey, Quantity};
use serde_json::{Value, json};
use std::sync::Arc;

/// An adapter that has only the older version of the custom metrics API.
#[derive(Debug)]
struct Adapter;

#[async_impl]
impl Paths for Adapter {
    fn contains(&self, path: &str) -> bool {
        path == "/apis/custom.metrics.k8s.io/v1beta1/namespaces/shop/services/web/hits"
    }

    async fn answer(&self, _: PathRequest<'_>) -> PathReply {
        PathReply::value(&json!({ "items": [{ "value": "1500m" }] }))
    }
}

async fn store_with(values: impl IntoIterator<Item = Value>) -> Objects {
    let seams = Seams::system();
    let store = MemoryStore::new(seams.clock.clone());
    let objects = Objects::new(store, quorate_kinds::registry().into(), seams);
    for value in values {
        objects.create(object(value).unwrap()).await.unwrap();
    }
    objects
}

/// Serves the adapter to the client `front-proxy-client` of an authority, and to nobody else.
async fn serve_adapter(clients: &str) -> Server {
    let version = json!({ "name": "v1beta1", "served": true, "storage": true, "schema": { "openAPIV3Schema": { "type": "object" } } });
    let objects = store_with([
        // It only puts the group into discovery.
        json!({ "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": { "name": "rates.custom.metrics.k8s.io", "annotations": { "api-approved.kubernetes.io": "unapproved" } },
            "spec": { "group": CUSTOM_METRICS, "scope": "Cluster", "names": { "plural": "rates", "kind": "Rate" }, "versions": [version] } }),
        json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": { "name": "front" },
            "roleRef": { "kind": "ClusterRole", "name": "cluster-admin" }, "subjects": [{ "kind": "User", "name": CLIENT_NAME }] }),
    ]);
    let objects = objects.await;
    let (clock, rbac) = (objects.seams().clock.clone(), Arc::new(Rbac::new(objects.clone())));
    rbac.bootstrap().await.unwrap();
    let own = Authority::create("adapter", clock.wall()).unwrap();
    let pair = own.server(&["adapter".to_owned()], clock.wall()).unwrap();
    let tls =
        ServerTls::new(pair.certificate.as_bytes(), pair.key.as_bytes(), Some(clients.as_bytes()));
    let certificates = Arc::new(Certificates::new(clients.as_bytes(), clock).unwrap());
    let access = Access::new().with_authenticator(certificates).with_rbac(rbac);
    let api = Api::new(objects).with_paths(Arc::new(Adapter)).with_access(access);
    Server::start_with(api, "127.0.0.1:0", ServerOptions::new().tls(tls.unwrap())).await.unwrap()
}

#[tokio::test]
async fn every_server_reads_metrics_with_a_certificate_of_the_same_authority() {
    let objects = store_with([
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop" } }),
    ])
    .await;
    let (authority, _) = certify(Aggregator::default(), &objects).await.unwrap();
    let adapter = serve_adapter(&authority).await;
    let metadata = json!({ "name": "adapter", "namespace": "shop", "labels": { "kubernetes.io/service-name": "adapter" } });
    for value in [
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": { "ports": [{ "port": 443 }] } }),
        json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
            "endpoints": [{ "addresses": ["127.0.0.1"] }], "ports": [{ "port": adapter.address().port() }] }),
        json!({ "apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": { "name": "v1beta1.custom.metrics.k8s.io" },
            "spec": { "group": CUSTOM_METRICS, "version": "v1beta1", "groupPriorityMinimum": 100, "versionPriority": 100,
                "insecureSkipTLSVerify": true, "service": { "namespace": "shop", "name": "adapter" } } }),
    ] {
        objects.create(object(value).unwrap()).await.unwrap();
    }

    let second = Api::new(objects.clone());
    let _renewal = certify(second.aggregator().clone(), &objects).await.unwrap();
    let source = metrics(second.aggregator().clone());
    let _running = spawn(async move { second.run_aggregator().await });
    let web = ObjectKey::namespaced("shop", "web");
    let hits = async || source.object("Service", &web, "hits").await;
    assert_eq!(eventually("the metric is served", hits).await, Quantity::from_milli(1500));
    let error = source.external("shop", "queue", None).await.unwrap_err().to_string();
    assert!(error.ends_with("no APIService serves external.metrics.k8s.io/v1beta1"), "{error}");
}
