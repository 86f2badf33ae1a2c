//! Scheduler plugins: nodes belong to one tenant at a time, and pods are packed onto few nodes.
//!
//! Shows: a filter, a score, and where the reason appears when a pod fits nowhere. The page
//! `docs/extending/writing-a-scheduler-plugin.md` explains it.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate::kinds::Pod;
use quorate::prelude::*;
use quorate::scheduler::SchedulerProfile;

/// Pods of different tenants never share a node.
#[derive(Debug)]
struct OneTenantPerNode;

impl Plugin for OneTenantPerNode {
    type State = ();

    fn name(&self) -> &'static str {
        "OneTenantPerNode"
    }

    fn filter(&self, _: &(), pod: PodView<'_>, node: NodeView<'_>) -> Result<(), Refusal> {
        if node.pod_views().all(|other| other.label("tenant") == pod.label("tenant")) {
            return Ok(());
        }
        Err(Refusal("node(s) had pods of another tenant".to_owned()))
    }
}

/// Prefers nodes that have pods already, so that others stay free.
#[derive(Debug)]
struct Packed;

impl Plugin for Packed {
    type State = ();

    fn name(&self) -> &'static str {
        "Packed"
    }

    fn score(&self, _: &(), _: PodView<'_>, node: NodeView<'_>) -> i64 {
        node.requested("pods").min(100)
    }
}

#[quorate::main]
async fn main() -> quorate::Result<()> {
    let profile = SchedulerProfile::default().plugin(OneTenantPerNode).weighted_plugin(Packed, 100);
    let cluster =
        Cluster::builder().data_dir("data").agents(2).scheduler_profile(profile).start().await?;
    cluster.ready(Duration::from_secs(60)).await?;
    for tenant in ["blue", "green", "red"] {
        let pod = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": { "name": tenant, "labels": { "tenant": tenant } },
            "spec": { "containers": [{ "name": "main", "image": "file:///bin/sleep", "args": ["60"] }] },
        });
        cluster.load("pod.json", &pod.to_string()).await?;
    }

    // Two nodes are taken: the third tenant has to wait, and the pod says why.
    let red = ObjectKey::namespaced("default", "red");
    let refused = cluster.until(Duration::from_secs(60), |objects| {
        let conditions = objects.get::<Pod>(&red)?.status.as_ref()?.conditions.clone()?;
        conditions.into_iter().find(|condition| condition.type_ == "PodScheduled")?.message
    });
    println!("red: {}", refused.await.unwrap_or_default());
    cluster.shutdown().await
}
