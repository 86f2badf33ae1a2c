//! Creates the claims of generic ephemeral volumes.
//!
//! Guarantees: a pod that may still run has a claim for each such volume, made from its template.
//! The pod is the claim's controller, so the garbage collector deletes the claim with it. A claim of
//! the same name that belongs to something else is neither used nor changed.

use super::users;
use crate::objects::pods;
use crate::workload::template;
use quorate_kinds::{PersistentVolumeClaim, Pod};
use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, Next, Reconciler, Watch};
use quorate_resources::pod::ephemeral_claims;
use quorate_resources::{Change, Kind, Object};
use quorate_types::ObjectKey;

/// The controller. Its keys are those of pods.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EphemeralVolumes;

#[async_impl]
impl Reconciler for EphemeralVolumes {
    fn name(&self) -> &'static str {
        "ephemeralvolume"
    }

    fn watches(&self) -> Vec<Watch> {
        let of_pod = Watch::map(Pod::group_kind(), |_, change| vec![change.key.clone()]).only_if(
            |_, change| {
                change.new.as_deref().is_some_and(|pod| ephemeral_claims(pod).next().is_some())
            },
        );
        let of_claim = Watch::map(PersistentVolumeClaim::group_kind(), |snapshot, change| {
            let gone = change.old.as_deref().filter(|_| change.new.is_none());
            let users = gone.into_iter().flat_map(|claim| users::of(snapshot, claim));
            users.map(|pod| pod.key()).collect()
        });
        vec![of_pod, of_claim]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let pod = cx.snapshot().object(&Pod::group_kind(), key);
        let Some(pod) = pod.filter(|pod| pods::is_active(pod)) else { return Ok(Next::Done) };
        let claims = ephemeral_claims(&pod).map(|(name, template)| {
            template::instance::<PersistentVolumeClaim>(&pod, name, template)
        });
        for claim in claims.collect::<Vec<_>>() {
            let name = claim.key();
            match cx.snapshot().object(&PersistentVolumeClaim::group_kind(), &name) {
                Some(found) if users::owns(&pod, &found) => {}
                // Its deletion triggers the next call.
                Some(_) => {
                    let reason =
                        format!("PVC {name} was not created for pod {key} (pod is not owner)");
                    warn(cx, &pod, &reason).await?;
                }
                None => {
                    if let Err(error) = cx.commit(vec![Change::Create(claim)]).await {
                        if !error.is_stale() {
                            warn(cx, &pod, &format!("create PVC {name}: {error}")).await?;
                        }
                        return Err(error);
                    }
                }
            }
        }
        Ok(Next::Done)
    }
}

async fn warn(cx: &Context, pod: &Object, reason: &str) -> Result<(), Error> {
    let event = cx.warning(pod, "FailedBinding", format!("ephemeral volume: {reason}"));
    cx.commit(event.into_iter().collect()).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::garbage::GarbageCollector;
    use crate::testing::{World, find, pod, volume_claim, with_spec};
    use serde_json::json;
    use std::sync::Arc;

    const CLAIM: &str = "/PersistentVolumeClaim";

    #[tokio::test]
    async fn a_pod_gets_a_claim_of_its_own_which_is_deleted_with_it() {
        let world = World::new().await;
        let _running = world.start(vec![Arc::new(EphemeralVolumes), Arc::new(GarbageCollector)]);
        let foreign = world.create(volume_claim("web-scratch", "1Gi")).await;
        let spec = volume_claim("", "2Gi").body["spec"].clone();
        let template = json!({ "metadata": { "labels": { "use": "scratch" } }, "spec": spec });
        let volume = json!({ "name": "scratch", "ephemeral": { "volumeClaimTemplate": template } });
        let pod = world.create(with_spec(pod("web", "web"), &json!({ "volumes": [volume] }))).await;
        world.event("FailedBinding").await;
        assert_eq!(
            find(&world.settled().await, CLAIM, "web-scratch").unwrap().metadata,
            foreign.metadata
        );

        world.delete(CLAIM, Some("shop"), "web-scratch").await;
        let claim = world.object_when(CLAIM, "web-scratch", |claim| users::owns(&pod, claim)).await;
        assert_eq!(claim.metadata.labels["use"], "scratch");
        assert_eq!(claim.body["spec"]["resources"]["requests"]["storage"], "2Gi");

        world.delete("/Pod", Some("shop"), "web").await;
        world.gone(CLAIM, "web-scratch").await;
    }
}
