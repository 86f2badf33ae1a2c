//! The older `Endpoints` objects. They are derived from the slices of a service. For services
//! without a selector it is the other way round: slices are derived from `Endpoints`.

use super::groups::{MAX_REPEATED_BYTES, repeated};
use super::{desired, layout};
use crate::objects::{edit, field};
use crate::workload::template;
use quorate_kinds::Endpoints;
use quorate_kinds::gate::Gate;
use quorate_resources::{Change, Object};
use serde_json::{Map, Value, json};
use std::sync::Arc;

/// The value of the managed-by label for slices that mirror `Endpoints`.
pub(super) const MIRROR: &str = "endpointslicemirroring-controller.k8s.io";
/// The label that prevents mirroring.
const SKIP_MIRROR: &str = "endpointslice.kubernetes.io/skip-mirror";

/// The most addresses in an `Endpoints` object, as in Kubernetes.
pub(super) const MAX_ADDRESSES: usize = 1000;
/// The annotation that marks truncated `Endpoints`.
const OVER_CAPACITY: &str = "endpoints.kubernetes.io/over-capacity";

/// The addresses with the same ports.
#[derive(Default)]
struct Subset {
    ports: Option<Value>,
    ready: Vec<Value>,
    waiting: Vec<Value>,
}

/// The `Endpoints` object for the slices of a service. If there are too many addresses it has only
/// the first ones, with ready ones before others.
pub(super) fn of_slices<'s>(
    service: &Object,
    slices: impl IntoIterator<Item = &'s Object>,
) -> Object {
    let mut subsets = subsets(slices);
    let truncated = truncate(&mut subsets);
    let subsets: Vec<Value> = subsets.into_iter().filter_map(Subset::into_value).collect();
    let mut endpoints = template::dependent::<Endpoints>(service, service.metadata.name.clone());
    endpoints.metadata.labels.clone_from(&service.metadata.labels);
    if !subsets.is_empty() {
        endpoints.body.insert("subsets".to_owned(), Value::Array(subsets));
    }
    if truncated {
        endpoints.metadata.annotations.insert(OVER_CAPACITY.to_owned(), "truncated".to_owned());
    }
    endpoints
}

/// Removes the addresses beyond the limit. Returns whether there were any.
fn truncate(subsets: &mut [Subset]) -> bool {
    let (mut room, mut truncated) = (MAX_ADDRESSES, false);
    let mut shorten = |addresses: &mut Vec<Value>| {
        truncated |= addresses.len() > room;
        addresses.truncate(room);
        room -= addresses.len();
    };
    subsets.iter_mut().for_each(|subset| shorten(&mut subset.ready));
    subsets.iter_mut().for_each(|subset| shorten(&mut subset.waiting));
    truncated
}

/// The endpoints of all slices, grouped by ports. Pods that are being deleted are left out, unless
/// the service publishes addresses that are not ready.
fn subsets<'s>(slices: impl IntoIterator<Item = &'s Object>) -> Vec<Subset> {
    let mut subsets: Vec<Subset> = Vec::new();
    for slice in slices {
        let ports = slice.pointer("/ports").cloned();
        let at = subsets.iter().position(|subset| subset.ports == ports).unwrap_or(subsets.len());
        if at == subsets.len() {
            subsets.push(Subset { ports, ..Subset::default() });
        }
        for endpoint in field::items(slice, "/endpoints") {
            if endpoint["conditions"]["ready"] == true {
                subsets[at].ready.push(address(endpoint));
            } else if endpoint["conditions"]["terminating"] != true {
                subsets[at].waiting.push(address(endpoint));
            }
        }
    }
    subsets
}

impl Subset {
    fn into_value(self) -> Option<Value> {
        if self.ready.is_empty() && self.waiting.is_empty() {
            return None;
        }
        let mut subset = Map::new();
        for (name, addresses) in [("addresses", self.ready), ("notReadyAddresses", self.waiting)] {
            if !addresses.is_empty() {
                subset.insert(name.to_owned(), Value::Array(addresses));
            }
        }
        let ports = self.ports.as_ref().and_then(Value::as_array);
        if let Some(ports) = ports.filter(|ports| !ports.is_empty()) {
            subset.insert("ports".to_owned(), ports.iter().map(port).collect());
        }
        Some(Value::Object(subset))
    }
}

fn address(endpoint: &Value) -> Value {
    let mut address = json!({ "ip": endpoint["addresses"][0] });
    for name in ["hostname", "nodeName", "targetRef"] {
        if let Some(value) = endpoint.get(name) {
            address[name] = value.clone();
        }
    }
    address
}

/// A single port has no name in `Endpoints`.
fn port(port: &Value) -> Value {
    let mut port = port.clone();
    if let Some(fields) = port.as_object_mut()
        && fields.get("name").is_some_and(|name| name == "")
    {
        fields.remove("name");
    }
    port
}

/// The write that updates an `Endpoints` object; `None` if it is up to date.
pub(super) fn change(existing: Option<Arc<Object>>, wanted: Object) -> Option<Change> {
    let Some(old) = existing else { return Some(Change::Create(wanted)) };
    if old.metadata.is_deleting() {
        return None;
    }
    let mut object = (*old).clone();
    object.body = wanted.body;
    object.metadata.labels = wanted.metadata.labels;
    object.metadata.owner_references = wanted.metadata.owner_references;
    object.metadata.annotations.remove(OVER_CAPACITY);
    object.metadata.annotations.extend(wanted.metadata.annotations);
    edit::update(&old, object)
}

/// The slices that mirror the `Endpoints` of a service without a selector.
/// Returns `None` if they would repeat too many ports and labels.
pub(super) fn slices(service: &Object, endpoints: &Object) -> Option<Vec<Object>> {
    if endpoints.metadata.labels.get(SKIP_MIRROR).is_some_and(|value| value == "true") {
        return Some(Vec::new());
    }
    let (mut slices, mut left) = (Vec::new(), MAX_REPEATED_BYTES);
    for subset in field::items(endpoints, "/subsets") {
        let count = |list: &str| subset[list].as_array().map_or(0, Vec::len);
        let parts =
            1 + (count("addresses") + count("notReadyAddresses")) / layout::MAX_ENDPOINTS_PER_SLICE;
        left = left.checked_sub(parts.saturating_mul(repeated(service, &subset["ports"])))?;
        slices.extend(mirrored(service, subset));
    }
    Some(slices)
}

/// The slices for each address family.
fn mirrored(service: &Object, subset: &Value) -> Vec<Object> {
    let list = |name: &str| subset[name].as_array().cloned().unwrap_or_default();
    let mut ports = list("ports");
    for port in ports.iter_mut().filter(|port| port["name"].is_null()) {
        port["name"] = json!("");
    }
    let ready = list("addresses").into_iter().map(|address| (address, true));
    let all = ready.chain(list("notReadyAddresses").into_iter().map(|address| (address, false)));
    let all = all.map(|(address, ready)| (canonical(address), ready));
    let (six, four): (Vec<_>, Vec<_>) =
        all.partition(|(address, _)| address["ip"].as_str().is_some_and(|ip| ip.contains(':')));
    let ports = json!(ports);
    let slice = |family: &str, number: usize, addresses: &[(Value, bool)]| {
        let endpoints: Vec<Value> =
            addresses.iter().map(|(address, ready)| endpoint(address, *ready)).collect();
        let name = desired::name(service, family, &ports, number);
        let mut slice = desired::object(service, name, family, &ports, &endpoints);
        slice.metadata.labels.insert(desired::MANAGED_BY.to_owned(), MIRROR.to_owned());
        slice
    };
    let mut slices = Vec::new();
    for (family, addresses) in [("IPv4", four), ("IPv6", six)] {
        let parts = addresses.chunks(layout::MAX_ENDPOINTS_PER_SLICE).enumerate();
        slices.extend(parts.map(|(number, part)| slice(family, number, part)));
    }
    slices
}

/// `Endpoints` may have spellings of an address that a new slice must not have.
fn canonical(mut address: Value) -> Value {
    if let Some(ip) = address["ip"].as_str().and_then(Gate::parse) {
        address["ip"] = ip.to_string().into();
    }
    address
}

fn endpoint(address: &Value, ready: bool) -> Value {
    let mut endpoint = json!({ "addresses": [address["ip"]], "conditions": { "ready": ready } });
    for name in ["nodeName", "targetRef", "hostname"] {
        if let Some(value) = address.get(name).filter(|value| !value.is_null()) {
            endpoint[name] = value.clone();
        }
    }
    endpoint
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirrored_addresses_are_canonical() {
        let addresses =
            ["010.9.0.1", "::ffff:10.9.0.2", "2001:DB8::1"].map(|ip| json!({ "ip": ip }));
        let service = Object::new::<quorate_kinds::Service>(crate::testing::key("db"));
        let slices = mirrored(&service, &json!({ "addresses": addresses }));
        let [four, six] = &slices[..] else { panic!("{slices:?}") };
        for (slice, pointer, expected) in [
            (four, "/endpoints/0/addresses/0", "10.9.0.1"),
            (four, "/endpoints/1/addresses/0", "10.9.0.2"),
            (six, "/endpoints/0/addresses/0", "2001:db8::1"),
        ] {
            assert_eq!(slice.pointer(pointer), Some(&json!(expected)));
        }
    }
}
