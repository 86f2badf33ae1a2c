//! Assigns the addresses (`clusterIP`) and node ports (`nodePort`) of Services, in the transaction
//! that stores the Service. A Service keeps both for as long as its type needs them.

mod families;
mod inherit;
mod node_ports;

use crate::{AgreedRange, ClusterRange};
use async_trait::async_trait;
use quorate_resources::{
    Admission, Claims, Error, FieldError, FieldReason, Object, Objects, Operation,
};
use quorate_store::{Compare, Op, RangeRequest, SharedStore, Txn};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

const CLAIMS: &str = "/quorate/network/services/";
/// The path under which Kubernetes reports an address that cannot be assigned.
const CLUSTER_IP: &str = "spec.clusterIPs";

/// Admission plugin that assigns `spec.clusterIP` from the cluster's range, and a `nodePort` to
/// each port of Services of the types `NodePort` and `LoadBalancer`. Both are freed with the
/// Service.
#[derive(Clone, Copy, Debug)]
pub struct ServiceAddresses {
    range: ClusterRange,
}

impl ServiceAddresses {
    /// Assigns from this range, or from the range that the cluster's members have agreed on.
    #[must_use]
    pub fn new(range: ClusterRange) -> Self {
        Self { range }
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
        let agreed = AgreedRange::read(objects.store()).await?;
        let range = agreed.get().unwrap_or(self.range);
        let taken = taken(objects).await?;
        let address = if wanted.is_empty() {
            let seed = seed(&service.key().to_string());
            range.service_addresses(seed).find(|address| !taken.contains(address))
        } else {
            let address = checked(range, service, &wanted)?;
            if taken.contains(&address) {
                let message = format!("{address}: provided IP is already allocated");
                return Err(invalid(service, CLUSTER_IP, message));
            }
            Some(address)
        };
        let address = address.ok_or_else(|| {
            let message = "every service address of the cluster is in use".to_owned();
            invalid(service, CLUSTER_IP, message)
        })?;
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

fn checked(range: ClusterRange, service: &Object, wanted: &str) -> Result<Ipv4Addr, Error> {
    let address = wanted.parse().ok().filter(|address| range.is_service_address(*address));
    address.ok_or_else(|| {
        let example = range.service_addresses(0).next();
        let example = example.map(|address| address.to_string()).unwrap_or_default();
        invalid(
            service,
            CLUSTER_IP,
            format!("{wanted:?} is not a service address of this cluster (such as {example}); leave it out to get one"),
        )
    })
}

#[async_trait]
impl Admission for ServiceAddresses {
    fn name(&self) -> &'static str {
        "ServiceAddresses"
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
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
        let mut claims = self.assign(objects, object, old).await?;
        let ports = node_ports::assign(objects, object, old).await?;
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

async fn taken(objects: &Objects) -> Result<BTreeSet<Ipv4Addr>, Error> {
    let found = objects.store().range(RangeRequest::prefix(CLAIMS)).await?;
    let address = |key: &[u8]| std::str::from_utf8(key.get(CLAIMS.len()..)?).ok()?.parse().ok();
    Ok(found.kvs.iter().filter_map(|kv| address(&kv.key)).collect())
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

fn invalid(service: &Object, path: &str, message: String) -> Error {
    Error::Invalid {
        kind: service.group_kind(),
        key: service.key(),
        causes: vec![FieldError { path: path.to_owned(), reason: FieldReason::Invalid, message }],
    }
}

/// FNV-1a: the same name gives the same seed on every machine.
fn seed(text: &str) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    text.bytes().fold(0xcbf2_9ce4_8422_2325, step)
}

#[cfg(test)]
mod tests;
