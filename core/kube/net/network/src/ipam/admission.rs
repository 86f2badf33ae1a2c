//! Assigns the addresses (`clusterIP`) and node ports (`nodePort`) of Services, in the transaction
//! that stores the Service. A Service keeps both for as long as its type needs them.

mod external;
mod families;
mod inherit;
mod node_ports;

pub use node_ports::NODE_PORTS;
mod service_ranges;

use crate::ipam::{cidr_rules, cidrs};
use crate::{AgreedRange, ClusterRange, DeclaredCidrs};
use futures::future::try_join;
use quorate_macros::async_impl;
use quorate_pod_network::ClusterCidrs;
use quorate_resources::{
    Admission, AdmissionRule, Claims, Error, FieldError, FieldReason, Object, Objects, Operation,
};
use quorate_store::{Compare, Op, RangeRequest, SharedStore, Txn};
use quorate_types::fnv;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

const CLAIMS: &str = "/quorate/network/services/";
/// The path under which Kubernetes reports an address that cannot be assigned.
const CLUSTER_IP: &str = "spec.clusterIPs";

/// Admission plugin that assigns `spec.clusterIP` from the cluster's ranges, and a `nodePort` to
/// each port of Services of the types `NodePort` and `LoadBalancer`. Both are freed with the
/// Service. It also checks ServiceCIDRs, and refuses `externalIPs` that belong to the cluster or to
/// another namespace.
#[derive(Clone, Copy, Debug)]
pub struct ServiceAddresses {
    range: ClusterRange,
    /// The first and the last node port.
    node_ports: (u16, u16),
}

impl ServiceAddresses {
    /// Assigns from this range, or from the range that the cluster's members have agreed on.
    #[must_use]
    pub fn new(range: ClusterRange) -> Self {
        Self { range, node_ports: NODE_PORTS.into_inner() }
    }

    /// Assigns node ports from this range instead of [`NODE_PORTS`].
    #[must_use]
    pub fn node_ports(self, range: RangeInclusive<u16>) -> Self {
        Self { node_ports: range.into_inner(), ..self }
    }

    /// Assigns an address to the Service, unless it has one or needs none.
    async fn assign(
        &self,
        objects: &Objects,
        service: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        let wanted = field(service, "clusterIP").unwrap_or_default();
        let held = old.and_then(address);
        if wanted == "None" || !inherit::needs_address(service) {
            let ops = held.map(|address| Op::delete(claim_key(address))).into_iter().collect();
            return Ok(Claims { compares: Vec::new(), ops });
        }
        let is_malformed = match wanted.as_str() {
            "" => service.pointer("/spec/clusterIPs/0").is_some(),
            text => !text.split('.').map(|part| part.parse::<u8>().is_ok()).eq([true; 4]),
        };
        let was_headless =
            old.is_some_and(|old| field(old, "clusterIP").is_some_and(|it| it == "None"));
        if held.is_some() || was_headless || is_malformed {
            // Validation rejects any other value, and a malformed one.
            return Ok(Claims::default());
        }
        let (agreed, declared) = read_ranges(objects).await?;
        let ranges = declared.extend(declared.first(agreed.get().unwrap_or(self.range)));
        let address = if wanted.is_empty() {
            let address = free(objects, &ranges, service).await?;
            address.ok_or_else(|| invalid(service, CLUSTER_IP, full(&ranges)))?
        } else {
            let address = checked(&ranges, service, &wanted)?;
            if is_taken(objects, address).await? {
                let message = format!("{address}: provided IP is already allocated");
                return Err(invalid(service, CLUSTER_IP, message));
            }
            address
        };
        if let Some(Value::Object(spec)) = service.body.get_mut("spec") {
            spec.insert("clusterIP".to_owned(), json!(address.to_string()));
            spec.insert("clusterIPs".to_owned(), json!([address.to_string()]));
        }
        let key = claim_key(address);
        Ok(Claims {
            compares: vec![Compare::absent(key.clone()), agreed.unchanged()],
            ops: vec![Op::put(key, service.key().to_string())],
        })
    }
}

/// Reads the agreed range and the declared ones concurrently.
pub(crate) async fn read_ranges(objects: &Objects) -> Result<(AgreedRange, DeclaredCidrs), Error> {
    let agreed = async { Ok::<_, Error>(AgreedRange::read(objects.store()).await?) };
    try_join(agreed, DeclaredCidrs::load(objects)).await
}

/// A free address for a Service. All claims are read only if its first choice is taken.
async fn free(
    objects: &Objects,
    ranges: &ClusterCidrs,
    service: &Object,
) -> Result<Option<Ipv4Addr>, Error> {
    let name = service.key().to_string();
    let choices = || {
        let first = service_ranges::api_address(ranges).filter(|_| name == "default/kubernetes");
        first.into_iter().chain(service_ranges::addresses(ranges, fnv::hash64(name.bytes())))
    };
    let Some(first) = choices().next() else { return Ok(None) };
    if !is_taken(objects, first).await? {
        return Ok(Some(first));
    }
    let taken = taken(objects).await?;
    Ok(choices().find(|address| !taken.contains_key(address)))
}

/// What to do when no address is free.
fn full(ranges: &ClusterCidrs) -> String {
    let remedy = match ranges.is_loopback() {
        true => cidr_rules::NEEDS_POD_NETWORKS,
        false => "create a ServiceCIDR (networking.k8s.io/v1) with a further range in spec.cidrs",
    };
    let ranges = cidrs::text(ranges.services());
    format!("every service address of the cluster is in use ({ranges}): {remedy}")
}

fn checked(ranges: &ClusterCidrs, service: &Object, wanted: &str) -> Result<Ipv4Addr, Error> {
    let address = wanted.parse().ok().filter(|it| service_ranges::is_assignable(ranges, *it));
    address.ok_or_else(|| {
        let example = service_ranges::addresses(ranges, 0).next();
        let example = example.map(|address| address.to_string()).unwrap_or_default();
        let ranges = cidrs::text(ranges.services());
        invalid(
            service,
            CLUSTER_IP,
            format!("{wanted:?} is not a service address of this cluster (such as {example}, in {ranges}); leave it out to get one"),
        )
    })
}

#[async_impl]
impl Admission for ServiceAddresses {
    fn name(&self) -> &'static str {
        "ServiceAddresses"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(["Service", "ServiceCIDR"].map(AdmissionRule::all).concat())
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        if object.kind == "ServiceCIDR" && object.group_kind() == cidrs::service_cidr_kind() {
            cidr_rules::admit_service_cidr(objects, self.range, operation, object, old).await?;
        }
        if object.kind != "Service" || object.api_version != "v1" {
            return Ok(Claims::default());
        }
        if operation == Operation::Delete {
            return Ok(release(object));
        }
        if let Some(old) = old {
            inherit::inherit(object, old);
        }
        families::assign(object, old)?;
        external::admit(objects, self.range, object, old).await?;
        let mut claims = self.assign(objects, object, old).await?;
        let ports =
            node_ports::assign(objects, object, old, self.node_ports.0..=self.node_ports.1).await?;
        claims.compares.extend(ports.compares);
        claims.ops.extend(ports.ops);
        Ok(claims)
    }
}

fn release(service: &Object) -> Claims {
    let address = address(service).map(|address| Op::delete(claim_key(address)));
    let ops = address.into_iter().chain(node_ports::release(service)).collect();
    Claims { compares: Vec::new(), ops }
}

/// The address of a Service, if it has one.
fn address(service: &Object) -> Option<Ipv4Addr> {
    field(service, "clusterIP").and_then(|text| text.parse().ok())
}

async fn is_taken(objects: &Objects, address: Ipv4Addr) -> Result<bool, Error> {
    Ok(!objects.store().range(RangeRequest::key(claim_key(address))).await?.kvs.is_empty())
}

/// The Service of each address in use.
pub(crate) async fn taken(objects: &Objects) -> Result<BTreeMap<Ipv4Addr, String>, Error> {
    let found = objects.store().range(RangeRequest::prefix(CLAIMS)).await?;
    let address = |key: &[u8]| std::str::from_utf8(key.get(CLAIMS.len()..)?).ok()?.parse().ok();
    let owner = |value: &[u8]| String::from_utf8_lossy(value).into_owned();
    Ok(found.kvs.iter().filter_map(|kv| Some((address(&kv.key)?, owner(&kv.value)))).collect())
}

/// Moves the claims of Services' addresses to another range.
pub(crate) async fn renumber_claims(
    store: &SharedStore,
    from: ClusterRange,
    to: ClusterRange,
) -> Result<(), quorate_store::Error> {
    for kv in store.range(RangeRequest::prefix(CLAIMS)).await?.kvs {
        let address = std::str::from_utf8(&kv.key[CLAIMS.len()..]).ok();
        let address = address.and_then(|text| to.counterpart(text.parse().ok()?, from));
        if let Some(address) = address {
            store
                .txn(Txn::ops([Op::delete(kv.key), Op::put(claim_key(address), kv.value)]))
                .await?;
        }
    }
    Ok(())
}

fn claim_key(address: Ipv4Addr) -> String {
    format!("{CLAIMS}{address}")
}

fn field(service: &Object, name: &str) -> Option<String> {
    Some(service.body.get("spec")?.get(name)?.as_str()?.to_owned())
}

pub(crate) fn invalid(object: &Object, path: &str, message: String) -> Error {
    Error::Invalid {
        kind: object.group_kind(),
        key: object.key(),
        causes: vec![FieldError { path: path.to_owned(), reason: FieldReason::Invalid, message }],
    }
}

#[cfg(test)]
mod team_tests;
#[cfg(test)]
mod tests;
