//! The downward API: fields of the pod and resources of its containers.

use quorate_kinds::k8s_openapi::api::core::v1::{Container, Pod, ResourceFieldSelector};
use quorate_types::{ContextError, Quantity};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Values for the downward API that are not part of the pod's specification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Facts {
    /// The node's name.
    pub(crate) node: String,
    /// The node's address.
    pub(crate) host_ip: IpAddr,
    /// The pod's address.
    pub(crate) pod_ip: IpAddr,
    /// The node's allocatable CPU, for containers without a limit.
    pub(crate) cpu: Quantity,
    /// The node's allocatable memory, for containers without a limit.
    pub(crate) memory: Quantity,
}

/// The value of a `fieldRef`.
pub(crate) fn field(path: &str, pod: &Pod, facts: &Facts) -> Result<String, ContextError> {
    let metadata = &pod.metadata;
    let spec = pod.spec.as_ref();
    let entry = |map: &Option<BTreeMap<String, String>>, key: &str| {
        map.as_ref().and_then(|map| map.get(key)).cloned().unwrap_or_default()
    };
    Ok(match path {
        "metadata.name" => metadata.name.clone().unwrap_or_default(),
        "metadata.namespace" => metadata.namespace.clone().unwrap_or_default(),
        "metadata.uid" => metadata.uid.clone().unwrap_or_default(),
        "spec.nodeName" => facts.node.clone(),
        "spec.serviceAccountName" => {
            spec.and_then(|spec| spec.service_account_name.clone()).unwrap_or_default()
        }
        "status.podIP" | "status.podIPs" => facts.pod_ip.to_string(),
        "status.hostIP" | "status.hostIPs" => facts.host_ip.to_string(),
        _ if let Some(key) = subscript(path, "metadata.labels") => entry(&metadata.labels, key),
        _ if let Some(key) = subscript(path, "metadata.annotations") => {
            entry(&metadata.annotations, key)
        }
        _ => return Err(unknown(path).into()),
    })
}

/// The key in `<field>['<key>']`.
fn subscript<'a>(path: &'a str, field: &str) -> Option<&'a str> {
    path.strip_prefix(field)?.strip_prefix("['")?.strip_suffix("']")
}

fn unknown(path: &str) -> String {
    format!(
        "fieldPath {path:?} is not supported, use metadata.name, metadata.namespace, metadata.uid, \
         metadata.labels['<key>'], metadata.annotations['<key>'], spec.nodeName, \
         spec.serviceAccountName, status.podIP or status.hostIP"
    )
}

/// The value of a `resourceFieldRef` in units of its divisor, rounded up. `storage` is the node's
/// allocatable ephemeral storage.
pub(crate) fn resource(
    selector: &ResourceFieldSelector,
    pod: &Pod,
    container: &Container,
    facts: &Facts,
    storage: Quantity,
) -> Result<String, ContextError> {
    let container = match selector.container_name.as_deref().filter(|name| !name.is_empty()) {
        None => container,
        Some(name) => pod
            .spec
            .iter()
            .flat_map(|spec| spec.containers.iter().chain(spec.init_containers.iter().flatten()))
            .find(|container| container.name == name)
            .ok_or_else(|| format!("containerName {name:?} is not a container of the pod"))?,
    };
    let limits = container.resources.as_ref().and_then(|it| it.limits.as_ref());
    let requests = container.resources.as_ref().and_then(|it| it.requests.as_ref());
    let (map, fallback) = match selector.resource.as_str() {
        "limits.cpu" => (limits, facts.cpu),
        "limits.memory" => (limits, facts.memory),
        "limits.ephemeral-storage" => (limits, storage),
        "requests.cpu" | "requests.memory" | "requests.ephemeral-storage" => {
            (requests, Quantity::ZERO)
        }
        other => {
            return Err(format!(
                "resource {other:?} is not supported, use limits or requests of cpu, memory or \
                 ephemeral-storage"
            )
            .into());
        }
    };
    let name = selector.resource.split_once('.').map_or("", |(_, name)| name);
    let given = map.and_then(|map| map.get(name));
    let parse = |text: &str| text.parse::<Quantity>().map_err(ContextError::wrap);
    let value = given.map_or(Ok(fallback), |quantity| parse(&quantity.0))?;
    let divisor = selector.divisor.as_ref().map_or(Ok(Quantity::ZERO), |text| parse(&text.0))?;
    let divisor = if divisor == Quantity::ZERO { Quantity::from_units(1) } else { divisor };
    let (value, divisor) = (value.milli(), divisor.milli());
    Ok((value.div_euclid(divisor) + i128::from(value.rem_euclid(divisor) != 0)).to_string())
}
