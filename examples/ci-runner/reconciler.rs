//! Runs each build once, as a pod.

use crate::credits::{Command, Credits};
use crate::kind::{Build, BuildStatus, Phase};
use quorate::kinds::Pod;
use quorate::prelude::*;
use quorate::reconcile::{Error, EventType};
use quorate::resources::Change;

pub(crate) struct Builds;

#[async_trait]
impl Reconciler for Builds {
    fn name(&self) -> &'static str {
        "builds"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::own(Build::group_kind()), Watch::owned(Pod::group_kind(), Build::group_kind())]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let Some(build) = cx.snapshot().try_get::<Build>(key)? else { return Ok(Next::Done) };
        let credits = Handle::of(cx)?.machine::<Credits>()?;
        let execute = async |command| credits.execute(command).await.map_err(Error::failed);
        let forget = async { execute(Command::Forget { build: key.to_string() }).await.map(drop) };
        let Some(build) = cx.finalizer(&build, "ci.example.dev/credits", forget).await? else {
            return Ok(Next::Done);
        };
        let pod = cx.snapshot().get::<Pod>(key);
        let pod = pod.map(|pod| pod.value.status.as_ref().and_then(|status| status.phase.clone()));
        let phase = match (build.status.phase, pod.as_ref().map(Option::as_deref)) {
            (Phase::Pending, _) => {
                let (team, name) = (build.spec.team.clone(), key.to_string());
                let Err(reason) = execute(Command::Charge { team, build: name }).await? else {
                    return start(cx, key, &build).await;
                };
                cx.event(&build.object, EventType::Warning, "NoCredits", reason).await;
                Phase::Failed
            }
            (Phase::Running, Some(Some("Succeeded"))) => Phase::Succeeded,
            // A pod that has vanished may have run.
            (Phase::Running, Some(Some("Failed")) | None) => Phase::Failed,
            (unchanged, _) => unchanged,
        };
        cx.update_status(&build, BuildStatus { phase }).await?;
        Ok(Next::Done)
    }
}

/// Creates the pod and leaves `Pending` in one transaction, so that no later leader starts the build again.
async fn start(cx: &Context, key: &ObjectKey, build: &Typed<Build>) -> Result<Next, Error> {
    let owners = [build.object.owner_reference()];
    let metadata =
        json!({ "name": key.name, "namespace": key.namespace, "ownerReferences": owners });
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": build.pod_spec() });
    let mut object = Object::clone(&build.object);
    object.body.insert("status".to_owned(), json!(BuildStatus { phase: Phase::Running }));
    let running = Change::UpdateStatus { object, old: Some(build.object.clone()) };
    cx.commit(vec![Change::Create(Object::from_value(pod).map_err(Error::failed)?), running])
        .await?;
    Ok(Next::Done)
}
