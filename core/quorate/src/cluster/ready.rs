//! Waiting until a cluster is ready.

use super::Cluster;
use crate::Error;
use quorate_agent::{AgentStatus, LeaseState};
use quorate_kinds as kinds;
use quorate_reconcile::Snapshot;
use quorate_seams::timeout;
use quorate_store::{RangeRequest, Store};
use quorate_types::ObjectKey;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;

/// Pause before the next request to a store that did not answer.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

impl Cluster {
    /// Waits until the cluster is ready: the store answers, the controllers beside its leader run (if the leader is in
    /// this process), and every node of this process reports that it is ready.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> quorate::Result<()> {
    /// # let cluster = quorate::Cluster::builder().start().await?;
    /// cluster.ready(std::time::Duration::from_secs(30)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`Error::NotInTime`], which names what is not ready.
    #[quorate_macros::boxed]
    pub async fn ready(&self, limit: Duration) -> Result<(), Error> {
        let clock = &*self.parts.seams.clock;
        let end = clock.now() + limit;
        let late = |what: String| Error::NotInTime { what, limit };
        let active = timeout(clock, limit, self.control_plane_active()).await;
        let members = "a majority of the store's members and the controllers of their leader";
        active.ok_or_else(|| late(members.to_owned()))?;
        let mut nodes: Vec<(String, watch::Receiver<AgentStatus>)> = Vec::new();
        for node in self.nodes.lock().await.values() {
            nodes.push((node.node_name().to_owned(), node.status_watch()));
        }
        // Until the node has registered again, its object may show the status of an earlier run.
        let registered = async {
            for (_, status) in &mut nodes {
                // If an agent stops meanwhile, its node is reported as missing below.
                drop(status.wait_for(|status| status.lease == LeaseState::Held).await);
            }
        };
        timeout(clock, end - clock.now(), registered).await;
        let missing = |snapshot: &Snapshot| -> Vec<&str> {
            let ready = |(name, status): &&(String, watch::Receiver<AgentStatus>)| {
                status.borrow().lease == LeaseState::Held && is_node_ready(snapshot, name)
            };
            nodes.iter().filter(|node| !ready(node)).map(|(name, _)| name.as_str()).collect()
        };
        let all = |snapshot: &Snapshot| missing(snapshot).is_empty().then_some(());
        let ready = self.until(end - clock.now(), all).await;
        ready.ok_or_else(|| {
            late(format!("nodes to be ready: {}", missing(&self.snapshot()).join(", ")))
        })
    }

    /// Waits until the store answers and the control plane beside its leader is active. If the leader is in another
    /// process, this one cannot know and does not wait for it.
    async fn control_plane_active(&self) {
        // Only a leader with a majority can answer; one that has lost it may not have noticed yet.
        while self.endpoints.range(RangeRequest::key("/")).await.is_err() {
            self.parts.seams.clock.sleep(RETRY_INTERVAL).await;
        }
        let here = self.parts.launcher.ids();
        let control_planes = self.control_planes.lock().await;
        let mut active: BTreeMap<_, _> =
            control_planes.iter().map(|(id, plane)| (*id, plane.active())).collect();
        drop(control_planes);
        let mut status = self.endpoints.status_watch();
        loop {
            let leader = status.borrow_and_update().leader;
            if leader.is_some_and(|leader| !here.contains(&leader)) {
                return;
            }
            let active = leader.and_then(|leader| active.get_mut(&leader));
            let acts = async {
                let acts = match active {
                    Some(active) => active.wait_for(|active| *active).await.is_ok(),
                    None => false,
                };
                if !acts {
                    // The control plane was stopped, or there is no leader yet: wait for the next leader.
                    std::future::pending::<()>().await;
                }
            };
            tokio::select! {
                () = acts => return,
                _ = status.wait_for(|status| status.leader != leader) => {}
            }
        }
    }
}

fn is_node_ready(snapshot: &Snapshot, name: &str) -> bool {
    let Some(node) = snapshot.get::<kinds::Node>(&ObjectKey::cluster(name)) else { return false };
    let conditions = node.status.as_ref().and_then(|status| status.conditions.as_ref());
    conditions.is_some_and(|all| all.iter().any(|c| c.type_ == "Ready" && c.status == "True"))
}
