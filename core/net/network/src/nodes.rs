//! Assigns `spec.podCIDR` to nodes, in the transaction that stores the node.

use crate::{AgreedRange, LoopbackRange};
use async_trait::async_trait;
use futures::future::try_join;
use quorate_resources::{
    Admission, Claims, Error, FieldError, FieldReason, Object, Objects, Operation,
};
use quorate_store::{Compare, Op, RangeRequest};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

const CLAIMS: &str = "/quorate/network/nodes/";

/// Admission plugin that assigns `spec.podCIDR` from the cluster's range to nodes that are created
/// without one. A node that names the subnet of another node is rejected. When all subnets are
/// taken, a node is created without one.
#[derive(Clone, Copy, Debug)]
pub struct NodeAddresses {
    range: LoopbackRange,
}

impl NodeAddresses {
    /// Assigns from this range, or from the range that the cluster's members have agreed on.
    #[must_use]
    pub fn new(range: LoopbackRange) -> Self {
        Self { range }
    }

    async fn assign(&self, objects: &Objects, node: &mut Object) -> Result<Claims, Error> {
        let is_named = node.pointer("/spec/podCIDR").is_some_and(|range| range != "");
        let given = match given(node) {
            // It is a range of IPv6, or validation refuses it.
            None if is_named => return Ok(Claims::default()),
            Some(address) if is_foreign(address) => return Ok(Claims::default()),
            given => given,
        };
        let (agreed, taken) = read_allocated(objects).await?;
        let range = agreed.get().unwrap_or(self.range);
        if let Some(given) = given {
            let Some(subnet) = range.node_of(given) else { return Ok(Claims::default()) };
            let compares = match taken.get(&subnet) {
                Some(owner) if *owner != node.metadata.name => {
                    return Err(already_allocated(node, owner));
                }
                Some(_) => Vec::new(),
                None => vec![Compare::absent(key(subnet))],
            };
            return Ok(Claims { compares, ops: vec![claim(subnet, node)] });
        }
        let random = objects.seams().random.next_u64();
        let Some(subnet) = free(&taken, random) else { return Ok(Claims::default()) };
        let text = format!("{}/24", range.node_subnet(subnet));
        let spec = node.body.entry("spec").or_insert_with(|| json!({}));
        if let Value::Object(spec) = spec {
            spec.insert("podCIDR".to_owned(), json!(text));
            spec.insert("podCIDRs".to_owned(), json!([text]));
        }
        let compares = vec![Compare::absent(key(subnet)), agreed.unchanged()];
        Ok(Claims { compares, ops: vec![claim(subnet, node)] })
    }

    async fn release(&self, objects: &Objects, node: &Object) -> Result<Claims, Error> {
        let Some(given) = given(node).filter(|given| !is_foreign(*given)) else {
            return Ok(Claims::default());
        };
        let range = AgreedRange::read(objects.store()).await?.get().unwrap_or(self.range);
        let subnet = range.node_of(given);
        let ops = subnet.map(|subnet| Op::delete(key(subnet))).into_iter().collect();
        Ok(Claims { compares: Vec::new(), ops })
    }
}

#[async_trait]
impl Admission for NodeAddresses {
    fn name(&self) -> &'static str {
        "NodeAddresses"
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        _old: Option<&Object>,
    ) -> Result<Claims, Error> {
        if object.kind != "Node" || object.api_version != "v1" {
            return Ok(Claims::default());
        }
        match operation {
            Operation::Create => self.assign(objects, object).await,
            Operation::Delete => self.release(objects, object).await,
            _ => Ok(Claims::default()),
        }
    }
}

/// Whether an address is outside of all ranges for clusters. Such an address was chosen and is
/// managed by the user, and nothing has to be read for it.
fn is_foreign(address: Ipv4Addr) -> bool {
    !address.is_loopback() && LoopbackRange::containing(address).is_none()
}

/// Reads the agreed range and the subnets of all nodes concurrently.
async fn read_allocated(objects: &Objects) -> Result<(AgreedRange, BTreeMap<u8, String>), Error> {
    let agreed = async { Ok::<_, Error>(AgreedRange::read(objects.store()).await?) };
    try_join(agreed, taken(objects)).await
}

/// A random free subnet from the upper half of the free ones. Nodes inside a cluster's own process
/// take subnets from the bottom up, and nodes that register at the same time would otherwise
/// collide repeatedly.
fn free(taken: &BTreeMap<u8, String>, random: u64) -> Option<u8> {
    let free: Vec<u8> =
        (0..LoopbackRange::NODES).filter(|subnet| !taken.contains_key(subnet)).collect();
    let later = &free[free.len() / 2..];
    let choices = u64::try_from(later.len()).ok().filter(|choices| *choices > 0)?;
    later.get(usize::try_from(random % choices).ok()?).copied()
}

fn key(subnet: u8) -> String {
    format!("{CLAIMS}{subnet}")
}

fn claim(subnet: u8, node: &Object) -> Op {
    Op::put(key(subnet), node.metadata.name.clone())
}

/// The first address of a node's range.
fn given(node: &Object) -> Option<Ipv4Addr> {
    let text = node.pointer("/spec/podCIDR").and_then(Value::as_str)?;
    text.split('/').next()?.parse().ok()
}

/// The node of each subnet in use.
async fn taken(objects: &Objects) -> Result<BTreeMap<u8, String>, Error> {
    let found = objects.store().range(RangeRequest::prefix(CLAIMS)).await?;
    let read = |key: &[u8]| std::str::from_utf8(key.get(CLAIMS.len()..)?).ok()?.parse().ok();
    let owner = |value: &[u8]| String::from_utf8_lossy(value).into_owned();
    Ok(found.kvs.iter().filter_map(|kv| Some((read(&kv.key)?, owner(&kv.value)))).collect())
}

fn already_allocated(node: &Object, owner: &str) -> Error {
    Error::Invalid {
        kind: node.group_kind(),
        key: node.key(),
        causes: vec![FieldError {
            path: "spec.podCIDR".to_owned(),
            reason: FieldReason::Invalid,
            message: format!(
                "is already allocated to node {owner}: leave it out to get a free one"
            ),
        }],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_resources::DeleteOptions;
    use quorate_seams::{Seams, spawn};
    use quorate_store::MemoryStore;
    use std::sync::Arc;

    async fn add(objects: &Objects, name: &str, range: Option<&str>) -> Result<String, Error> {
        let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": name },
            "spec": { "podCIDR": range } });
        let node = objects.create(Object::from_value(node).unwrap()).await?;
        Ok(node.pointer("/spec/podCIDR").and_then(Value::as_str).unwrap_or("none").to_owned())
    }

    #[tokio::test]
    async fn a_malformed_range_is_refused_and_not_replaced() {
        let refused = add(&world(), "a", Some("other")).await.unwrap_err();
        assert_eq!(refused.causes()[0].path, "spec.podCIDRs[0]");
    }

    fn world() -> Objects {
        let seams = Seams::system();
        let store = MemoryStore::new(seams.clock.clone());
        let registry = Arc::new(quorate_kinds::registry());
        let plugin = NodeAddresses::new(LoopbackRange::new(40));
        Objects::new(store, registry, seams).with_admission(Arc::new(plugin))
    }

    #[tokio::test]
    async fn every_node_has_a_range_of_its_own() {
        let objects = world();
        let (a, b) = (add(&objects, "a", None).await.unwrap(), add(&objects, "b", None).await);
        assert!(a.starts_with("127.40.") && a.ends_with(".0/24") && a != b.unwrap(), "{a}");
        assert_eq!(add(&objects, "c", Some("127.40.1.0/24")).await.unwrap(), "127.40.1.0/24");
        assert_eq!(add(&objects, "d", Some("10.1.0.0/24")).await.unwrap(), "10.1.0.0/24");
        let error = add(&objects, "e", Some(&a)).await.unwrap_err().to_string();
        assert!(error.contains("spec.podCIDR") && error.contains("to node a"), "{error}");
        let (kind, options) = (quorate_types::GroupKind::new("", "Node"), DeleteOptions::default());
        let key = quorate_types::ObjectKey::cluster("a");
        assert!(objects.delete(&kind, &key, options).await.unwrap().is_removed());
        assert_eq!(add(&objects, "e", Some(&a)).await.unwrap(), a, "it is free again");
    }

    #[test]
    fn a_free_range_is_found_as_long_as_there_is_one() {
        let mut taken = BTreeMap::new();
        for random in 0..u64::from(LoopbackRange::NODES) {
            let subnet = free(&taken, random * 7).unwrap();
            assert!(taken.insert(subnet, String::new()).is_none(), "{subnet} was taken");
        }
        assert_eq!(free(&taken, 3), None);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn three_hundred_nodes_register_at_once() {
        let objects = world();
        let register = |at: usize| {
            let objects = objects.clone();
            spawn(async move { add(&objects, &format!("n{at}"), None).await })
        };
        let tasks: Vec<_> = (0..300).map(register).collect();
        let mut ranges = BTreeMap::<String, usize>::new();
        for task in tasks {
            *ranges.entry(task.join().await.unwrap().unwrap()).or_default() += 1;
        }
        let without = ranges.remove("none").unwrap_or(0);
        assert_eq!(without, 300 - usize::from(LoopbackRange::NODES), "all ranges are used");
        assert!(ranges.values().all(|nodes| *nodes == 1), "{ranges:?}");
    }
}
