//! The step that rolls out a new version of a service.

use crate::load::Load;
use crate::models::BASE_RATE;
use crate::pods::{NAMESPACE, pods};
use crate::report::Failure;
use crate::stage::{Stage, TIMEOUT, is_whole};
use quorate::json;
use quorate::kinds::Deployment;
use quorate::reconcile::Snapshot;
use quorate::resources::Kind;
use quorate::serde_json::Value;
use quorate::types::ObjectKey;

/// An annotation whose only purpose is to change the template.
const VERSION: &str = "movies.example/version";

impl Stage {
    /// Replaces all serving pods by a rolling update, and checks that no request fails.
    pub(crate) async fn new_version(&self) -> Result<String, Failure> {
        let load = Load::start(&self.address("serving")?, BASE_RATE, self.population);
        let changed = |template: &mut Value| {
            template["metadata"]["annotations"][VERSION] = json!("2");
            Some(())
        };
        self.change_template("serving", changed).await?;
        let replaced = |snapshot: &Snapshot| {
            let pods = pods(snapshot, "serving");
            let new = pods.iter().all(|pod| pod.metadata().annotations.contains_key(VERSION));
            (new && is_whole(snapshot, "")).then_some(pods.len())
        };
        let count = self.until("pods of the new version", TIMEOUT, replaced).await?;
        let tally = load.finish().await?.flawless()?;
        Ok(format!("{count} new pods have taken over; {tally}"))
    }

    /// Changes the pod template of a Deployment. `change` returns `None` if the template lacks what it should change.
    pub(crate) async fn change_template<T>(
        &self,
        deployment: &str,
        change: impl Fn(&mut Value) -> Option<T>,
    ) -> Result<T, Failure> {
        let (kind, key) = (Deployment::group_kind(), ObjectKey::namespaced(NAMESPACE, deployment));
        loop {
            let mut found = self.cluster.objects().get(&kind, &key).await?;
            let told = change(&mut found.body["spec"]["template"]);
            let told = told.ok_or_else(|| format!("{deployment} lacks what is to be changed"))?;
            match self.cluster.objects().update(found).await {
                Err(error) if error.is_conflict() => {}
                written => {
                    written?;
                    return Ok(told);
                }
            }
        }
    }
}
