//! Pods with volumes.

use super::super::world::World;
use super::MEASURED;
use crate::Outcome;
use quorate::json;
use quorate::resources::Object;
use std::ops::Range;

/// Creates pods, each with a claim and a volume that is bound to it and accessible from every node.
pub(super) async fn create(
    world: &World<'_>,
    numbers: Range<u32>,
    pod: impl Fn(u32) -> Object,
) -> Outcome<()> {
    let with_claim = |number: u32| {
        let mut pod = pod(number);
        let claim = json!({ "claimName": format!("claim-{number}") });
        pod.body["spec"]["volumes"] = json!([{ "name": "data", "persistentVolumeClaim": claim }]);
        pod
    };
    world
        .in_batches(numbers, |batch| {
            let pods: Vec<Object> = batch.clone().map(&with_claim).collect();
            async move {
                let claims = batch.clone().map(claim).collect::<Outcome<Vec<_>>>()?;
                let claims = world.write(claims).await?;
                let volumes = batch.zip(&claims).map(|(number, claim)| volume(number, claim));
                let volumes = volumes.collect::<Outcome<Vec<_>>>()?;
                world.write(volumes.into_iter().chain(pods)).await.map(drop)
            }
        })
        .await
}

fn claim(number: u32) -> Outcome<Object> {
    let metadata = json!({ "name": format!("claim-{number}"), "namespace": MEASURED,
        "annotations": { "pv.kubernetes.io/bind-completed": "true" } });
    Ok(Object::from_value(json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata,
        "spec": { "accessModes": ["ReadOnlyMany"], "resources": { "requests": { "storage": "1Gi" } },
            "storageClassName": "", "volumeName": format!("volume-{number}") },
    }))?)
}

fn volume(number: u32, claim: &Object) -> Outcome<Object> {
    let name = format!("volume-{number}");
    let reference = json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "namespace": MEASURED, "name": claim.metadata.name, "uid": claim.metadata.uid });
    Ok(Object::from_value(json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": name },
        "spec": { "accessModes": ["ReadOnlyMany"], "capacity": { "storage": "1Gi" },
            "claimRef": reference, "csi": { "driver": "ebs.csi.aws.com", "volumeHandle": name },
            "persistentVolumeReclaimPolicy": "Retain", "storageClassName": "" },
    }))?)
}
