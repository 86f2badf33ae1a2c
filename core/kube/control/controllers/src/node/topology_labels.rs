//! Kubernetes' admission plugin `PodTopologyLabels`.

use crate::admission::local_read;
use crate::objects::nodes;
use quorate_macros::async_impl;
use quorate_resources::{Admission, AdmissionRule, Claims, Error, Object, Objects, Operation};
use quorate_types::ObjectKey;

const PREFIX: &str = "topology.kubernetes.io/";
const LABELS: [&str; 2] = ["topology.kubernetes.io/region", "topology.kubernetes.io/zone"];

/// Gives a pod the region and zone of its node, in the write that assigns the node. Its containers can read them
/// through the downward API.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PodTopologyLabels;

#[async_impl]
impl Admission for PodTopologyLabels {
    fn name(&self) -> &'static str {
        "PodTopologyLabels"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Create("Pod"), AdmissionRule::Update("Pod")])
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        pod: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        let is_pod = pod.kind == "Pod" && pod.api_version == "v1";
        if !is_pod || operation == Operation::Delete || old.and_then(node_name).is_some() {
            return Ok(Claims::default());
        }
        let Some(name) = node_name(pod) else { return Ok(Claims::default()) };
        let key = ObjectKey::cluster(name);
        let node = local_read::metadata_with(objects, &nodes::kind(), &key, PREFIX).await?;
        for label in LABELS {
            if let Some(value) = Option::as_ref(&node).and_then(|it| it.metadata.labels.get(label))
            {
                pod.metadata.labels.insert(label.to_owned(), value.clone());
            }
        }
        Ok(Claims::default())
    }
}

fn node_name(pod: &Object) -> Option<&str> {
    pod.pointer("/spec/nodeName")?.as_str().filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, node, pod, pod_on};
    use serde_json::json;
    use std::sync::Arc;

    #[tokio::test]
    async fn a_pod_gets_region_and_zone_with_its_node_and_only_then() {
        let world = World::new().await.with_admission(Arc::new(PodTopologyLabels));
        let [region, zone] = LABELS;
        let rack = "topology.kubernetes.io/rack";
        world.create(node("a", &json!({ region: "north", zone: "north-1", rack: "7" }))).await;
        let place = |pod: &Object| {
            [region, zone, rack]
                .map(|key| pod.metadata.labels.get(key).cloned().unwrap_or_default())
        };
        assert_eq!(place(&world.create(pod_on("placed", "a")).await), ["north", "north-1", ""]);
        assert_eq!(place(&world.create(pod_on("lost", "b")).await), [""; 3]);

        let mut waiting = world.create(pod("waiting", "web")).await;
        waiting.body["spec"]["nodeName"] = json!("a");
        waiting.metadata.labels.insert(zone.to_owned(), "south-1".to_owned());
        let mut bound = world.objects.update(waiting).await.unwrap();
        assert_eq!(place(&bound), ["north", "north-1", ""]);
        bound.metadata.labels.remove(zone);
        assert_eq!(place(&world.objects.update(bound).await.unwrap()), ["north", "", ""]);
    }
}
