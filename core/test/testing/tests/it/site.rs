//! An operator as users of kube-rs write it. It does not know on which control plane it runs.
//!
//! Each site owns a deployment, and has an entry for its domain in a ConfigMap that all sites
//! share. A finalizer removes the entry.

use futures::StreamExt;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, Patch, PatchParams};
use kube::runtime::controller::{Action, Controller};
use kube::runtime::finalizer::{Error as FinalizerError, Event, finalizer};
use kube::runtime::watcher;
use kube::{Client, CustomResource, Resource, ResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// The ConfigMap with all domains.
pub(crate) const DOMAINS: &str = "domains";
const MANAGER: &str = "site-operator";
const FINALIZER: &str = "example.dev/domain";

#[derive(CustomResource, Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[kube(
    group = "example.dev",
    version = "v1",
    kind = "Site",
    namespaced,
    status = "SiteStatus",
    shortname = "si",
    category = "all",
    selectable = ".spec.domain",
    scale(spec_replicas_path = ".spec.replicas", status_replicas_path = ".status.ready"),
    printcolumn(name = "Domain", type_ = "string", json_path = ".spec.domain"),
    printcolumn(name = "Ready", type_ = "integer", json_path = ".status.ready")
)]
pub(crate) struct SiteSpec {
    #[schemars(length(min = 3))]
    pub(crate) domain: String,
    #[serde(default = "two")]
    pub(crate) replicas: i32,
    pub(crate) note: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
pub(crate) struct SiteStatus {
    pub(crate) ready: i32,
}

fn two() -> i32 {
    2
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Kube(#[from] kube::Error),
    #[error(transparent)]
    Finalizer(Box<FinalizerError<Error>>),
}

/// Runs until it is dropped.
pub(crate) async fn run(client: Client) {
    let sites = Api::<Site>::all(client.clone());
    let deployments = Api::<Deployment>::all(client.clone());
    Controller::new(sites, watcher::Config::default())
        .owns(deployments, watcher::Config::default())
        .run(reconcile, |_, _, _| Action::requeue(Duration::from_secs(1)), Arc::new(client))
        .for_each(|_| std::future::ready(()))
        .await;
}

async fn reconcile(site: Arc<Site>, client: Arc<Client>) -> Result<Action, Error> {
    let client = Client::clone(&client);
    let sites = Api::<Site>::namespaced(client.clone(), &site.namespace().unwrap_or_default());
    let done = finalizer(&sites, FINALIZER, site, |event| async {
        match event {
            Event::Apply(site) => apply(&client, &site).await,
            Event::Cleanup(site) => enter(&client, &site, json!({})).await,
        }
    });
    done.await.map_err(|error| Error::Finalizer(Box::new(error)))
}

async fn apply(client: &Client, site: &Site) -> Result<Action, Error> {
    let (name, namespace) = (site.name_any(), site.namespace().unwrap_or_default());
    enter(client, site, json!({ (site.spec.domain.as_str()): name })).await?;
    let wanted = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": { "name": name, "ownerReferences": [site.controller_owner_ref(&())] },
        "spec": {
            "replicas": site.spec.replicas,
            "selector": { "matchLabels": { "site": name } },
            "template": {
                "metadata": { "labels": { "site": name } },
                "spec": { "containers": [{ "name": "web", "image": "web:1" }] },
            },
        },
    });
    let force = PatchParams::apply(MANAGER).force();
    let deployments = Api::<Deployment>::namespaced(client.clone(), &namespace);
    let deployment = deployments.patch(&name, &force, &Patch::Apply(wanted)).await?;
    let ready = deployment.status.and_then(|status| status.ready_replicas).unwrap_or(0);
    let status = json!({ "status": SiteStatus { ready } });
    let sites = Api::<Site>::namespaced(client.clone(), &namespace);
    sites.patch_status(&name, &PatchParams::default(), &Patch::Merge(status)).await?;
    Ok(Action::requeue(Duration::from_secs(3600)))
}

/// Applies the site's entries in the ConfigMap. Each site is the field manager of its own entries.
async fn enter(client: &Client, site: &Site, entries: Value) -> Result<Action, Error> {
    let manager = PatchParams::apply(&format!("{MANAGER}-{}", site.name_any())).force();
    let map = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": DOMAINS }, "data": entries,
    });
    let maps = Api::<ConfigMap>::namespaced(client.clone(), &site.namespace().unwrap_or_default());
    maps.patch(DOMAINS, &manager, &Patch::Apply(map)).await?;
    Ok(Action::await_change())
}
