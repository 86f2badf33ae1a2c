//! Keeps a client's contacts fresh, and ends the client when it can no longer work.

use crate::Error;
use crate::operator::OperatorClient;
use quorate_embedded::FailoverStore;
use quorate_embedded::remote::{Lineage, RemoteStore};
use quorate_machine::unstable::Unannounced;
use quorate_store::Store;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How often a client asks for the instances. A rollout must not replace all that it knows in between.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Upkeep {
    pub(super) operator: Arc<OperatorClient>,
    pub(super) lineage: Lineage,
    pub(super) remote: Arc<RemoteStore>,
    pub(super) raw: Arc<FailoverStore>,
    pub(super) proposer: Arc<Unannounced>,
}

impl Upkeep {
    pub(super) async fn run(self, failure: watch::Sender<Option<Arc<Error>>>) {
        let error = tokio::select! {
            biased;
            outdated = self.proposer.outdated() => outdated.into(),
            replaced = self.follow_instances() => replaced,
        };
        self.raw.close(error.to_string());
        failure.send_replace(Some(Arc::new(error)));
    }

    /// Ends when the cluster is another one. What the program has read may no longer exist then.
    async fn follow_instances(&self) -> Error {
        let own = (self.lineage.cluster.0, self.lineage.incarnation);
        loop {
            self.operator.seams.clock.sleep(REFRESH_INTERVAL).await;
            let Ok(greeting) = self.operator.refresh().await else { continue };
            self.remote.set_seeds(self.operator.contacts());
            let is_other = greeting.unreadiness.is_none() && greeting.lineage != Some(own);
            if is_other && self.remote.status().leader.is_none() {
                let name = greeting.name;
                return format!(
                    "the cluster was restored or founded anew, as {name} says: connect again"
                )
                .into();
            }
        }
    }
}
