//! The node controllers: [`Nodes`] detects lost nodes by their leases, taints nodes according to
//! their state and evicts the pods of lost ones; [`TaintEvictions`] evicts pods because of all
//! other taints.
//!
//! Guarantees: a node that does not renew its lease in time gets the condition `Ready: Unknown` and
//! the taint `node.kubernetes.io/unreachable`; both are removed when it renews the lease again.
//! Likewise, nodes that are not ready, lack memory, disk, processes or network, or are cordoned get
//! Kubernetes' taints for that. Pods whose toleration of a lost node has expired are deleted
//! gracefully, and keep their names until the node confirms their end, is deleted or is declared out
//! of service, or until their [failover](quorate_kinds::failover) deadline has passed. If most nodes
//! are lost at once, the cause is probably on the control plane's side, and tolerations do not
//! expire. Times are measured with this process's monotonic clock.
//! Before a node counts as lost, its lease is read from the store, not from the cache. A heartbeat
//! is only recorded; it does not cause nodes or pods to be evaluated.

mod default_tolerations;
mod desired;
mod disruption;
mod health;
mod lost_node;
mod lost_pod;
mod mirror_pods;
mod stale_disruption;
mod taint_eviction;
mod taints;
mod topology_labels;

pub use default_tolerations::DefaultTolerationSeconds;
pub(crate) use mirror_pods::MirrorPods;
pub(crate) use stale_disruption::StaleDisruptions;
pub(crate) use taint_eviction::TaintEvictions;
pub(crate) use taints::{OUT_OF_SERVICE, is_out_of_service};
pub(crate) use topology_labels::PodTopologyLabels;

use crate::objects::{edit, nodes, pods};
use health::{Health, NodeHealth};
use quorate_kinds::{Lease, Pod};
use quorate_macros::async_impl;
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch,
};
use quorate_resources::{Change, Kind, Object};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use quorate_types::ObjectKey;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The namespace of node leases.
pub(crate) const LEASES: &str = "kube-node-lease";

/// When a node counts as lost, and when its pods are evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeLifecycleOptions {
    /// Grace period without a lease renewal. If the lease has a shorter `leaseDurationSeconds`,
    /// that applies.
    pub grace: Duration,
    /// How long pods stay on a lost node if their tolerations do not specify it.
    pub evict_after: Duration,
}

impl Default for NodeLifecycleOptions {
    /// Kubernetes' defaults: 40 s and 300 s.
    fn default() -> Self {
        Self { grace: Duration::from_secs(40), evict_after: Duration::from_secs(300) }
    }
}

/// The controller.
#[derive(Debug)]
pub(crate) struct Nodes {
    options: NodeLifecycleOptions,
    health: Arc<Mutex<Health>>,
    /// Set once a node has been evaluated.
    clock: Arc<OnceLock<SharedClock>>,
    /// Nodes that have pods but no Node object, with the time since which they are missing.
    missing: Mutex<BTreeMap<String, Monotonic>>,
    /// The pods of lost nodes.
    arrivals: Mutex<BTreeMap<String, lost_node::Arrivals>>,
}

#[async_impl]
impl Reconciler for Nodes {
    fn name(&self) -> &'static str {
        "node"
    }

    fn watches(&self) -> Vec<Watch> {
        *self.health.lock() = Health::default();
        self.arrivals.lock().clear();
        let (health, clock) = (Arc::clone(&self.health), Arc::clone(&self.clock));
        let grace = self.options.grace;
        vec![
            Watch::own(nodes::kind()),
            Watch::map(Lease::group_kind(), move |_, change| {
                let name = change.key.name.as_str();
                let heard = || {
                    let (lease, clock) = (change.new.as_deref()?, clock.get()?);
                    let (renewal, limit) = (renewal(Some(lease))?, silence(Some(lease), grace));
                    Some(health.lock().renew(name, renewal, limit, clock.now()))
                };
                let is_ours = change.key.namespace.as_deref() == Some(LEASES);
                let is_open = is_ours && heard() != Some(true);
                is_open.then(|| ObjectKey::cluster(name)).into_iter().collect()
            }),
            Watch::map(Pod::group_kind(), node_in_question)
                .only_if(|_, change| change.versions().any(|pod| pods::node(pod).is_some())),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        self.clock.get_or_init(|| cx.clock().clone());
        let Some(node) = cx.snapshot().object(&nodes::kind(), key) else {
            self.health.lock().forget(&key.name);
            self.arrivals.lock().remove(&key.name);
            return self.without_object(cx, &key.name).await;
        };
        self.missing.lock().remove(&key.name);
        let standing = self.standing(cx, &node).await?;
        let lost = matches!(standing, NodeHealth::Lost(_));
        if let Some(change) = marks(&node, lost, &quorate_resources::timestamp::format(cx.now())) {
            let turned = matches!(change, Change::UpdateStatus { .. });
            cx.commit(vec![change]).await?;
            if turned {
                announce(cx, &node, lost).await;
            }
            // This write triggers the next call, which continues from there.
            return Ok(Next::Done);
        }
        match standing {
            NodeHealth::Healthy(left) => {
                self.arrivals.lock().remove(&key.name);
                if is_out_of_service(&node) {
                    let pods = nodes::pods_on(cx.snapshot(), &key.name);
                    let pods = pods.filter(|pod| lost_pod::awaits_node(pod)).collect();
                    disruption::evict(cx, pods, disruption::OUT_OF_SERVICE).await?;
                }
                Ok(Next::After(left))
            }
            NodeHealth::Lost(since) => self.lost(cx, &node, since).await,
        }
    }
}

impl Nodes {
    pub(crate) fn new(options: NodeLifecycleOptions) -> Self {
        let (health, clock, missing, arrivals) = Default::default();
        Self { options, health, clock, missing, arrivals }
    }

    /// The state of a node according to its lease. An expired lease is read again from the store.
    async fn standing(&self, cx: &Context, node: &Object) -> Result<NodeHealth, Error> {
        let name = &node.metadata.name;
        let mut lease = cx.snapshot().object(&Lease::group_kind(), &lease_key(name));
        let overdue =
            self.health.lock().is_overdue(name, renewal(lease.as_deref()), cx.clock().now());
        if overdue {
            lease = stored_lease(cx, name).await?;
        }
        let limit = silence(lease.as_deref(), self.options.grace);
        let marked = taints::is_unreachable(node) || nodes::ready(node) == Some("Unknown");
        let now = cx.clock().now();
        Ok(self.health.lock().observe(name, renewal(lease.as_deref()), limit, marked, now))
    }

    /// Deletes the pods of a node that does not exist. Waits for the grace period first, because
    /// the node may be about to register again.
    async fn without_object(&self, cx: &Context, node: &str) -> Result<Next, Error> {
        let pods: Vec<Arc<Object>> = nodes::pods_on(cx.snapshot(), node).collect();
        if pods.is_empty() {
            self.missing.lock().remove(node);
            return Ok(Next::Done);
        }
        let now = cx.clock().now();
        let since = *self.missing.lock().entry(node.to_owned()).or_insert(now);
        let left = (since + self.options.grace) - now;
        if !left.is_zero() {
            return Ok(Next::After(left));
        }
        disruption::evict(cx, pods, disruption::NO_NODE).await?;
        Ok(Next::Done)
    }
}

fn lease_key(node: &str) -> ObjectKey {
    ObjectKey::namespaced(LEASES, node)
}

/// Reads the lease of a node from the store.
async fn stored_lease(cx: &Context, node: &str) -> Result<Option<Arc<Object>>, Error> {
    match cx.objects().get(&Lease::group_kind(), &lease_key(node)).await {
        Ok(lease) => Ok(Some(Arc::new(lease))),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// How long a node may be silent: the duration of its lease, but no longer than the grace period.
fn silence(lease: Option<&Object>, grace: Duration) -> Duration {
    let promised = lease.and_then(|lease| lease.pointer("/spec/leaseDurationSeconds")?.as_u64());
    promised.map_or(grace, |seconds| Duration::from_secs(seconds).min(grace))
}

fn renewal(lease: Option<&Object>) -> Option<&str> {
    lease?.pointer("/spec/renewTime")?.as_str()
}

/// The next write that updates the node's condition and taints. The status comes first, because
/// services stop sending requests to the node's pods because of it, and because taints are derived
/// from it.
fn marks(node: &Arc<Object>, lost: bool, now: &str) -> Option<Change> {
    if let Some(status) = desired::status(node, lost, now) {
        return edit::status(node, status);
    }
    edit::update(node, taints::reconciled(node, now)?)
}

async fn announce(cx: &Context, node: &Object, lost: bool) {
    let (kind, reason, message) = if lost {
        (EventType::Warning, "NodeNotReady", "the node's agent stopped renewing its lease")
    } else {
        (EventType::Normal, "NodeReady", "the node's agent renews its lease again")
    };
    cx.event(node, kind, reason, message).await;
}

/// The node of a pod, if that node does not exist, is lost or is out of service.
fn node_in_question(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let Some(name) = change.new.as_deref().and_then(pods::node) else { return Vec::new() };
    let key = ObjectKey::cluster(name);
    let node = snapshot.object(&nodes::kind(), &key);
    let concerned =
        node.is_none_or(|node| taints::is_unreachable(&node) || is_out_of_service(&node));
    if concerned { vec![key] } else { Vec::new() }
}

#[cfg(test)]
mod tests;
