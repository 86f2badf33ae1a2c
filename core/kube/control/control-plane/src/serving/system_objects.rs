//! The objects that clients expect in every cluster: the namespaces `kube-system` and `kube-public`, the ConfigMap by
//! which aggregated servers authenticate requests, the Endpoints of the Service `kubernetes`, and the ServiceCIDR of
//! that name.
//!
//! Every server keeps them, and all want the same. Except for `kube-public` they are written without admission: the pods
//! of a webhook may need them to start.

use crate::serving::front_proxy::CLIENT_NAME;
use crate::serving::pod_api::published::{is_transient, object, servers};
use futures::future::join_all;
use quorate_kinds::{ConfigMap, Namespace, Service};
use quorate_network::DeclaredCidrs;
use quorate_reconcile::{CacheChange, Changes, Snapshot};
use quorate_resources::{DeleteOptions, Error, Kind, Object, Objects};
use quorate_seams::timeout;
use quorate_types::{GroupKind, ObjectKey, Revision};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

const AUTHENTICATION: &str = "extension-apiserver-authentication";
/// Interval of retries after a failure.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// How long the other objects wait for a webhook to admit `kube-public`.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(2);

/// What the objects are made from, besides the state of the cluster.
#[derive(Debug)]
pub(crate) struct SystemObjects {
    /// The certificate of the authority of users; `None` if the server accepts no client certificates.
    pub(crate) client_authority: Option<String>,
    pub(crate) front_proxy_authority: String,
}

impl SystemObjects {
    /// Keeps the objects in place until the cache is gone.
    pub(crate) async fn keep(&self, objects: &Objects, changes: Changes) {
        let mut changes = changes.only_if(concerns);
        let clock = &*objects.seams().clock;
        loop {
            let written = self.write(objects, &changes.catch_up()).await;
            let concerned = async { changes.next().await.is_some() };
            let goes_on = match written {
                Ok(_) => concerned.await,
                Err(error) => {
                    tracing::warn!(%error, "cannot write the objects that every cluster has, retrying");
                    timeout(clock, RETRY_INTERVAL, concerned).await.unwrap_or(true)
                }
            };
            if !goes_on {
                return;
            }
        }
    }

    /// Writes what is missing or different. Returns the revision at which that is done.
    ///
    /// # Errors
    /// The first error; the other objects are written nevertheless.
    pub(crate) async fn write(
        &self,
        objects: &Objects,
        snapshot: &Snapshot,
    ) -> Result<Revision, Error> {
        let (direct, clock) = (&objects.without_admission(), &*objects.seams().clock);
        let namespace = |name: &str| Object::new::<Namespace>(ObjectKey::cluster(name));
        let system = ensure(direct, snapshot, namespace("kube-system")).await;
        let public = ensure(objects, snapshot, namespace("kube-public"));
        let public = timeout(clock, ADMISSION_TIMEOUT, public).await;
        let public = public.unwrap_or_else(|| Err(quorate_store::Error::Timeout.into()));

        let kind = GroupKind::new("networking.k8s.io", "ServiceCIDR");
        let range = service_cidr(snapshot).filter(|_| objects.registry().kind(&kind).is_some());
        let known = snapshot.object(&kind, &ObjectKey::cluster("kubernetes"));
        if let Some((known, wanted)) = known.zip(range.as_ref()) {
            if known.pointer("/spec/cidrs/0") != wanted.pointer("/spec/cidrs/0") {
                // The cluster has moved to another range, and the field is immutable.
                remove(direct, &known).await?;
            } else if known.pointer("/status/conditions/0").is_none() {
                mark_ready(direct, Object::clone(&known)).await?;
            }
        }
        let wanted = [self.authentication(snapshot), endpoints(snapshot)];
        let wanted = wanted.into_iter().chain(range);
        let written = wanted.map(|it| async move { ensure(direct, snapshot, object(it)?).await });
        let mut written = join_all(written).await.into_iter().chain([system, public]);
        written.try_fold(snapshot.revision(), |latest, one| Ok(latest.max(one?)))
    }

    fn authentication(&self, snapshot: &Snapshot) -> Value {
        let key = ObjectKey::namespaced("kube-system", AUTHENTICATION);
        let known = snapshot.object(&ConfigMap::group_kind(), &key);
        let mut data =
            known.and_then(|it| it.body.get("data").cloned()).unwrap_or_else(|| json!({}));
        for (name, value) in [
            ("allowed-names", CLIENT_NAME),
            ("username-headers", "X-Remote-User"),
            ("uid-headers", "X-Remote-Uid"),
            ("group-headers", "X-Remote-Group"),
            ("extra-headers-prefix", "X-Remote-Extra-"),
        ] {
            data[format!("requestheader-{name}")] = json!(json!([value]).to_string());
        }
        let front_proxy = ("requestheader-client-ca-file", &self.front_proxy_authority);
        let clients = self.client_authority.as_ref().map(|pem| ("client-ca-file", pem));
        for (name, pem) in [front_proxy].into_iter().chain(clients) {
            // A server that started later may have appended a renewed certificate.
            if !data[name].as_str().is_some_and(|known| known.starts_with(pem.trim_end())) {
                data[name] = json!(pem);
            }
        }
        json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": { "name": AUTHENTICATION, "namespace": key.namespace }, "data": data,
        })
    }
}

/// Creates an object, or restores its `data` and `subsets`.
pub(crate) async fn ensure(
    objects: &Objects,
    snapshot: &Snapshot,
    wanted: Object,
) -> Result<Revision, Error> {
    let written = match snapshot.object(&wanted.group_kind(), &wanted.key()) {
        None => objects.create(wanted).await,
        Some(known) => {
            let mut next = Object::clone(&known);
            for field in ["data", "subsets"] {
                next.body.remove(field);
                next.body.extend(wanted.body.get(field).map(|it| (field.to_owned(), it.clone())));
            }
            if next == *known {
                return Ok(Revision::NONE);
            }
            objects.update(next).await
        }
    };
    match written {
        // The snapshot was stale: another change will follow.
        Err(error) if is_transient(&error) => Ok(Revision::NONE),
        written => Ok(written?.metadata.resource_version.unwrap_or_default()),
    }
}

/// Deletes an object, unless it has changed.
pub(crate) async fn remove(objects: &Objects, old: &Object) -> Result<(), Error> {
    let resource_version = old.metadata.resource_version;
    let options = DeleteOptions { resource_version, ..DeleteOptions::default() };
    match objects.delete(&old.group_kind(), &old.key(), options).await {
        Err(error) if !is_transient(&error) => Err(error),
        _ => Ok(()),
    }
}

async fn mark_ready(objects: &Objects, mut range: Object) -> Result<(), Error> {
    let ready = json!({
        "type": "Ready", "status": "True", "lastTransitionTime": range.metadata.creation_timestamp,
        "reason": "Ready", "message": "Kubernetes default Service CIDR is ready",
    });
    range.body.insert("status".to_owned(), json!({ "conditions": [ready] }));
    match objects.update_status(range).await {
        Err(error) if !is_transient(&error) => Err(error),
        _ => Ok(()),
    }
}

/// The first range of Services, in which the Service `kubernetes` is.
fn service_cidr(snapshot: &Snapshot) -> Option<Value> {
    let service =
        snapshot.object(&Service::group_kind(), &ObjectKey::namespaced("default", "kubernetes"))?;
    let address: Ipv4Addr = service.pointer("/spec/clusterIP")?.as_str()?.parse().ok()?;
    let first = DeclaredCidrs::read(snapshot).first_service_range(address);
    Some(json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR",
        "metadata": { "name": "kubernetes" }, "spec": { "cidrs": [first.to_string()] },
    }))
}

/// The addresses in the servers' EndpointSlices, for older clients.
fn endpoints(snapshot: &Snapshot) -> Value {
    let mut by_port: BTreeMap<u16, BTreeSet<String>> = BTreeMap::new();
    for address in servers(snapshot).into_iter().flat_map(|(_, addresses)| addresses) {
        by_port.entry(address.port()).or_default().insert(address.ip().to_string());
    }
    let labels = json!({ "endpointslice.kubernetes.io/skip-mirror": "true" });
    let mut endpoints = json!({
        "apiVersion": "v1", "kind": "Endpoints",
        "metadata": { "name": "kubernetes", "namespace": "default", "labels": labels },
    });
    let subset = |(port, ips): (u16, BTreeSet<String>)| {
        let addresses: Value = ips.iter().map(|ip| json!({ "ip": ip })).collect();
        json!({ "addresses": addresses, "ports": [{ "name": "https", "port": port, "protocol": "TCP" }] })
    };
    if !by_port.is_empty() {
        endpoints["subsets"] = by_port.into_iter().map(subset).collect();
    }
    endpoints
}

/// Whether a change may affect the objects.
fn concerns(change: &CacheChange) -> bool {
    let name = change.key.name.as_str();
    match (change.kind.kind.as_str(), change.key.namespace.as_deref()) {
        ("ServiceCIDR", None) => true,
        ("ConfigMap", Some("kube-system")) => name == AUTHENTICATION,
        ("Endpoints" | "EndpointSlice" | "Service", Some("default")) => {
            name.starts_with("kubernetes")
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_reconcile::Cache;
    use quorate_seams::Seams;
    use quorate_store::MemoryStore;

    #[tokio::test]
    async fn the_objects_follow_the_cluster_and_are_written_once() {
        let seams = Seams::system();
        let store = MemoryStore::new(seams.clock.clone());
        let objects = Objects::new(store, quorate_kinds::registry().into(), seams);
        let create = async |value: Value| objects.create(object(value).unwrap()).await.unwrap();
        create(
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "default" } }),
        )
        .await;
        create(json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": { "name": "kubernetes-a", "namespace": "default", "labels": { "kubernetes.io/service-name": "kubernetes" } },
            "endpoints": [{ "addresses": ["10.0.0.1"] }], "ports": [{ "port": 6444 }] })).await;
        create(json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": "kubernetes", "namespace": "default" },
            "spec": { "clusterIP": "10.16.200.7", "ports": [{ "port": 443 }] } })).await;
        let cache = Cache::start(objects.clone()).await.unwrap();
        let write = async |client_authority: Option<&str>| {
            let client_authority = client_authority.map(str::to_owned);
            let system =
                SystemObjects { client_authority, front_proxy_authority: "FRONT".to_owned() };
            let snapshot = cache.wait_for(objects.store().status().revision).await;
            system.write(&objects, &snapshot).await.unwrap();
            cache.wait_for(objects.store().status().revision).await
        };
        write(Some("CLIENTS")).await;
        // The status of the ServiceCIDR follows its creation.
        let snapshot = write(Some("CLIENTS")).await;
        let field = |kind: &str, namespace: &str, name: &str, pointer: &str| {
            let found =
                snapshot.object(&GroupKind::new("", kind), &ObjectKey::namespaced(namespace, name));
            found.unwrap().pointer(pointer).cloned().unwrap()
        };
        let data = field("ConfigMap", "kube-system", AUTHENTICATION, "/data");
        assert_eq!(
            [&data["client-ca-file"], &data["requestheader-client-ca-file"]],
            ["CLIENTS", "FRONT"]
        );
        assert_eq!(data["requestheader-allowed-names"], r#"["front-proxy-client"]"#);
        let ports = json!([{ "name": "https", "port": 6444, "protocol": "TCP" }]);
        let subsets = json!([{ "addresses": [{ "ip": "10.0.0.1" }], "ports": ports }]);
        assert_eq!(field("Endpoints", "default", "kubernetes", "/subsets"), subsets);
        assert!(snapshot.contains(&Namespace::group_kind(), &ObjectKey::cluster("kube-public")));
        assert_eq!(service_cidr(&snapshot).unwrap()["spec"]["cidrs"], json!(["10.16.128.0/17"]));
        assert_eq!(write(None).await.revision(), snapshot.revision(), "another server agrees");
    }
}
