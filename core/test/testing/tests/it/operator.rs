//! The same operator, unchanged, with the client in this process and over HTTP.

use crate::site::{self, DOMAINS, Site, SiteSpec};
use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::api::{Api, DeleteParams, ListParams, PostParams};
use kube::runtime::wait::await_condition;
use kube::{Client, Config, ResourceExt};
use quorate_seams::{SystemClock, spawn, timeout};
use quorate_testing::{ControlPlane, Server};
use std::time::Duration;

#[tokio::test]
async fn an_operator_with_finalizers_and_owned_objects_runs_in_process() {
    let plane = plane().await;
    scenario(plane.client()).await;
}

#[tokio::test]
async fn the_same_operator_runs_over_http() {
    let plane = plane().await;
    let server = Server::start(plane.api().clone(), "127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", server.address()).parse().unwrap();
    scenario(Client::try_from(Config::new(url)).unwrap()).await;
    server.stop().await;
}

async fn plane() -> ControlPlane {
    ControlPlane::builder().custom_resource::<Site>().start().await.unwrap()
}

/// Waits until an object fulfils a condition, which receives `None` if the object does not exist.
async fn until<K>(api: &Api<K>, name: &str, holds: impl Fn(Option<&K>) -> bool)
where
    K: kube::Resource + Clone + std::fmt::Debug + Send + serde::de::DeserializeOwned + 'static,
{
    let waiting = await_condition(api.clone(), name, holds);
    let found = timeout(&*SystemClock::shared(), Duration::from_secs(30), waiting).await;
    found.unwrap_or_else(|| panic!("{name} never becomes as it should be")).unwrap();
}

async fn scenario(client: Client) {
    let _operator = spawn(site::run(client.clone()));
    let sites = Api::<Site>::default_namespaced(client.clone());
    let deployments = Api::<Deployment>::default_namespaced(client.clone());
    let domains = Api::<ConfigMap>::default_namespaced(client.clone());
    let entry = |domain: &'static str, there: bool| {
        move |map: Option<&ConfigMap>| {
            let data = map.and_then(|map| map.data.as_ref());
            data.is_some_and(|data| data.contains_key(domain)) == there
        }
    };
    for (name, domain) in [("blue", "blue.dev"), ("red", "red.dev")] {
        let spec = SiteSpec { domain: domain.to_owned(), replicas: 3, note: None };
        sites.create(&PostParams::default(), &Site::new(name, spec)).await.unwrap();
    }
    let ready = |site: Option<&Site>| {
        site.and_then(|site| site.status.as_ref()).is_some_and(|status| status.ready == 3)
    };
    until(&sites, "blue", ready).await;
    until(&sites, "red", ready).await;
    until(&domains, DOMAINS, entry("blue.dev", true)).await;

    // A deployment that is deleted is created again, as another object.
    let first = deployments.get("blue").await.unwrap().uid();
    deployments.delete("blue", &DeleteParams::default()).await.unwrap();
    let other = |found: Option<&Deployment>| found.is_some_and(|found| found.uid() != first);
    until(&deployments, "blue", other).await;

    // The finalizer removes the domain before the site is deleted; what the site owned is garbage-collected.
    sites.delete("blue", &DeleteParams::default()).await.unwrap();
    until(&sites, "blue", |site| site.is_none()).await;
    let left = domains.get(DOMAINS).await.unwrap().data.unwrap_or_default();
    assert_eq!(left.into_keys().collect::<Vec<_>>(), ["red.dev"]);
    until(&deployments, "blue", |found| found.is_none()).await;
    let of_blue = ListParams::default().labels("site=blue");
    for set in Api::<ReplicaSet>::default_namespaced(client.clone()).list(&of_blue).await.unwrap() {
        let sets = Api::<ReplicaSet>::default_namespaced(client.clone());
        until(&sets, &set.name_any(), |found| found.is_none()).await;
    }
    for pod in Api::<Pod>::default_namespaced(client.clone()).list(&of_blue).await.unwrap() {
        let pods = Api::<Pod>::default_namespaced(client.clone());
        until(&pods, &pod.name_any(), |found| found.is_none()).await;
    }
    assert!(sites.get("red").await.unwrap().status.is_some_and(|status| status.ready == 3));
}
