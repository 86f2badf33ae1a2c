//! The objects by which pods find the API: the Service `kubernetes` with its endpoints, and in every namespace a
//! ConfigMap with the CA certificates. The Secrets of tokens get the same certificates.

use crate::serving::bundle;
use quorate_kinds::{
    ByteString, ConfigMap, EndpointSlice, Namespace, Secret, Service, ServiceAccount,
};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{Error, Kind, Object, Objects};
use quorate_server::access::AccountTokens;
use quorate_types::{GroupKind, ObjectKey, Revision, Selector};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

const NAMESPACE: &str = "default";
const SERVICE: &str = "kubernetes";
/// The port of the Service, the same as in every Kubernetes cluster.
const PORT: u16 = 443;
const ROOT_CA_CONFIG_MAP: &str = "kube-root-ca.crt";
const TOKEN_SECRET: &str = "kubernetes.io/service-account-token";
const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// What all servers publish alike.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Published {
    /// The certificates of their authorities, beginning with that of the port for pods.
    pub(super) authority: String,
}

/// What may have to be written. Each entry stays until a snapshot shows that its object is as it should be, so that a
/// change costs a look at one object, however many there are.
#[derive(Debug, Default)]
pub(super) struct Unconfirmed {
    /// The namespaces, for their ConfigMaps.
    namespaces: BTreeSet<String>,
    token_secrets: BTreeSet<ObjectKey>,
}

impl Unconfirmed {
    /// All namespaces, and all Secrets of tokens.
    pub(super) fn all(snapshot: &Snapshot) -> Self {
        let namespaces =
            snapshot.keys(&Namespace::group_kind()).map(|it| it.name.clone()).collect();
        let secrets = snapshot.keys_by_field_in(&Secret::group_kind(), None, "type", TOKEN_SECRET);
        let token_secrets = secrets.into_iter().flatten().map(|it| ObjectKey::clone(it)).collect();
        Self { namespaces, token_secrets }
    }

    pub(super) fn note(&mut self, changes: &[CacheChange]) {
        for change in changes {
            let CacheChange { kind, key, .. } = change;
            if *kind == Namespace::group_kind() {
                self.namespaces.insert(key.name.clone());
            } else if *kind == ConfigMap::group_kind() && key.name == ROOT_CA_CONFIG_MAP {
                self.namespaces.extend(key.namespace.clone());
            } else if change.new.as_deref().is_some_and(is_token_secret) {
                self.token_secrets.insert(key.clone());
            }
        }
    }

    /// The Secrets that wait for their tokens.
    pub(super) fn awaited_secrets(&self, snapshot: &Snapshot) -> Vec<Arc<Object>> {
        let kind = Secret::group_kind();
        let secrets = self.token_secrets.iter().filter_map(|key| snapshot.object(&kind, key));
        secrets.filter(|secret| AccountTokens::is_awaited(secret)).collect()
    }
}

/// The address of the Service, which is created if there is none.
pub(super) async fn service_address(objects: &Objects) -> Result<String, Error> {
    let key = service_key();
    let service = match objects.get(&Service::group_kind(), &key).await {
        Err(error) if error.is_not_found() => match objects.create(service()?).await {
            Err(error) if error.is_already_exists() => {
                objects.get(&Service::group_kind(), &key).await?
            }
            made => made?,
        },
        found => found?,
    };
    let address = service.pointer("/spec/clusterIP").and_then(Value::as_str);
    Ok(address.unwrap_or_default().to_owned())
}

/// Whether a change may affect the published objects.
pub(super) fn concerns(change: &CacheChange) -> bool {
    let (kind, key) = (&change.kind, &change.key);
    // Every write passes here.
    if !matches!(
        &*kind.kind,
        "Namespace" | "ServiceAccount" | "Secret" | "Service" | "EndpointSlice"
    ) && key.name != ROOT_CA_CONFIG_MAP
    {
        return false;
    }
    let here = key.namespace.as_deref() == Some(NAMESPACE);
    if *kind == Namespace::group_kind() {
        return change.old.is_none();
    }
    let is_new = |wanted: GroupKind| *kind == wanted && change.old.is_none();
    (*kind == ConfigMap::group_kind() && key.name == ROOT_CA_CONFIG_MAP)
        || is_new(ServiceAccount::group_kind())
        || change.latest().is_some_and(|object| is_token_secret(object))
        || (*kind == Service::group_kind() && here && key.name == SERVICE)
        || (*kind == EndpointSlice::group_kind()
            && here
            && change.latest().is_some_and(|it| is_ours(it)))
}

fn is_token_secret(object: &Object) -> bool {
    object.kind == "Secret" && object.body.get("type").is_some_and(|kind| kind == TOKEN_SECRET)
}

fn is_ours(slice: &Object) -> bool {
    slice.metadata.labels.get(SERVICE_NAME).is_some_and(|service| service == SERVICE)
}

/// The EndpointSlices of the servers, with their addresses.
pub(crate) fn servers(snapshot: &Snapshot) -> Vec<(ObjectKey, Vec<SocketAddr>)> {
    let named = Selector::from_labels([(SERVICE_NAME, SERVICE)]);
    let slices = snapshot.select::<EndpointSlice>(NAMESPACE, &named).into_iter();
    let addresses = slices.map(|slice| {
        let port = slice.ports.iter().flatten().find_map(|port| u16::try_from(port.port?).ok());
        let ips = slice.endpoints.iter().flatten().flat_map(|endpoint| &endpoint.addresses);
        let addresses = ips.filter_map(|ip| Some(SocketAddr::new(ip.parse().ok()?, port?)));
        (slice.object.key(), addresses.collect::<Vec<_>>())
    });
    addresses.collect()
}

impl Published {
    /// Like [`Published::write`], with a look at all objects.
    pub(super) async fn write_all(
        &self,
        objects: &Objects,
        snapshot: &Snapshot,
    ) -> Result<Revision, Error> {
        self.write(objects, snapshot, &mut Unconfirmed::all(snapshot)).await
    }

    /// Creates or updates the unconfirmed objects that are missing or different. Returns the revision at which all of
    /// them are in place.
    ///
    /// # Errors
    /// The last error; the other objects are written nevertheless.
    pub(super) async fn write(
        &self,
        objects: &Objects,
        snapshot: &Snapshot,
        unconfirmed: &mut Unconfirmed,
    ) -> Result<Revision, Error> {
        if snapshot.object(&Service::group_kind(), &service_key()).is_none() {
            service_address(objects).await?;
        }
        let mut written = Ok(snapshot.revision());
        for wanted in self.outdated(snapshot, unconfirmed) {
            let outcome = match wanted.metadata.resource_version {
                Some(_) => objects.update(wanted).await,
                None => objects.create(wanted).await,
            };
            match outcome {
                Ok(object) => {
                    let revision = object.metadata.resource_version.unwrap_or_default();
                    written = written.map(|before| before.max(revision));
                }
                // The snapshot was stale, or the namespace is being deleted: another change will follow.
                Err(error) if is_transient(&error) => {}
                Err(error) => written = Err(error),
            }
        }
        written
    }

    /// The objects that have to be written, with their new contents. The others are confirmed.
    fn outdated(&self, snapshot: &Snapshot, unconfirmed: &mut Unconfirmed) -> Vec<Object> {
        let mut outdated = Vec::new();
        unconfirmed.namespaces.retain(|namespace| {
            let Some(roots) = self.outdated_roots(snapshot, namespace) else { return false };
            outdated.push(roots);
            true
        });
        unconfirmed.token_secrets.retain(|key| {
            let Some(known) = snapshot.object(&Secret::group_kind(), key) else { return false };
            let Some(secret) = self.updated_secret(&known) else {
                return AccountTokens::is_awaited(&known);
            };
            outdated.push(secret);
            true
        });
        outdated
    }

    /// The ConfigMap of a namespace, if it has to be written.
    fn outdated_roots(&self, snapshot: &Snapshot, namespace: &str) -> Option<Object> {
        let space = snapshot.object(&Namespace::group_kind(), &ObjectKey::cluster(namespace))?;
        if space.metadata.is_deleting() {
            return None;
        }
        let key = ObjectKey::namespaced(namespace, ROOT_CA_CONFIG_MAP);
        if let Some(known) = snapshot.object(&ConfigMap::group_kind(), &key) {
            return self.updated_roots(&known);
        }
        let mut roots = Object::new::<ConfigMap>(key);
        roots.body.insert("data".to_owned(), json!({ "ca.crt": self.authority }));
        Some(roots)
    }

    fn updated_roots(&self, known: &Object) -> Option<Object> {
        let published = known.pointer("/data/ca.crt").and_then(Value::as_str);
        let bundle = bundle::updated(published.unwrap_or_default(), &self.authority)?;
        let mut roots = known.clone();
        roots.body.insert("data".to_owned(), json!({ "ca.crt": bundle }));
        Some(roots)
    }

    fn updated_secret(&self, known: &Object) -> Option<Object> {
        if !is_token_secret(known) || known.body.get("immutable") == Some(&Value::Bool(true)) {
            return None;
        }
        let published = ByteString::deserialize(known.pointer("/data/ca.crt")?).ok()?;
        let bundle = bundle::updated(&String::from_utf8_lossy(&published.0), &self.authority)?;
        let mut secret = known.clone();
        secret.body.get_mut("data")?["ca.crt"] = json!(ByteString(bundle.into_bytes()));
        Some(secret)
    }
}

/// Each server has an EndpointSlice of its own.
pub(super) fn slice(server: SocketAddr) -> Result<Object, Error> {
    let (ip, port) = (server.ip(), server.port());
    let name = format!("{SERVICE}-{}-{port}", ip.to_string().replace(['.', ':'], "-"));
    object(json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": { "name": name, "namespace": NAMESPACE, "labels": { (SERVICE_NAME): SERVICE } },
        "addressType": if ip.is_ipv4() { "IPv4" } else { "IPv6" },
        "endpoints": [{ "addresses": [ip.to_string()], "conditions": { "ready": true } }],
        "ports": [{ "name": "https", "port": port, "protocol": "TCP" }],
    }))
}

fn service_key() -> ObjectKey {
    ObjectKey::namespaced(NAMESPACE, SERVICE)
}

fn service() -> Result<Object, Error> {
    object(json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {
            "name": SERVICE, "namespace": NAMESPACE,
            "labels": { "component": "apiserver", "provider": "kubernetes" },
        },
        "spec": { "ports": [{ "name": "https", "port": PORT, "protocol": "TCP", "targetPort": 6443 }] },
    }))
}

pub(crate) fn object(value: Value) -> Result<Object, Error> {
    Object::from_value(value).map_err(|fault| Error::Malformed {
        what: "an object that every cluster has".to_owned(),
        message: fault.to_string(),
    })
}

/// The existing object with the wanted contents; `None` if it already has them.
pub(super) fn differing(known: &Object, wanted: &Object) -> Option<Object> {
    let mut changed = known.clone();
    for field in ["data", "endpoints", "ports"] {
        if let Some(value) = wanted.body.get(field) {
            changed.body.insert(field.to_owned(), value.clone());
        }
    }
    (changed != *known).then_some(changed)
}

pub(crate) fn is_transient(error: &Error) -> bool {
    let namespace =
        matches!(error, Error::NamespaceMissing { .. } | Error::NamespaceTerminating { .. });
    namespace || error.is_already_exists() || error.is_conflict() || error.is_not_found()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serving::bundle::tests::pem;
    use quorate_reconcile::Cache;
    use quorate_seams::Seams;
    use quorate_store::MemoryStore;

    #[tokio::test]
    async fn the_service_and_root_ca_are_published_and_restored() {
        let seams = Seams::system();
        let store = MemoryStore::new(seams.clock.clone());
        let objects = Objects::new(store, quorate_kinds::registry().into(), seams);
        for name in [NAMESPACE, "shop"] {
            let space =
                json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } });
            objects.create(object(space).unwrap()).await.unwrap();
        }
        let server = "127.0.0.1:6444".parse().unwrap();
        objects.create(slice(server).unwrap()).await.unwrap();
        let cache = Cache::start(objects.clone()).await.unwrap();
        let published = Published { authority: pem("a") };
        let written = published.write_all(&objects, &cache.snapshot()).await.unwrap();
        let snapshot = cache.wait_for(written).await;
        let roots = ObjectKey::namespaced("shop", ROOT_CA_CONFIG_MAP);
        let found = snapshot.get::<ConfigMap>(&roots).unwrap();
        assert_eq!(found.data.as_ref().unwrap()["ca.crt"], pem("a"));
        assert!(snapshot.get::<Service>(&ObjectKey::namespaced(NAMESPACE, SERVICE)).is_some());
        assert_eq!(published.write_all(&objects, &snapshot).await.unwrap(), snapshot.revision());

        let slice = ObjectKey::namespaced(NAMESPACE, "kubernetes-127-0-0-1-6444");
        assert_eq!(servers(&snapshot), [(slice, vec![server])]);

        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "type": TOKEN_SECRET,
            "metadata": {
                "name": "ci", "namespace": "shop",
                "annotations": { "kubernetes.io/service-account.name": "ci" },
            },
            "data": { "token": "dA==", "ca.crt": ByteString(pem("a").into_bytes()) },
        });
        let secret = objects.create(object(secret).unwrap()).await.unwrap();
        objects.delete(&ConfigMap::group_kind(), &roots, Default::default()).await.unwrap();
        let renewed = Published { authority: pem("ab") };
        let gone = cache.wait_for(objects.store().status().revision).await;
        let written = renewed.write_all(&objects, &gone).await.unwrap();
        let snapshot = cache.wait_for(written).await;
        for namespace in [NAMESPACE, "shop"] {
            let found = snapshot
                .get::<ConfigMap>(&ObjectKey::namespaced(namespace, ROOT_CA_CONFIG_MAP))
                .unwrap();
            assert_eq!(found.data.as_ref().unwrap()["ca.crt"], pem("ab"));
        }
        let data = snapshot.get::<Secret>(&secret.key()).unwrap().data.clone().unwrap();
        assert_eq!(data["ca.crt"].0, pem("ab").into_bytes());
        assert_eq!(data["token"].0, b"t");
        let kept = published.write_all(&objects, &snapshot).await.unwrap();
        assert_eq!(kept, snapshot.revision(), "a server that started earlier does not undo that");
    }

    #[tokio::test]
    async fn a_new_namespace_costs_one_look_beside_many_namespaces_and_secrets() {
        for count in [3, 30] {
            let seams = Seams::system();
            let store = MemoryStore::new(seams.clock.clone());
            let objects = Objects::new(store, quorate_kinds::registry().into(), seams);
            let add_namespace = async |name: &str| {
                objects.create(Object::new::<Namespace>(ObjectKey::cluster(name))).await.unwrap();
                objects
                    .create(Object::new::<Secret>(ObjectKey::namespaced(name, "a")))
                    .await
                    .unwrap();
            };
            add_namespace(NAMESPACE).await;
            for at in 0..count {
                add_namespace(&format!("team-{at}")).await;
            }
            let cache = Cache::start(objects.clone()).await.unwrap();
            let published = Published { authority: pem("a") };
            let mut seen = cache.snapshot();
            let mut unconfirmed = Unconfirmed::all(&seen);
            // Notes the latest changes, writes once, and returns at how many objects it has looked.
            let mut write = async || {
                let now = cache.wait_for(objects.store().status().revision).await;
                unconfirmed.note(&seen.changes_to(&now));
                seen = now;
                let looked_at = unconfirmed.namespaces.len() + unconfirmed.token_secrets.len();
                published.write(&objects, &seen, &mut unconfirmed).await.unwrap();
                looked_at
            };
            assert_eq!([write().await, write().await, write().await], [count + 1, count + 1, 0]);
            add_namespace("shop").await;
            assert_eq!(write().await, 1);

            // No snapshot has had this ConfigMap.
            let kind = ConfigMap::group_kind();
            let roots = ObjectKey::namespaced("shop", ROOT_CA_CONFIG_MAP);
            objects.delete(&kind, &roots, Default::default()).await.unwrap();
            assert_eq!(write().await, 1);
            objects.get(&kind, &roots).await.unwrap();
        }
    }
}
