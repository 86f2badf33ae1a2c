use super::*;
use crate::tests::{in_memory, object, with_spec};
use crate::{AgreedRange, NodeAddresses, ServiceAddresses, renumber};
use quorate_resources::DeleteOptions;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;

const LOOPBACK: ClusterRange = ClusterRange::new(20);

fn range(text: &str) -> Subnet {
    text.parse().unwrap()
}

fn private() -> ClusterRange {
    LOOPBACK.private().next().unwrap()
}

fn options(pods: &[&str], services: &[&str]) -> CidrOptions {
    let ranges = |all: &[&str]| all.iter().copied().map(range).collect();
    CidrOptions { pods: ranges(pods), services: ranges(services), mask_size: None }
}

struct World(Objects);

impl World {
    /// A cluster with this default range.
    async fn new(default: ClusterRange) -> Self {
        let objects = in_memory()
            .with_admission(Arc::new(ServiceAddresses::new(LOOPBACK)))
            .with_admission(Arc::new(NodeAddresses::new(LOOPBACK)));
        let world = Self(objects);
        world.create(with_spec("Namespace", "default", json!({}))).await.unwrap();
        AgreedRange::settle_on(&world.0, default).await.unwrap();
        world
    }

    async fn chosen(options: &CidrOptions) -> Self {
        let world = Self::new(LOOPBACK).await;
        assert!(CidrOptions::is_new(&world.0).await.unwrap());
        options.candidates(LOOPBACK).unwrap()[0].declare(&world.0).await.unwrap();
        options.extend(&world.0, LOOPBACK).await.unwrap();
        world
    }

    async fn create(&self, object: Object) -> Result<Object, String> {
        self.0.create(object).await.map_err(|it| it.to_string())
    }

    async fn delete(&self, object: &Object) -> Result<(), String> {
        let (kind, key) = (object.group_kind(), object.key());
        let deleted = self.0.delete(&kind, &key, DeleteOptions::default()).await;
        deleted.map(drop).map_err(|error| error.to_string())
    }

    /// Registers a node as an agent does.
    async fn node(&self, name: &str) -> Result<Object, String> {
        let metadata = json!({ "annotations": { (NodeAddresses::REQUIRED): "true" } });
        self.create(object("Node", name, json!({ "metadata": metadata, "spec": {} }))).await
    }

    async fn service(&self, name: &str, address: &str) -> Result<Object, String> {
        let spec = json!({ "clusterIP": address, "ports": [{ "port": 80 }] });
        self.create(with_spec("Service", &format!("default/{name}"), spec)).await
    }

    async fn service_cidr(&self, name: &str, range: &str) -> Result<Object, String> {
        self.create(with_spec("ServiceCIDR", name, json!({ "cidrs": [range] }))).await
    }

    /// Replaces all annotations of the namespace `default`.
    async fn annotate(&self, all: &[(&str, &str)]) -> Result<(), String> {
        let mut namespace = cidrs::namespace(&self.0).await.unwrap().unwrap();
        namespace.metadata.annotations =
            all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        self.0.update(namespace).await.map(drop).map_err(|error| error.to_string())
    }

    async fn ranges(&self) -> String {
        let declared = DeclaredCidrs::load(&self.0).await.unwrap();
        assert_eq!(DeclaredCidrs::from_annotations(&declared.annotations()), declared);
        let all = declared.resolve([private().node_subnet(0)]).unwrap();
        format!("{} {}", cidrs::text(all.pods()), cidrs::text(all.services()))
    }
}

fn subnet(node: &Object) -> Subnet {
    range(node.pointer("/spec/podCIDR").unwrap().as_str().unwrap())
}

fn address(service: &Object) -> Ipv4Addr {
    service.pointer("/spec/clusterIP").unwrap().as_str().unwrap().parse().unwrap()
}

#[track_caller]
fn refused<T: std::fmt::Debug>(outcome: Result<T, String>, words: &str) -> String {
    let message = outcome.unwrap_err();
    assert!(message.contains(words), "{message}");
    message
}

#[tokio::test]
async fn the_128th_node_joins_after_the_command_in_its_refusal() {
    let world = World::new(private()).await;
    for at in 0..127 {
        let node = world.node(&format!("n{at}")).await.unwrap();
        assert!(
            range("10.20.0.0/17").covers(subnet(&node)) && node.metadata.annotations.is_empty()
        );
    }
    let message = refused(world.node("more").await, "all 127 subnets");
    let command = message.split_once("--overwrite ").unwrap().1.trim_end_matches('`');
    world.annotate(&[command.split_once('=').unwrap()]).await.unwrap();
    assert_eq!(world.ranges().await, "10.20.0.0/17,10.224.0.0/11 10.20.128.0/17");
    let more = world.node("more").await.unwrap();
    assert!(range("10.224.0.0/11").covers(subnet(&more)));

    // A manifest without the annotations changes nothing, and neither does a move on the machine.
    world.annotate(&[]).await.unwrap();
    let web = world.service("web", "").await.unwrap();
    renumber(&world.0, private(), ClusterRange::new(21)).await.unwrap();
    assert_eq!(world.0.get(&web.group_kind(), &web.key()).await.unwrap(), web);
    refused(world.annotate(&[(PODS, "10.20.0.0/17")]).await, "node more has a subnet");
    world.delete(&more).await.unwrap();
    world.annotate(&[(PODS, "10.20.0.0/17")]).await.unwrap();
    refused(world.node("more").await, "all 127 subnets");
}

#[tokio::test]
async fn chosen_ranges_are_used_up_without_a_duplicate() {
    let chosen = options(&["10.42.0.0/19", "172.30.0.0/22"], &["10.43.0.0/28"]);
    let world = World::chosen(&chosen.node_cidr_mask_size(27)).await;
    let mut nodes = Vec::new();
    for at in 0..256 + 32 {
        nodes.push(world.node(&format!("n{at}")).await.unwrap());
    }
    let subnets: BTreeSet<Subnet> = nodes.iter().map(subnet).collect();
    assert!(subnets.len() == nodes.len() && subnets.iter().all(|it| it.prefix() == 27));
    assert!(!CidrOptions::is_new(&world.0).await.unwrap());
    refused(world.node("more").await, "all 288 subnets");
    let spec = json!({ "podCIDR": subnet(&nodes[7]).to_string() });
    refused(world.create(with_spec("Node", "copy", spec)).await, "to node n7");
    world.delete(&nodes[7]).await.unwrap();
    assert_eq!(subnet(&world.node("more").await.unwrap()), subnet(&nodes[7]));
}

#[tokio::test]
async fn a_service_cidr_extends_a_full_range_and_stays_while_it_is_in_use() {
    let world = World::chosen(&options(&[], &["10.43.0.0/29"])).await;
    assert_eq!(world.ranges().await, "10.20.0.0/17 10.43.0.0/29");
    assert_eq!(address(&world.service("kubernetes", "").await.unwrap()).to_string(), "10.43.0.1");
    for at in 0..5 {
        world.service(&format!("s{at}"), "").await.unwrap();
    }
    refused(world.service("more", "").await, "create a ServiceCIDR");
    refused(world.service("more", "10.44.0.9").await, "is not a service address");
    refused(world.service_cidr("pods", "10.20.0.0/16").await, "overlaps the cluster's range");
    let further = world.service_cidr("further", "10.44.0.0/24").await.unwrap();
    assert!(range("10.44.0.0/24").contains(address(&world.service("more", "").await.unwrap())));
    world.service("named", "10.44.0.9").await.unwrap();
    refused(world.delete(&further).await, "the Service default/named has the address 10.44.0.9");
    world.service_cidr("larger", "10.44.0.0/16").await.unwrap();
    world.delete(&further).await.unwrap();
    assert_eq!(world.ranges().await, "10.20.0.0/17 10.43.0.0/29,10.44.0.0/16");
}

#[tokio::test]
async fn options_extend_an_existing_cluster_once() {
    let world = World::new(private()).await;
    let node = world.node("a").await.unwrap();
    let chosen = options(&["10.64.0.0/11"], &["10.96.0.0/12"]);
    chosen.extend(&world.0, private()).await.unwrap();
    let revision = world.0.store().status().revision;
    chosen.extend(&world.0, private()).await.unwrap();
    assert_eq!(world.0.store().status().revision, revision);
    assert_eq!(world.ranges().await, "10.20.0.0/17,10.64.0.0/11 10.20.128.0/17,10.96.0.0/12");
    // The default ranges are used up first.
    assert_eq!(world.0.get(&node.group_kind(), &node.key()).await.unwrap(), node);
    assert!(range("10.20.0.0/17").covers(subnet(&world.node("b").await.unwrap())));
    assert!(private().is_service_address(address(&world.service("web", "").await.unwrap())));
    let smaller = chosen.node_cidr_mask_size(26).extend(&world.0, private()).await;
    refused(smaller.map_err(|error| error.to_string()), "is 24 and cannot be changed");
}

#[tokio::test]
async fn a_range_that_would_break_the_cluster_is_refused() {
    let world = World::new(private()).await;
    let mut node = world.node("a").await.unwrap();
    let addresses = json!({ "addresses": [{ "type": "InternalIP", "address": "192.168.7.1" }] });
    node.body.insert("status".to_owned(), addresses);
    world.0.update_status(node).await.unwrap();
    for (name, value, words) in [
        (PODS, "10.64.0.0/11", "append to 10.20.0.0/17"),
        (PODS, "10.20.0.0/17,", "is not a range"),
        (PODS, "10.20.0.0/17,10.20.200.0/24", "overlaps the cluster's range 10.20.128.0/17"),
        (PODS, "10.20.0.0/17,10.64.0.0/11,10.65.0.0/16", "overlaps the cluster's range 10.64"),
        (PODS, "10.20.0.0/17,192.168.0.0/16", "node a already has addresses"),
        (PODS, "10.20.0.0/17,127.0.0.0/16", "reserved"),
        (PODS, "10.20.0.0/17,10.64.0.0/25", "each node gets a /24"),
        (cidrs::SERVICES, "10.96.0.0/12", "create a ServiceCIDR"),
    ] {
        refused(world.annotate(&[(name, value)]).await, words);
    }
    refused(world.service_cidr("lan", "192.168.7.0/24").await, "node a already has addresses");
    assert_eq!(DeclaredCidrs::load(&world.0).await.unwrap(), DeclaredCidrs::default());

    let world = World::new(LOOPBACK).await;
    refused(world.annotate(&[(PODS, "127.20.0.0/17,10.64.0.0/11")]).await, "networks of their own");
    world.service_cidr("further", "10.44.0.0/24").await.unwrap();
    refused(world.service("web", "10.44.0.9").await, "is not a service address");
}

#[test]
fn options_are_checked_and_completed() {
    refused(options(&["10.0.0.0/8"], &["10.43.0.0/16"]).check(), "overlaps");
    refused(options(&[], &["10.43.0.0/31"]).check(), "no addresses");
    refused(options(&[], &[]).node_cidr_mask_size(30).check(), "16 to 28");
    refused(options(&["10.42.0.0/25"], &[]).candidates(LOOPBACK), "each node gets a /24");
    let all = options(&["10.0.0.0/8"], &[]);
    let declared = all.candidates(LOOPBACK).unwrap();
    assert_eq!(declared[0].resolve([]).unwrap().services(), [range("172.20.128.0/17")]);
    assert_eq!(declared[0].node_subnet(LOOPBACK, 2), Ok(range("10.0.2.0/24")));
    refused(all.candidates(ClusterRange::new(40)), "choose both");
}
