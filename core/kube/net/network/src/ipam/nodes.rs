//! Assigns `spec.podCIDR` to nodes, in the transaction that stores the node.

use crate::ClusterRange;
use crate::ipam::admission::{invalid, read_ranges};
use crate::ipam::cidr_rules;
use crate::ipam::cidrs::{self, PODS, add_ranges};
use crate::ipam::node_subnets::{ADDRESSED, NUMBERED, NodeSubnets};
use crate::objects::pod_subnet;
use quorate_kinds::gate::Gate;
use quorate_macros::async_impl;
use quorate_pod_network::{ClusterCidrs, Subnet};
use quorate_resources::{
    Admission, AdmissionRule, Claims, Error, GroupKind, Object, ObjectKey, Objects, Operation,
};
use quorate_store::{Compare, Op, RangeRequest};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

/// How many random subnets of a range are tried before the claims of all nodes are read.
const PROBES: u32 = 8;
/// The most nodes in a cluster's own process. They take subnets from the bottom up.
const LOCAL_NODES: u32 = 100;

/// Admission plugin that assigns `spec.podCIDR` from the cluster's ranges to nodes that are created
/// without one. A node that names the subnet of another node is rejected. When all subnets are
/// taken, a node is created without one, unless it has the annotation [`Self::REQUIRED`].
///
/// It also checks changes of the ranges (see [`DeclaredCidrs`](crate::DeclaredCidrs)), and that the
/// status of a pod names no address of a Service or of another node's pods.
#[derive(Clone, Copy, Debug)]
pub struct NodeAddresses {
    range: ClusterRange,
}

impl NodeAddresses {
    /// The annotation of a new node that is to be rejected if no subnet is left. It is not stored.
    pub const REQUIRED: &str = "quorate.dev/pod-cidr-required";

    /// Assigns from this range, or from the ranges that the cluster has agreed on or declared.
    #[must_use]
    pub fn new(range: ClusterRange) -> Self {
        Self { range }
    }

    async fn assign(&self, objects: &Objects, node: &mut Object) -> Result<Claims, Error> {
        let is_named = node.pointer("/spec/podCIDR").is_some_and(|range| range != "")
            || node.pointer("/spec/podCIDRs/0").is_some();
        let named =
            node.pointer("/spec/podCIDR").and_then(|it| it.as_str()?.parse::<Subnet>().ok());
        let is_narrow = named.is_none_or(|subnet| subnet.prefix() >= 16);
        let given = match given(node) {
            // It is a range of IPv6, or validation refuses it.
            None if is_named => return Ok(Claims::default()),
            Some(address) if is_foreign(address) && is_narrow => return Ok(Claims::default()),
            given => given,
        };
        let (agreed, declared) = read_ranges(objects).await?;
        let cidrs = declared.first(agreed.get().unwrap_or(self.range));
        let ranges = NodeSubnets::of(&cidrs, declared.mask_size());
        let name = node.metadata.name.clone();
        if let Some(given) = given {
            let key = key_of(&ranges, given);
            if let Some(named) = named.filter(|_| !given.is_loopback())
                && (key.is_none() || named.prefix() < declared.mask_size())
                && let Some(range) = declared.extend(cidrs).all().find(|it| it.overlaps(named))
            {
                let message = format!(
                    "overlaps the cluster's range {range}, but is not one of its subnets for nodes: leave it out to \
                     get a free one"
                );
                return Err(invalid(node, "spec.podCIDR", message));
            }
            let Some(key) = key else { return Ok(Claims::default()) };
            let compares = match owner(objects, &key).await? {
                Some(owner) if owner != name => return Err(already_allocated(node, &owner)),
                Some(_) => Vec::new(),
                None => vec![Compare::absent(key.clone())],
            };
            return Ok(Claims { compares, ops: vec![Op::put(key, name)] });
        }
        let is_required = node.metadata.annotations.remove(Self::REQUIRED).is_some();
        let Some((subnets, position)) = find_free(objects, &ranges).await? else {
            return match is_required {
                true => Err(Error::denied(node, full(&declared.extend(cidrs), &ranges))),
                false => Ok(Claims::default()),
            };
        };
        let (text, key) = (subnets.at(position).to_string(), subnets.key(position));
        let spec = node.body.entry("spec").or_insert_with(|| json!({}));
        if let Value::Object(spec) = spec {
            spec.insert("podCIDR".to_owned(), json!(text));
            spec.insert("podCIDRs".to_owned(), json!([text]));
        }
        let compares = vec![Compare::absent(key.clone()), agreed.unchanged()];
        Ok(Claims { compares, ops: vec![Op::put(key, name)] })
    }

    /// Refuses a new address of a pod that the cluster has given to others.
    async fn check_pod(&self, objects: &Objects, pod: &Object, old: &Object) -> Result<(), Error> {
        let mut new = &pod_addresses(pod) - &pod_addresses(old);
        let node = pod.pointer("/spec/nodeName").and_then(Value::as_str);
        let Some(node) = node.filter(|node| !node.is_empty() && !new.is_empty()) else {
            return Ok(());
        };
        let own = match objects.get(&GroupKind::new("", "Node"), &ObjectKey::cluster(node)).await {
            Err(error) if error.is_not_found() => return Ok(()),
            found => pod_subnet(&found?),
        };
        let is_own =
            |it: &IpAddr| matches!((it, own), (IpAddr::V4(it), Some(own)) if own.contains(*it));
        // A node without privileges has loopback addresses, which lead nowhere from other machines.
        new.retain(|it| !is_own(it) && !it.is_loopback());
        if new.is_empty() {
            return Ok(());
        }
        let ((agreed, declared), mut gate) = (read_ranges(objects).await?, Gate::default());
        // Otherwise it has the address of its machine, which may be the gateway of another node there.
        if pod.pointer("/spec/hostNetwork") != Some(&Value::Bool(true)) {
            add_ranges(
                &mut gate,
                &declared.extend(declared.first(agreed.get().unwrap_or(self.range))),
            );
        }
        new.into_iter().try_for_each(|address| {
            gate.claim(address).map_err(|refusal| {
                let message = format!("{address} {refusal}, and not in the podCIDR of node {node}");
                invalid(pod, "status.podIPs", message)
            })
        })
    }

    async fn release(&self, objects: &Objects, node: &Object) -> Result<Claims, Error> {
        let Some(given) = given(node).filter(|given| !is_foreign(*given)) else {
            return Ok(Claims::default());
        };
        let (agreed, declared) = read_ranges(objects).await?;
        let cidrs = declared.first(agreed.get().unwrap_or(self.range));
        let key = key_of(&NodeSubnets::of(&cidrs, declared.mask_size()), given);
        Ok(Claims { compares: Vec::new(), ops: key.map(Op::delete).into_iter().collect() })
    }
}

#[async_impl]
impl Admission for NodeAddresses {
    fn name(&self) -> &'static str {
        "NodeAddresses"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![
            AdmissionRule::Create("Node"),
            AdmissionRule::Delete("Node"),
            AdmissionRule::Update("Namespace"),
            AdmissionRule::Status("Pod"),
        ])
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        match (object.api_version.as_str(), object.kind.as_str(), operation) {
            ("v1", "Node", Operation::Create) => self.assign(objects, object).await,
            ("v1", "Node", Operation::Delete) => self.release(objects, object).await,
            ("v1", "Namespace", Operation::Update) if object.metadata.name == "default" => {
                cidr_rules::admit_namespace(objects, self.range, object, old).await?;
                Ok(Claims::default())
            }
            _ => Ok(Claims::default()),
        }
    }

    async fn admit_status(
        &self,
        objects: &Objects,
        object: &mut Object,
        old: &Object,
    ) -> Result<(), Error> {
        match (object.api_version.as_str(), object.kind.as_str()) {
            ("v1", "Pod") => self.check_pod(objects, object, old).await,
            _ => Ok(()),
        }
    }
}

/// The addresses in the status of a pod.
fn pod_addresses(pod: &Object) -> BTreeSet<IpAddr> {
    let further = pod.pointer("/status/podIPs").and_then(Value::as_array).into_iter().flatten();
    let all = pod.pointer("/status/podIP").into_iter().chain(further.map(|it| &it["ip"]));
    all.filter_map(|address| Gate::parse(address.as_str()?)).collect()
}

/// Whether no cluster can have an address in its ranges, as with those of simulated nodes. Nothing
/// has to be read for it.
fn is_foreign(address: Ipv4Addr) -> bool {
    !address.is_loopback() && cidr_rules::check_usable(Subnet::new(address, 32)).is_err()
}

/// A free subnet. The default range is used up first, so that adding a range changes nothing until
/// the range is needed. The other ranges are probed, so that a new node rarely costs a read of the
/// claims of all nodes.
async fn find_free(
    objects: &Objects,
    ranges: &[NodeSubnets],
) -> Result<Option<(NodeSubnets, u32)>, Error> {
    let random = &objects.seams().random;
    let (default, others): (Vec<NodeSubnets>, _) = ranges.iter().partition(|it| it.is_default);
    for subnets in default {
        if let Some(position) = free(subnets, &taken(objects, NUMBERED).await?, random.next_u64()) {
            return Ok(Some((subnets, position)));
        }
    }
    for subnets in others.iter().copied() {
        let end = subnets.positions().end;
        let start = LOCAL_NODES.min(end / 2);
        for _ in 0..PROBES.min(end - start) {
            let offset = random.next_u64() % u64::from(end - start);
            let position = start + u32::try_from(offset).unwrap_or(0);
            if owner(objects, &subnets.key(position)).await?.is_none() {
                return Ok(Some((subnets, position)));
            }
        }
    }
    if others.is_empty() {
        return Ok(None);
    }
    let taken = taken(objects, ADDRESSED).await?;
    Ok(others.into_iter().find_map(|it| Some((it, free(it, &taken, random.next_u64())?))))
}

/// A random free subnet from the upper half of the free ones. Nodes inside a cluster's own process
/// take subnets from the bottom up, and nodes that register at the same time would otherwise
/// collide repeatedly.
fn free(subnets: NodeSubnets, taken: &BTreeSet<String>, random: u64) -> Option<u32> {
    let free: Vec<u32> =
        subnets.positions().filter(|position| !taken.contains(&subnets.key(*position))).collect();
    let later = &free[free.len() / 2..];
    let choices = u64::try_from(later.len()).ok().filter(|choices| *choices > 0)?;
    later.get(usize::try_from(random % choices).ok()?).copied()
}

/// What to do when no subnet is free.
fn full(cidrs: &ClusterCidrs, ranges: &[NodeSubnets]) -> String {
    let count: usize = ranges.iter().map(|subnets| subnets.positions().len()).sum();
    let present = cidrs::text(cidrs.pods());
    let remedy = match cidrs.is_loopback() {
        true => cidr_rules::NEEDS_POD_NETWORKS.to_owned(),
        false => {
            let examples = (0..8).map(|at| Subnet::new([10, 32 * (7 - at), 0, 0].into(), 11));
            let mut examples = examples.filter(|it| !cidrs.all().any(|range| range.overlaps(*it)));
            let further = examples.next().map_or("RANGE".to_owned(), |it| it.to_string());
            format!(
                "add a range that your network does not use, as in `kubectl annotate namespace default \
                 --overwrite {PODS}={present},{further}`"
            )
        }
    };
    format!(
        "all {count} subnets of the cluster CIDR {present} are in use: delete a node, or extend it; {remedy}"
    )
}

/// The key of the claim of the subnet that contains an address.
fn key_of(ranges: &[NodeSubnets], address: Ipv4Addr) -> Option<String> {
    ranges.iter().find_map(|subnets| Some(subnets.key(subnets.position_of(address)?)))
}

/// The first address of a node's range.
fn given(node: &Object) -> Option<Ipv4Addr> {
    let text = node.pointer("/spec/podCIDR").and_then(Value::as_str)?;
    text.split('/').next()?.parse().ok()
}

/// The node that has a claim.
async fn owner(objects: &Objects, key: &str) -> Result<Option<String>, Error> {
    let found = objects.store().range(RangeRequest::key(key.to_owned())).await?;
    Ok(found.kvs.first().map(|kv| String::from_utf8_lossy(&kv.value).into_owned()))
}

/// The keys of the claims below a prefix.
async fn taken(objects: &Objects, prefix: &'static str) -> Result<BTreeSet<String>, Error> {
    let found = objects.store().range(RangeRequest::prefix(prefix)).await?;
    Ok(found.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned()).collect())
}

fn already_allocated(node: &Object, owner: &str) -> Error {
    let message = format!("is already allocated to node {owner}: leave it out to get a free one");
    invalid(node, "spec.podCIDR", message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{in_memory, with_spec};
    use quorate_resources::DeleteOptions;
    use quorate_seams::spawn;
    use std::collections::BTreeMap;
    use std::sync::Arc;

    async fn add(objects: &Objects, name: &str, range: Option<&str>) -> Result<String, Error> {
        let node = objects.create(with_spec("Node", name, json!({ "podCIDR": range }))).await?;
        Ok(node.pointer("/spec/podCIDR").and_then(Value::as_str).unwrap_or("none").to_owned())
    }

    #[tokio::test]
    async fn a_malformed_range_is_refused_and_not_replaced() {
        let refused = add(&world(), "a", Some("other")).await.unwrap_err();
        assert_eq!(refused.causes()[0].path, "spec.podCIDRs[0]");
        let node = with_spec("Node", "b", json!({ "podCIDRs": ["", "2001:db8::/64"] }));
        let refused = world().create(node).await.unwrap_err();
        assert_eq!(refused.causes()[0].path, "spec.podCIDRs[0]");
    }

    fn world() -> Objects {
        in_memory().with_admission(Arc::new(NodeAddresses::new(ClusterRange::new(40))))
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
        let (kind, options) = (GroupKind::new("", "Node"), DeleteOptions::default());
        let key = ObjectKey::cluster("a");
        assert!(objects.delete(&kind, &key, options).await.unwrap().is_removed());
        assert_eq!(add(&objects, "e", Some(&a)).await.unwrap(), a, "it is free again");
    }

    #[test]
    fn a_free_range_is_found_as_long_as_there_is_one() {
        let subnets = NodeSubnets::of(&ClusterRange::new(40).cidrs(), 24)[0];
        let mut taken = BTreeSet::new();
        for random in 0..u64::from(ClusterRange::NODES) {
            let position = free(subnets, &taken, random * 7).unwrap();
            assert!(taken.insert(subnets.key(position)), "{position} was taken");
        }
        assert_eq!(free(subnets, &taken, 3), None);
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
        assert_eq!(without, 300 - usize::from(ClusterRange::NODES), "all ranges are used");
        assert!(ranges.values().all(|nodes| *nodes == 1), "{ranges:?}");
    }
}
