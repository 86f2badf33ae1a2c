//! The simulated nodes of a cluster: how many, how often they report, and what becomes of their pods.

use crate::behavior::{PodBehavior, PodBehaviors};
use crate::inbox::Inbox;
use crate::object::{self, LEASES};
use crate::pods::Pods;
use crate::scope::Scope;
use crate::slots::{can_wait, until_slot};
use crate::volumes::Volumes;
use quorate_kinds::{Lease, Node, Pod};
use quorate_macros::async_impl;
use quorate_reconcile::queue::Outcome;
use quorate_reconcile::{Context, Error, Next, Reconciler, Watch};
use quorate_resources::{Change, Kind};
use quorate_types::{ObjectKey, Revision};
use std::sync::Arc;
use std::time::Duration;

/// A number of simulated nodes. Each has 16 cores, 64 GiB of memory, 100 GiB of disk space and room
/// for 110 pods, and is in one of three zones.
#[derive(Clone, Debug)]
pub struct SimulatedNodes {
    count: u32,
    prefix: String,
    scope: Scope,
    heartbeat: Duration,
    lease: Duration,
    behaviors: PodBehaviors,
}

impl SimulatedNodes {
    /// Nodes named `simulated-1` and so on. As in Kubernetes they renew their leases every 10 s,
    /// and a lease is valid for 40 s.
    #[must_use]
    pub fn new(count: u32) -> Self {
        Self {
            count,
            prefix: "simulated-".to_owned(),
            scope: Scope::default(),
            heartbeat: Duration::from_secs(10),
            lease: Duration::from_secs(40),
            behaviors: PodBehaviors::default(),
        }
    }

    /// Sets the number of nodes.
    #[must_use]
    pub fn count(mut self, count: u32) -> Self {
        self.count = count;
        self
    }

    /// Sets the prefix of the nodes' names; the number follows it.
    #[must_use]
    pub fn name_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.prefix = prefix.into();
        self
    }

    /// Simulates every node of the cluster, including those that others register: for clusters without agents.
    #[must_use]
    pub fn every_node(mut self) -> Self {
        self.scope = Scope::Every;
        self
    }

    /// Sets the interval at which nodes renew their leases, and how long a lease is valid.
    #[must_use]
    pub fn heartbeat(mut self, every: Duration, lease: Duration) -> Self {
        (self.heartbeat, self.lease) = (every, lease);
        self
    }

    /// Sets what becomes of each pod that is bound to one of the nodes; [`PodBehavior::usual`] by default.
    #[must_use]
    pub fn pods(mut self, behavior: impl Fn(&Pod) -> PodBehavior + Send + Sync + 'static) -> Self {
        self.behaviors = PodBehaviors::Chosen(Arc::new(behavior));
        self
    }

    /// Registers the nodes that do not exist yet. At the returned revision they exist and are ready.
    ///
    /// # Errors
    /// The store does not answer, or refuses a node.
    pub async fn register(&self, cx: &Context) -> Result<Revision, Error> {
        let named = (1..=self.count).map(|number| (number, format!("{}{number}", self.prefix)));
        let exists =
            |name: &str| cx.snapshot().contains(&Node::group_kind(), &ObjectKey::cluster(name));
        let missing = named.filter(|(_, name)| !exists(name));
        let new = missing.map(|(number, name)| vec![Change::Create(object::node(&name, number))]);
        let mut ready = Vec::new();
        for created in cx.commit_each(new.collect()).await? {
            match created {
                Ok(created) => {
                    let nodes = created.objects.into_iter().flatten().map(Arc::new);
                    ready.extend(nodes.map(|node| vec![object::readiness(node, cx.now())]));
                }
                // Another process of the cluster registers the same nodes.
                Err(error) if error.is_stale() => {}
                Err(error) => return Err(error),
            }
        }
        // The reconciler repeats the writes that fail here.
        let written = cx.commit_each(ready).await?.into_iter().flatten();
        let last = written.map(|committed| committed.revision).max();
        Ok(last.unwrap_or_else(|| cx.snapshot().revision()))
    }

    /// The reconcilers that act as the agents of these nodes. Run them beside the built-in
    /// controllers, once in each runtime.
    #[must_use]
    pub fn reconcilers(&self) -> [Arc<dyn Reconciler>; 3] {
        let nodes = Nodes {
            scope: self.scope,
            heartbeat: self.heartbeat,
            lease: self.lease,
            inbox: Inbox::default(),
        };
        let pods = Pods::new(self.scope, self.behaviors.clone());
        [Arc::new(nodes), Arc::new(pods), Arc::new(Volumes::new(self.scope))]
    }
}

/// Keeps the nodes ready and their leases valid.
#[derive(Debug)]
struct Nodes {
    scope: Scope,
    heartbeat: Duration,
    lease: Duration,
    inbox: Inbox,
}

#[async_impl]
impl Reconciler for Nodes {
    fn name(&self) -> &'static str {
        "simulated-nodes"
    }

    fn watches(&self) -> Vec<Watch> {
        self.inbox.clear();
        let (scope, inbox) = (self.scope, self.inbox.clone());
        vec![Watch::map(Node::group_kind(), move |_, change| {
            let ours = change.new.as_deref().is_some_and(|node| scope.has_node(node));
            if ours {
                inbox.add(change.key.clone());
            }
            ours.then(Inbox::key).into_iter().collect()
        })]
    }

    async fn reconcile(&self, cx: &Context, _: &ObjectKey) -> Result<Next, Error> {
        self.inbox.work(cx, |key| self.decide(cx, key)).await
    }
}

impl Nodes {
    fn decide(&self, cx: &Context, key: &ObjectKey) -> (Option<Change>, Outcome) {
        let Some(node) = cx.snapshot().object(&Node::group_kind(), key) else {
            return (None, Outcome::Done);
        };
        if !object::is_ready(&node) {
            // The write triggers the next call.
            return (Some(object::readiness(node, cx.now())), Outcome::Done);
        }
        if let Some(change) = object::extended_resources(&node) {
            return (Some(change), Outcome::Done);
        }
        let lease = ObjectKey::namespaced(LEASES, key.name.as_str());
        let lease = cx.snapshot().object(&Lease::group_kind(), &lease);
        let again = until_slot(&key.name, self.heartbeat, cx.clock().now());
        let age = lease.as_deref().and_then(|lease| object::age(lease, cx.now()));
        if age.is_some_and(|age| can_wait(age, again, self.heartbeat, self.lease)) {
            return (None, Outcome::After(again));
        }
        let renewal = object::renewal(&node, lease, self.lease, cx.now());
        (Some(renewal), Outcome::After(again))
    }
}
