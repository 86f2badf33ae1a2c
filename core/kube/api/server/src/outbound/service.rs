//! Where the ports of Services lead.

use quorate_kinds::{EndpointSlice, Service, ServicePort};
use quorate_resources::{Error as ObjectsError, Kind, Object, ObjectKey, Objects};
use std::io;
use thiserror::Error;

/// The label that assigns EndpointSlices to a Service.
const OWNER: &str = "kubernetes.io/service-name";

/// Why a Service leads nowhere.
#[derive(Debug, Error)]
pub(crate) enum ServiceError {
    #[error("service {0:?} not found")]
    NotFound(String),
    #[error("no service port {port} found for service {name:?}")]
    NoPort { name: String, port: String },
    #[error("no endpoints available for service {0:?}")]
    NoEndpoints(String),
}

/// What is behind a port.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Destination {
    ExternalName(String),
    /// Those that are ready, beginning with a random one.
    Endpoints(Vec<Endpoint>),
}

/// An address behind a port, and the pod that it is said to belong to.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) pod: Option<ObjectKey>,
}

/// Finds what is behind a port of a Service, given by number or name. Without a port, the Service must have only one.
///
/// # Errors
/// There is no such Service or port.
pub(super) async fn resolve(
    objects: &Objects,
    key: &ObjectKey,
    port: &str,
) -> io::Result<Destination> {
    let name = &key.name;
    let found = objects.get(&Service::group_kind(), key).await;
    let service: Service = match found {
        Err(error) if error.is_not_found() => {
            return Err(io::Error::other(ServiceError::NotFound(name.clone())));
        }
        found => found.and_then(|found| found.decode()).map_err(io::Error::other)?,
    };
    let spec = service.spec.unwrap_or_default();
    if let Some(host) = spec.external_name.filter(|_| spec.type_.as_deref() == Some("ExternalName"))
    {
        return Ok(Destination::ExternalName(host));
    }
    let ports = spec.ports.unwrap_or_default();
    let is_wanted =
        |own: &&ServicePort| own.port.to_string() == port || own.name.as_deref() == Some(port);
    let only = ports.first().filter(|_| port.is_empty() && ports.len() == 1);
    let wanted = ports.iter().find(is_wanted).or(only);
    let missing = || ServiceError::NoPort { name: name.clone(), port: port.to_owned() };
    let wanted = wanted.ok_or_else(|| io::Error::other(missing()))?;
    let own = slices(objects, key).await.map_err(io::Error::other)?;
    let mut ready: Vec<Endpoint> = own.iter().flat_map(|slice| ready(slice, wanted)).collect();
    let chosen = objects.seams().random.below(ready.len() as u64);
    ready.rotate_left(usize::try_from(chosen).unwrap_or(0));
    Ok(Destination::Endpoints(ready))
}

/// The EndpointSlices of a Service.
async fn slices(
    objects: &Objects,
    service: &ObjectKey,
) -> Result<Vec<EndpointSlice>, ObjectsError> {
    let kind = EndpointSlice::group_kind();
    let index = objects.index("slices by service", &kind, service_of).await?;
    let keys: Vec<ObjectKey> =
        index.get(&service.to_string()).map(|(key, ())| key.clone()).collect();
    let mut slices = Vec::new();
    for key in keys {
        match objects.get(&kind, &key).await {
            Err(error) if error.is_not_found() => {}
            found => slices.extend(found?.decode::<EndpointSlice>().ok()),
        }
    }
    Ok(slices)
}

fn service_of(slice: &Object) -> Vec<(String, ())> {
    let Some(name) = slice.metadata.labels.get(OWNER).cloned() else { return Vec::new() };
    vec![(ObjectKey { namespace: slice.metadata.namespace.clone(), name }.to_string(), ())]
}

/// The endpoints of a slice that serve a port.
fn ready(slice: &EndpointSlice, wanted: &ServicePort) -> Vec<Endpoint> {
    let named = |name: &Option<String>| name.clone().unwrap_or_default();
    let mut ports = slice.ports.iter().flatten();
    let port = ports.find(|port| named(&port.name) == named(&wanted.name));
    let Some(port) = port.and_then(|port| u16::try_from(port.port?).ok()) else {
        return Vec::new();
    };
    let is_ready = |ready: Option<bool>| ready != Some(false);
    let endpoints = slice.endpoints.iter().flatten();
    let endpoints = endpoints
        .filter(|one| is_ready(one.conditions.as_ref().and_then(|conditions| conditions.ready)));
    endpoints
        .filter_map(|one| {
            let pod = one.target_ref.as_ref().filter(|it| it.kind.as_deref() == Some("Pod"));
            let pod = pod.and_then(|it| {
                Some(ObjectKey { namespace: it.namespace.clone(), name: it.name.clone()? })
            });
            Some(Endpoint { host: one.addresses.first()?.clone(), port, pod })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::tests::{create, named_in, objects};
    use serde_json::json;

    #[tokio::test]
    async fn a_port_leads_to_endpoints_that_are_ready() {
        let (_, objects) = objects();
        create(&objects, named_in("", "Namespace", "a")).await;
        let metadata = json!({ "name": "hook", "namespace": "a" });
        let ports =
            json!([{ "name": "x", "port": 443, "targetPort": 9443 }, { "name": "y", "port": 80 }]);
        create(&objects, json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": { "ports": ports } })).await;
        let key = ObjectKey::namespaced("a", "hook");
        let none = resolve(&objects, &key, "443").await.unwrap();
        assert_eq!(none, Destination::Endpoints(Vec::new()));
        let pod = json!({ "kind": "Pod", "namespace": "a", "name": "p" });
        create(&objects, json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": { "name": "s", "namespace": "a", "labels": { OWNER: "hook" } },
            "ports": [{ "name": "y", "port": 1 }, { "name": "x", "port": 9443 }],
            "endpoints": [{ "addresses": ["10.0.0.1"], "conditions": { "ready": false } },
                { "addresses": ["10.0.0.2"], "targetRef": pod }] })).await;
        let found = resolve(&objects, &key, "443").await.unwrap();
        let pod = Some(ObjectKey::namespaced("a", "p"));
        let ready = Endpoint { host: "10.0.0.2".to_owned(), port: 9443, pod };
        assert_eq!(found, Destination::Endpoints(vec![ready]));
        for (name, port, words) in
            [("hook", "444", "no service port 444"), ("no", "443", "not found")]
        {
            let error = resolve(&objects, &ObjectKey::namespaced("a", name), port).await;
            assert!(error.unwrap_err().to_string().contains(words), "{name}");
        }
    }
}
