//! The objects by which pods find the API: the Service `kubernetes` with its endpoints, and in every namespace a
//! ConfigMap with the CA certificate.

use quorate_kinds::{ConfigMap, EndpointSlice, Namespace, Service, ServiceAccount};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{Error, Kind, Object, Objects};
use quorate_server::access::AccountTokens;
use quorate_types::{GroupKind, ObjectKey, Revision, Selector};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;

const NAMESPACE: &str = "default";
const SERVICE: &str = "kubernetes";
/// The port of the Service, the same as in every Kubernetes cluster.
const PORT: u16 = 443;
const ROOT_CA_CONFIG_MAP: &str = "kube-root-ca.crt";
const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// What all servers publish alike.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Published {
    /// The certificate of their authority.
    pub(super) authority: String,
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
        || change.latest().is_some_and(|object| AccountTokens::is_awaited(object))
        || (*kind == Service::group_kind() && here && key.name == SERVICE)
        || (*kind == EndpointSlice::group_kind()
            && here
            && change.latest().is_some_and(|it| is_ours(it)))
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
    /// Creates or updates the objects that are missing or different. Returns the revision at which all of them are in
    /// place.
    ///
    /// # Errors
    /// The last error; the other objects are written nevertheless.
    pub(super) async fn write(
        &self,
        objects: &Objects,
        snapshot: &Snapshot,
    ) -> Result<Revision, Error> {
        if snapshot.object(&Service::group_kind(), &service_key()).is_none() {
            service_address(objects).await?;
        }
        let mut written = Ok(snapshot.revision());
        for wanted in self.objects(snapshot)? {
            let outcome = match snapshot.object(&wanted.group_kind(), &wanted.key()) {
                Some(known) if self.is_in(&known) => continue,
                Some(known) => match differing(&known, &wanted) {
                    Some(changed) => objects.update(changed).await,
                    None => continue,
                },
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

    fn objects(&self, snapshot: &Snapshot) -> Result<Vec<Object>, Error> {
        let spaces = snapshot.objects(&Namespace::group_kind());
        let spaces = spaces.filter(|space| !space.metadata.is_deleting());
        spaces.map(|space: Arc<Object>| self.roots(&space.metadata.name)).collect()
    }

    /// Whether a ConfigMap has the certificate. A server that started later may have appended a renewed one.
    fn is_in(&self, roots: &Object) -> bool {
        let known = roots.pointer("/data/ca.crt").and_then(Value::as_str);
        known.is_some_and(|known| known.starts_with(self.authority.trim_end()))
    }

    fn roots(&self, namespace: &str) -> Result<Object, Error> {
        object(json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": { "name": ROOT_CA_CONFIG_MAP, "namespace": namespace },
            "data": { "ca.crt": self.authority },
        }))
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
        let published = Published { authority: "PEM".to_owned() };
        let written = published.write(&objects, &cache.snapshot()).await.unwrap();
        let snapshot = cache.wait_for(written).await;
        let roots = ObjectKey::namespaced("shop", ROOT_CA_CONFIG_MAP);
        let found = snapshot.get::<ConfigMap>(&roots).unwrap();
        assert_eq!(found.data.as_ref().unwrap()["ca.crt"], "PEM");
        assert!(snapshot.get::<Service>(&ObjectKey::namespaced(NAMESPACE, SERVICE)).is_some());
        assert_eq!(published.write(&objects, &snapshot).await.unwrap(), snapshot.revision());

        let slice = ObjectKey::namespaced(NAMESPACE, "kubernetes-127-0-0-1-6444");
        assert_eq!(servers(&snapshot), [(slice, vec![server])]);

        objects.delete(&ConfigMap::group_kind(), &roots, Default::default()).await.unwrap();
        let renewed = Published { authority: "PEM\nRENEWED".to_owned() };
        let gone = cache.wait_for(snapshot.revision().next()).await;
        let written = renewed.write(&objects, &gone).await.unwrap();
        let snapshot = cache.wait_for(written).await;
        for namespace in [NAMESPACE, "shop"] {
            let found = snapshot
                .get::<ConfigMap>(&ObjectKey::namespaced(namespace, ROOT_CA_CONFIG_MAP))
                .unwrap();
            assert_eq!(found.data.as_ref().unwrap()["ca.crt"], "PEM\nRENEWED");
        }
        let kept = published.write(&objects, &snapshot).await.unwrap();
        assert_eq!(kept, snapshot.revision(), "a server that started earlier does not undo that");
    }
}
