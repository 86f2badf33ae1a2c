//! Node objects that are ready but have no agent.

use super::super::world::World;
use crate::Outcome;
use quorate::json;
use quorate::kinds::Node;
use quorate::resources::{Change, Object};
use quorate::types::ObjectKey;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The first pod address, in a range that is not routed. Each node has 256 addresses.
const PODS: u32 = u32::from_be_bytes([240, 0, 0, 0]);

/// Creates nodes with 4 cores, 32 GiB and room for 110 pods, distributed over these zones.
pub(super) async fn create(world: &World<'_>, count: u32, zones: &[&str]) -> Outcome<()> {
    world
        .in_batches(0..count, |batch| async move {
            let zone = |number: u32| zones.get(number as usize % zones.len().max(1)).copied();
            let new = batch.map(|number| node(format!("node-{number}"), number, zone(number)));
            add(world, new, 110).await
        })
        .await
}

/// Creates nodes and marks them as ready.
pub(super) async fn add(
    world: &World<'_>,
    nodes: impl IntoIterator<Item = Object>,
    pods: u32,
) -> Outcome<()> {
    let amounts = json!({ "cpu": "4", "memory": "32Gi", "pods": pods.to_string() });
    let ready = json!([{ "type": "Ready", "status": "True" }]);
    let status = json!({ "capacity": amounts, "allocatable": amounts, "conditions": ready });
    let with_status = |node: Object| {
        let old = Arc::new(node);
        let mut object = Object::clone(&old);
        object.body.insert("status".to_owned(), status.clone());
        vec![Change::UpdateStatus { object, old: Some(old) }]
    };
    let created = world.write(nodes).await?;
    let groups = created.into_iter().map(with_status).collect();
    for written in world.cluster.objects().commit_each(groups).await? {
        written?;
    }
    Ok(())
}

pub(super) fn node(name: String, number: u32, zone: Option<&str>) -> Object {
    let mut node = Object::new::<Node>(ObjectKey::cluster(name.clone()));
    let labels = &mut node.metadata.labels;
    labels.insert("kubernetes.io/hostname".to_owned(), name);
    if let Some(zone) = zone {
        labels.insert("topology.kubernetes.io/zone".to_owned(), zone.to_owned());
    }
    let range = format!("{}/24", Ipv4Addr::from_bits(PODS + number % (1 << 20) * 256));
    node.body.insert("spec".to_owned(), json!({ "podCIDR": range, "podCIDRs": [range] }));
    node
}
