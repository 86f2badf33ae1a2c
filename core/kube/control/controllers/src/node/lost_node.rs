//! Carries out the steps for the pods of a lost node.

use super::lost_pod::{self, Loss, Step};
use super::{Nodes, disruption, health, lease_key, renewal, stored_lease, taints};
use crate::objects::separate_commits::commit_separately;
use crate::objects::{edit, nodes, pods};
use quorate_kinds::{Lease, failover};
use quorate_reconcile::{Context, Error, Next};
use quorate_resources::{Change, Kind, Object};
use quorate_seams::Monotonic;
use quorate_types::Uid;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;

/// When each pod of a lost node was first seen there. A pod that is bound to such a node gets its own
/// time: otherwise its controller would replace it as fast as it can.
pub(super) type Arrivals = BTreeMap<Option<Uid>, Monotonic>;

impl Nodes {
    /// Evicts the pods that no longer tolerate the lost node, and releases those that cannot be
    /// running any more.
    pub(super) async fn lost(
        &self,
        cx: &Context,
        node: &Object,
        since: Monotonic,
    ) -> Result<Next, Error> {
        let (name, now) = (node.metadata.name.as_str(), cx.clock().now());
        let pods: Vec<Arc<Object>> = nodes::pods_on(cx.snapshot(), name).collect();
        let arrivals = self.arrivals(name, &pods, now);
        let lease = cx.snapshot().object(&Lease::group_kind(), &lease_key(name));
        let supports_failover = lease
            .as_ref()
            .is_some_and(|it| it.metadata.annotations.contains_key(failover::SUPPORTED));
        let (is_disrupted, renewed) = {
            let mut health = self.health.lock();
            let (silent, all) = health.silent(now);
            let is_disrupted = health::is_disrupted((silent, all));
            if is_disrupted {
                health.restart_loss(name, now);
            }
            // A pod whose deadline has passed is dead in any case. It fails over if there is a node for it.
            (
                is_disrupted,
                health.first_seen(name, renewal(lease.as_deref())).filter(|_| silent < all),
            )
        };
        let mut next = is_disrupted.then_some(self.options.grace);
        if is_disrupted {
            tracing::warn!(node = name, "most nodes are unreachable, not evicting pods");
        }
        let mut steps = BTreeMap::<Step, Vec<Arc<Object>>>::new();
        for pod in pods {
            let arrived = arrivals.get(&pod.metadata.uid).copied().unwrap_or(now);
            let loss = Loss {
                unreachable_for: (!is_disrupted).then(|| now - since.max(arrived)),
                silent_for: renewed.map(|renewed| now - renewed.max(arrived)),
                supports_failover,
                is_out_of_service: taints::is_out_of_service(node),
                default_toleration: self.options.evict_after,
            };
            match lost_pod::next_step(&pod, &loss) {
                Step::Wait(left) => next = next.into_iter().chain(left).min(),
                step => steps.entry(step).or_default().push(pod),
            }
        }
        // Each of these writes triggers the next call.
        let mut outcome = Ok(next.map_or(Next::Done, Next::After));
        for (step, pods) in steps {
            let done = execute(cx, name, lease.as_deref(), step, pods).await;
            outcome = done.and(outcome);
        }
        outcome
    }

    /// Updates the arrivals of a node. Pods that are there when it is lost have always been there.
    fn arrivals(&self, node: &str, pods: &[Arc<Object>], now: Monotonic) -> Arrivals {
        let mut all = self.arrivals.lock();
        let known = all.get(node);
        let arrival = |pod: &Arc<Object>| {
            let uid = pod.metadata.uid.clone();
            let at = known.map(|known| known.get(&uid).copied().unwrap_or(now));
            (uid, at.unwrap_or_default())
        };
        let arrivals: Arrivals = pods.iter().map(arrival).collect();
        all.insert(node.to_owned(), arrivals.clone());
        arrivals
    }
}

async fn execute(
    cx: &Context,
    node: &str,
    lease: Option<&Object>,
    step: Step,
    pods: Vec<Arc<Object>>,
) -> Result<(), Error> {
    match step {
        Step::Evict => {
            let evicted = disruption::evict(cx, pods, disruption::TAINT).await?;
            tracing::info!(node, evicted, "evicted the pods of an unreachable node");
        }
        Step::Explain => {
            let changes = pods.iter().filter_map(|pod| explained(pod, node)).collect();
            commit_separately(cx, changes).await?;
        }
        Step::Release => {
            disruption::evict(cx, pods, disruption::OUT_OF_SERVICE).await?;
        }
        // The pods were marked as deleted before this read. So an agent that renews the lease after it
        // finds them marked, and does not start them again.
        Step::FailOver if renewal(stored_lease(cx, node).await?.as_deref()) == renewal(lease) => {
            let released = disruption::evict(cx, pods, disruption::FAILOVER).await?;
            tracing::info!(node, released, "released the pods whose failover deadline has passed");
        }
        Step::FailOver | Step::Wait(_) => {}
    }
    Ok(())
}

fn explained(pod: &Arc<Object>, node: &str) -> Option<Change> {
    let mut status = pod.body.get("status").cloned().unwrap_or_default();
    edit::set(&mut status, &["reason"], json!(pods::NODE_UNREACHABLE));
    edit::set(&mut status, &["message"], json!(lost_pod::explanation(node)));
    edit::status(pod, status)
}
